import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

public final class JetcdChecks extends Checks {
  private final Client client = Client.builder().endpoints(NODES.stream().map(node -> "http://" + node).toArray(String[]::new)).build();
  private final Holders holders = new Holders();

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, StandardCharsets.UTF_8);
  }

  private static <T> T of(Future<T> reply) throws Exception {
    return reply.get(30, TimeUnit.SECONDS);
  }

  @Override
  void features() throws Exception {
    KV kv = client.getKVClient();
    long first = of(kv.put(bytes("k/1"), bytes("a"))).getHeader().getRevision();
    List<String> events = new CopyOnWriteArrayList<>();
    WatchOption fromFirst = WatchOption.builder().isPrefix(true).withRevision(first).build();
    client.getWatchClient().watch(bytes("k/"), fromFirst,
        reply -> reply.getEvents().forEach(event -> events.add(event.getEventType() + " " + event.getKeyValue().getKey())));
    for (boolean succeeds : List.of(true, false)) {
      Cmp unchanged = new Cmp(bytes("k/1"), Cmp.Op.EQUAL, CmpTarget.modRevision(first));
      equal(of(kv.txn().If(unchanged).Then(Op.put(bytes("k/1"), bytes("b"), PutOption.DEFAULT)).commit()).isSucceeded(), succeeds);
    }
    equal(of(kv.get(bytes("k/1"), GetOption.builder().withRevision(first).build())).getKvs().get(0).getValue(), bytes("a"));
    long lease = of(client.getLeaseClient().grant(60)).getID();
    of(kv.put(bytes("k/2"), bytes("c"), PutOption.builder().withLeaseId(lease).build()));
    equal(of(client.getLeaseClient().keepAliveOnce(lease)).getTTL(), 60L);
    equal(of(kv.get(bytes("k/"), GetOption.builder().isPrefix(true).build())).getCount(), 2L);
    of(client.getLeaseClient().revoke(lease));
    waitFor("all events", () -> events.size() >= 4);
    equal(events, List.of("PUT k/1", "PUT k/1", "PUT k/2", "DELETE k/2"));
    lease = of(client.getLeaseClient().grant(60)).getID();
    of(client.getElectionClient().campaign(bytes("chief"), lease, bytes("me")));
    equal(of(client.getElectionClient().leader(bytes("chief"))).getKv().getValue(), bytes("me"));
    equal(of(client.getClusterClient().listMember()).getMembers().size(), NODES.size());
  }

  @Override
  void step() throws Exception {
    holders.enter(
        inside -> {
          long lease = of(client.getLeaseClient().grant(15)).getID();
          try {
            ByteSequence held = of(client.getLockClient().lock(bytes("lock"), lease)).getKey();
            inside.run();
            of(client.getLockClient().unlock(held));
          } finally {
            of(client.getLeaseClient().revoke(lease));
          }
          return true;
        });
  }

  @Override
  void afterLoad() {
    holders.check();
  }
}

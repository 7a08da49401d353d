package holdfast;

import holdfast.Nodes.Limits;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import java.util.function.BiFunction;
import java.util.function.Consumer;
import java.util.stream.Stream;
import redis.clients.jedis.Connection;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.RedisProtocol;
import redis.clients.jedis.exceptions.JedisDataException;

/**
 * Sends requests to any node, and to the next one when a node doesn't answer. Any thread may use it.
 * The words of a command are texts, numbers or byte arrays.
 */
public final class Client implements AutoCloseable {
  /** For a connection and its login. */
  private static final int CONNECT_MS = 1000;

  private static final String IN_MEMORY =
      "ERR this database is in memory only, and has no log for ONCE";

  final Nodes nodes;
  final Limits limits;
  private final String once;

  /** A client for the nodes in $HOLDFAST_NODES, or for localhost. */
  public Client() {
    this(System.getenv().getOrDefault("HOLDFAST_NODES", "localhost"));
  }

  /** A client for nodes such as "10.0.0.1:6379,10.0.0.2:6379". It connects at the first request. */
  public Client(String addresses) {
    this(addresses, config -> {});
  }

  /**
   * The same with a login, a database or TLS, which {@code configure} sets.
   * For the time that replies may take, see {@link #withTimeouts}.
   */
  public Client(String addresses, Consumer<DefaultJedisClientConfig.Builder> configure) {
    this(
        nodesOf(addresses, configure),
        new Limits(Duration.ofSeconds(20), Duration.ofSeconds(5), Duration.ZERO),
        null);
  }

  private Client(Nodes nodes, Limits limits, String once) {
    this.nodes = nodes;
    this.limits = limits;
    this.once = once;
  }

  private static Nodes nodesOf(String addresses, Consumer<DefaultJedisClientConfig.Builder> configure) {
    DefaultJedisClientConfig.Builder builder = DefaultJedisClientConfig.builder();
    configure.accept(builder.timeoutMillis(CONNECT_MS).protocol(RedisProtocol.RESP2));
    JedisClientConfig config = builder.build();
    List<HostAndPort> all =
        Arrays.stream(addresses.split("[\\s,]+")).filter(one -> !one.isEmpty()).map(Client::address).toList();
    if (all.isEmpty()) {
      throw new IllegalArgumentException("no node is given");
    }
    return new Nodes(all.stream().map(address -> new Node(address, config)).toList());
  }

  private static HostAndPort address(String node) {
    if (!node.contains(":")) {
      return new HostAndPort(node, 6379);
    }
    if (!node.matches(".+:\\d{1,5}")) {
      throw new IllegalArgumentException("'" + node + "' is no address; give host:port");
    }
    return HostAndPort.from(node);
  }

  /**
   * A copy of this client with other limits. All copies share the pools.
   *
   * @param timeout how long a call goes on trying; 20 s by default
   * @param answer how long one node may take to answer; 5 s by default
   */
  public Client withTimeouts(Duration timeout, Duration answer) {
    return new Client(nodes, new Limits(timeout, answer, limits.waits()), once);
  }

  /** A copy for commands that wait for up to this time, as BLPOP does. */
  public Client waiting(Duration time) {
    return new Client(nodes, new Limits(limits.timeout(), limits.answer(), time), once);
  }

  /**
   * A copy for one request with an id of your own, such as the number of an order. A request with
   * the same id, also from another process, gets the same reply.
   */
  public Client once(String id) {
    return new Client(nodes, limits, id);
  }

  /** Runs a command on keys, exactly once. */
  public Reply call(Object... command) {
    byte[][] words = Node.encode(Arrays.asList(command));
    return doOnce(
        (connection, prefix) ->
            Node.call(connection, Stream.of(prefix, words).flatMap(Stream::of).toArray(byte[][]::new)));
  }

  /** Runs a command that may be done twice, such as a read, or one that has no keys. */
  public Reply plain(Object... command) {
    if (once != null) {
      throw new IllegalStateException("plain sends no id; use call after once");
    }
    byte[][] words = Node.encode(Arrays.asList(command));
    return nodes.attempt(limits, null, true, connection -> Node.call(connection, words));
  }

  /** Runs all commands in one step, exactly once, and returns their replies. */
  public List<Reply> transaction(List<?>... commands) {
    List<byte[][]> encoded = Stream.of(commands).map(Node::encode).toList();
    return doOnce(
        (connection, prefix) -> {
          // If MULTI were refused, the node would do the commands one by one.
          if (!nodes.mayMulti.get()) {
            Node.call(connection, Node.encode(List.of("MULTI")));
            Node.call(connection, Node.encode(List.of("EXEC"))); // ends it even if refused
            nodes.mayMulti.set(true);
          }
          List<byte[][]> all = new ArrayList<>(encoded);
          if (prefix.length > 0) {
            all.add(0, prefix);
          }
          return exec(connection, all).subList(all.size() - encoded.size(), all.size());
        });
  }

  private static List<Reply> exec(Connection connection, List<byte[][]> commands) {
    Node.send(connection, Node.encode(List.of("MULTI")));
    commands.forEach(command -> Node.send(connection, command));
    Node.send(connection, Node.encode(List.of("EXEC")));
    List<Object> replies = connection.getMany(commands.size() + 2);
    if (!(replies.get(replies.size() - 1) instanceof List<?> results)) {
      throw firstError(replies); // that of a queued command says more than EXECABORT
    }
    JedisDataException failed = firstError(results);
    if (failed != null) {
      throw new HoldfastException.CommandFailed(failed);
    }
    return new Reply(results).asList();
  }

  private static JedisDataException firstError(List<?> replies) {
    return (JedisDataException)
        replies.stream().filter(JedisDataException.class::isInstance).findFirst().orElse(null);
  }

  /**
   * Gives the request the words ONCE and an id. A database in memory has no ONCE: there it gets no
   * words, and is not sent again once it may be done.
   */
  private <T> T doOnce(BiFunction<Connection, byte[][], T> request) {
    String id = once != null ? once : UUID.randomUUID().toString();
    byte[][] prefix = Node.encode(List.of("ONCE", id));
    try {
      return nodes.attempt(limits, id, true, connection -> request.apply(connection, prefix));
    } catch (JedisDataException error) {
      if (once != null || !Nodes.cause(error).startsWith(IN_MEMORY)) {
        throw error;
      }
    }
    return nodes.attempt(limits, null, false, connection -> request.apply(connection, new byte[0][]));
  }

  /** The next number of a sequence. */
  public long sequence(String name) {
    return sequence(name, 1);
  }

  /** The first of {@code count} numbers of a sequence that follow each other. */
  public long sequence(String name, long count) {
    return call("SEQNEXT", name, "COUNT", count).asList().get(0).asLong();
  }

  /** Describes a lock, which {@link Lock#acquire} takes. */
  public Lock lock(String name) {
    return new Lock(once(null).waiting(Duration.ZERO), name);
  }

  /** The keys with this prefix, which is that of a history or begins with it. */
  public History history(String prefix) {
    return new History(waiting(Duration.ZERO), prefix);
  }

  /** Closes the pools. Locks that are still held end with their leases. */
  @Override
  public void close() {
    nodes.close();
  }
}

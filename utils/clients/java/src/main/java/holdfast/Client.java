package holdfast;

import holdfast.Nodes.Limits;
import holdfast.Nodes.Once;
import java.net.MalformedURLException;
import java.net.URI;
import java.net.URL;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.function.BiFunction;
import java.util.function.Consumer;
import java.util.stream.Stream;
import redis.clients.jedis.Connection;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.DefaultRedisCredentials;
import redis.clients.jedis.DefaultRedisCredentialsProvider;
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

  /** How long the server keeps a reply without PX, and at most. */
  private static final Duration USUAL_KEEP = Duration.ofMinutes(10);

  private static final Duration LONGEST_KEEP = Duration.ofDays(366);
  private static final Duration KEEP_MARGIN = Duration.ofMinutes(1);

  /**
   * What the caller has chosen for one request. Each may be null.
   *
   * @param revisions an IFREV
   */
  private record Terms(String once, Duration keep, List<?> revisions) {}

  final Nodes nodes;
  final Limits limits;
  private final Terms terms;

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
        new Terms(null, null, null));
  }

  private Client(Nodes nodes, Limits limits, Terms terms) {
    this.nodes = nodes;
    this.limits = limits;
    this.terms = terms;
  }

  private static Nodes nodesOf(String addresses, Consumer<DefaultJedisClientConfig.Builder> configure) {
    DefaultJedisClientConfig.Builder builder = DefaultJedisClientConfig.builder();
    configure.accept(builder.timeoutMillis(CONNECT_MS).protocol(RedisProtocol.RESP2));
    JedisClientConfig given = builder.build();
    // Without a password Jedis doesn't log in. A user with nopass takes an empty one.
    boolean isFixed = given.getCredentialsProvider() instanceof DefaultRedisCredentialsProvider;
    boolean lacksPassword = isFixed && given.getUser() != null && given.getPassword() == null;
    JedisClientConfig config =
        lacksPassword ? builder.credentials(new DefaultRedisCredentials(given.getUser(), "")).build() : given;
    List<HostAndPort> all =
        Arrays.stream(addresses.split("[\\s,]+")).filter(one -> !one.isEmpty()).map(Client::address).toList();
    if (all.isEmpty()) {
      throw new IllegalArgumentException("no node is given");
    }
    return new Nodes(all.stream().map(address -> new Node(address, config)).toList());
  }

  private static HostAndPort address(String node) {
    String fault = "'" + node + "' is no address; give host:port, or [::1]:port for IPv6";
    URL url;
    try {
      // URI alone finds no host in a name with an underscore, as containers have them.
      url = URI.create("http://" + node).toURL();
    } catch (IllegalArgumentException | MalformedURLException e) {
      throw new IllegalArgumentException(fault, e);
    }
    String host = url.getHost();
    int port = url.getPort() < 0 ? 6379 : url.getPort();
    boolean isOnlyAddress = node.equals(host) || node.equals(host + ":" + port);
    if (host.isEmpty() || port > 65535 || !isOnlyAddress) {
      throw new IllegalArgumentException(fault);
    }
    return new HostAndPort(host, port);
  }

  /**
   * A copy of this client with other limits. All copies share the pools.
   *
   * @param timeout how long a call goes on trying; 20 s by default
   * @param answer how long one node may take to answer; 5 s by default
   */
  public Client withTimeouts(Duration timeout, Duration answer) {
    return new Client(nodes, new Limits(timeout, answer, limits.waits()), terms);
  }

  /** A copy for commands that wait for up to this time, as BLPOP does. */
  public Client waiting(Duration time) {
    return new Client(nodes, new Limits(limits.timeout(), limits.answer(), time), terms);
  }

  /**
   * A copy for one request with an id of your own, such as the number of an order. A request with
   * the same id, also from another process, gets the same reply for ten minutes; see {@link #keeping}.
   */
  public Client once(String id) {
    return new Client(nodes, limits, new Terms(id, terms.keep(), terms.revisions()));
  }

  /** A copy whose replies the server keeps for this time. */
  public Client keeping(Duration time) {
    return new Client(nodes, limits, new Terms(terms.once(), Nodes.bounded(time), terms.revisions()));
  }

  /**
   * A copy whose {@link #call} and {@link #transaction} throw {@link Changed} unless each of these keys
   * has its revision. 0 means that the key doesn't exist.
   */
  public Client ifRevisions(Map<String, Long> revisions) {
    List<Object> guard = new ArrayList<>(List.of("IFREV"));
    // Sorted, so that an id of the caller's meets the same request again.
    new TreeMap<>(revisions).forEach((key, revision) -> guard.addAll(List.of(key, revision)));
    return new Client(nodes, limits, new Terms(terms.once(), terms.keep(), revisions.isEmpty() ? null : guard));
  }

  /** A copy without what is meant for one request. */
  private Client usual() {
    return new Client(nodes, new Limits(limits.timeout(), limits.answer(), Duration.ZERO), new Terms(null, terms.keep(), null));
  }

  Client with(Limits others) {
    return new Client(nodes, others, terms);
  }

  /** Runs a command on keys, exactly once. */
  public Reply call(Object... command) {
    if (terms.revisions() != null) {
      return transaction(Arrays.asList(command)).get(0);
    }
    byte[][] words = Commands.checked(Arrays.asList(command));
    return doOnce(
        (connection, prefix) ->
            Commands.call(connection, Stream.of(prefix, words).flatMap(Stream::of).toArray(byte[][]::new)));
  }

  /** Runs a command that may be done twice, such as a read, or one that has no keys. */
  public Reply plain(Object... command) {
    if (terms.once() != null) {
      throw new IllegalStateException("plain sends no id; use call after once");
    }
    if (terms.revisions() != null) {
      throw new IllegalStateException("plain checks no revisions; use call after ifRevisions");
    }
    byte[][] words = Commands.checked(Arrays.asList(command));
    return nodes.attempt(limits, null, true, connection -> Commands.call(connection, words));
  }

  /** Runs all commands in one step, exactly once, and returns their replies. */
  public List<Reply> transaction(List<?>... commands) {
    return guarded(terms.revisions() == null ? List.of() : List.of(terms.revisions()), commands);
  }

  /** The same behind commands of this library, whose replies the caller doesn't get. */
  List<Reply> guarded(List<List<?>> first, List<?>... commands) {
    List<byte[][]> all = Stream.concat(first.stream(), Stream.of(commands)).map(Commands::checked).toList();
    List<?> ofExec =
        doOnce(
            (connection, prefix) -> {
              if (!nodes.mayMulti.get()) {
                Commands.checkMulti(connection);
                nodes.mayMulti.set(true);
              }
              return Commands.exec(connection, prefix, all);
            });
    List<Reply> replies = new Reply(ofExec.subList(ofExec.size() - commands.length, ofExec.size())).asList();
    JedisDataException failed = Commands.firstError(ofExec);
    if (failed != null) {
      throw new HoldfastException.CommandFailed(failed, replies);
    }
    return replies;
  }

  /**
   * Gives the request the words of ONCE. A database in memory has no ONCE: there it gets no words, and
   * is not sent again once it may be done.
   */
  private <T> T doOnce(BiFunction<Connection, byte[][], T> request) {
    Once once = new Once(terms.once() != null ? terms.once() : UUID.randomUUID().toString(), keep());
    boolean isUsual = once.keep().equals(USUAL_KEEP);
    byte[][] prefix =
        Commands.encode(isUsual ? List.of("ONCE", once.id()) : List.of("ONCE", once.id(), "PX", once.keep().toMillis()));
    try {
      return nodes.attempt(limits, once, true, connection -> request.apply(connection, prefix));
    } catch (JedisDataException error) {
      if (terms.once() != null || terms.keep() != null || !Nodes.cause(error).startsWith(IN_MEMORY)) {
        throw error;
      }
    }
    return nodes.attempt(limits, null, false, connection -> request.apply(connection, new byte[0][]));
  }

  private Duration keep() {
    if (terms.keep() != null) {
      return terms.keep();
    }
    // The last attempt may begin after a whole wait, and wait as long again.
    Duration needed = limits.waits().plus(limits.answer()).multipliedBy(2).plus(limits.timeout()).plus(KEEP_MARGIN);
    return needed.compareTo(USUAL_KEEP) < 0 ? USUAL_KEEP : needed.compareTo(LONGEST_KEEP) > 0 ? LONGEST_KEEP : needed;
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
    return new Lock(usual(), name);
  }

  /** The queue of jobs in this key. */
  public Queue queue(String name) {
    return new Queue(usual(), name);
  }

  /** The keys with this prefix, which is that of a history or begins with it. */
  public History history(String prefix) {
    return new History(usual(), prefix);
  }

  /** Closes the connections, and ends waits with an error. Locks and jobs that are still held end with their leases. */
  @Override
  public void close() {
    nodes.close();
  }
}

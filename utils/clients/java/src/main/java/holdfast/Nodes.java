package holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import redis.clients.jedis.Connection;
import redis.clients.jedis.exceptions.JedisConnectionException;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.exceptions.JedisException;

/** The nodes of a client and its copies, and a request's way from one to the next. */
final class Nodes implements AutoCloseable {
  /** Nothing was done, and the node may do it in a moment. */
  private static final Set<String> NOT_NOW = Set.of("BUSY", "UNBLOCKED", "LOADING");

  /** Nothing was done, and another node may do it. */
  private static final Set<String> NOT_HERE = Set.of("TRYAGAIN", "CLUSTERDOWN", "MOVED");

  /** Nothing was done now, which doesn't say what became of an earlier attempt. */
  private static final Set<String> REFUSED =
      Set.of("OOM", "MISCONF", "ONCEFULL", "NOPERM", "NOAUTH", "WRONGPASS");

  /** Longer times count as this, so that sums of them don't overflow. */
  private static final Duration FOREVER = Duration.ofDays(3650);

  private static final long FIRST_PAUSE_MS = 10;
  private static final long LONGEST_PAUSE_MS = 500;

  /**
   * The times of one request.
   *
   * @param timeout how long it is tried
   * @param answer how long one node may take
   * @param waits how long the command itself may wait, which adds to both
   */
  record Limits(Duration timeout, Duration answer, Duration waits) {
    Limits {
      timeout = bounded(timeout);
      answer = bounded(answer);
      waits = bounded(waits);
    }

    /** For the renewals of a lease. A node that hangs leaves time to ask the next one. */
    Limits renewing(Duration lease, Duration timeout) {
      Duration third = lease.dividedBy(3);
      return new Limits(timeout, third.compareTo(answer) < 0 ? third : answer, Duration.ZERO);
    }
  }

  /** The id of a request, and how long the server keeps its reply. */
  record Once(String id, Duration keep) {}

  /** By both clocks, since the monotonic one stands still while the machine sleeps. */
  private record Moment(long nanos, long wallMs) {
    Moment() {
      this(System.nanoTime(), System.currentTimeMillis());
    }

    boolean isOlderThan(Duration age) {
      return System.nanoTime() - nanos >= age.toNanos() || System.currentTimeMillis() - wallMs >= age.toMillis();
    }
  }

  /** An attempt on another thread is either sent or given up, whichever comes first. */
  private enum Stage {
    OPEN,
    SENT,
    GIVEN_UP
  }

  /** Whether a node has taken a MULTI of this user. */
  final AtomicBoolean mayMulti = new AtomicBoolean();

  private final List<Node> nodes;
  private final AtomicInteger current;
  private volatile boolean closed;

  Nodes(List<Node> nodes) {
    this.nodes = nodes;
    current = new AtomicInteger(ThreadLocalRandom.current().nextInt(nodes.size()));
  }

  static Duration bounded(Duration time) {
    return time.isNegative() ? Duration.ZERO : time.compareTo(FOREVER) > 0 ? FOREVER : time;
  }

  /** The text of the server's error, or of its cause if a transaction was refused. */
  static String cause(JedisDataException error) {
    return error.getMessage().replaceFirst("^EXECABORT Transaction discarded because of: ", "");
  }

  static String firstWord(JedisDataException error) {
    return cause(error).split(" ", 2)[0];
  }

  /**
   * Makes a request until there is an answer.
   *
   * @param once null: it has no id
   * @param repeats false: it goes on only while the request is surely not done
   */
  <T> T attempt(Limits limits, Once once, boolean repeats, Function<Connection, T> request) {
    long deadline = System.nanoTime() + limits.timeout().plus(limits.waits()).toNanos();
    Moment inDoubtSince = null;
    RuntimeException last = new IllegalStateException(closed ? "the client is closed" : "interrupted");
    for (long pauseMs = FIRST_PAUSE_MS; !isOver(); pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      if (inDoubtSince != null && once != null && inDoubtSince.isOlderThan(once.keep().minus(limits.answer()))) {
        throw new HoldfastException.Unknown(null, last);
      }
      int at = current.get();
      Moment began = new Moment();
      AtomicReference<Stage> stage = new AtomicReference<>(Stage.OPEN);
      boolean leaves;
      boolean mayBeDone;
      try {
        return nodes.get(at).ask(limits, unlessGivenUp(stage, request));
      } catch (JedisDataException error) {
        String word = firstWord(error);
        mayBeDone = word.equals("INDOUBT");
        leaves = NOT_HERE.contains(word) || cause(error).startsWith("ERR max number of clients");
        boolean isOpen = mayBeDone || (inDoubtSince != null && REFUSED.contains(word));
        if (!leaves && !isOpen && !NOT_NOW.contains(word)) {
          throw error;
        }
        last = error;
      } catch (JedisException error) {
        mayBeDone = !stage.compareAndSet(Stage.OPEN, Stage.GIVEN_UP);
        leaves = !isOver();
        last = error;
      }
      if (mayBeDone && inDoubtSince == null) {
        inDoubtSince = began;
      }
      if (leaves) {
        current.compareAndSet(at, (at + 1) % nodes.size());
      }
      if ((inDoubtSince != null && !repeats) || deadline - System.nanoTime() < pauseMs * 1_000_000) {
        break;
      }
      pause(ThreadLocalRandom.current().nextLong(pauseMs / 2, pauseMs));
    }
    if (inDoubtSince == null) {
      throw new HoldfastException.NotDone(last);
    }
    throw new HoldfastException.Unknown(once == null || inDoubtSince.isOlderThan(once.keep()) ? null : once.id(), last);
  }

  private static <T> Function<Connection, T> unlessGivenUp(AtomicReference<Stage> stage, Function<Connection, T> request) {
    return connection -> {
      if (!stage.compareAndSet(Stage.OPEN, Stage.SENT)) {
        throw new JedisConnectionException("the attempt is given up");
      }
      return request.apply(connection);
    };
  }

  /** Does something to the end, also in a thread that was interrupted. */
  static void despiteInterrupt(Runnable work) {
    boolean wasInterrupted = Thread.interrupted();
    try {
      work.run();
    } finally {
      if (wasInterrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  boolean isClosed() {
    return closed;
  }

  /** Whether this thread is to make no further attempt. */
  boolean isOver() {
    return closed || Thread.currentThread().isInterrupted();
  }

  static void pause(long ms) {
    try {
      Thread.sleep(ms);
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
    }
  }

  @Override
  public void close() {
    closed = true;
    nodes.forEach(Node::close);
  }
}

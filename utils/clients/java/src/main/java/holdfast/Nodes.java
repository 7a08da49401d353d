package holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import redis.clients.jedis.Connection;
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

  private static final long FIRST_PAUSE_MS = 10;
  private static final long LONGEST_PAUSE_MS = 500;

  /**
   * The times of one request.
   *
   * @param timeout how long it is tried
   * @param answer how long one node may take
   * @param waits how long the command itself may wait, which adds to both
   */
  record Limits(Duration timeout, Duration answer, Duration waits) {}

  /** Whether a node has taken a MULTI of this user. */
  final AtomicBoolean mayMulti = new AtomicBoolean();

  private final List<Node> nodes;
  private final AtomicInteger current;
  private volatile boolean closed;

  Nodes(List<Node> nodes) {
    this.nodes = nodes;
    current = new AtomicInteger(ThreadLocalRandom.current().nextInt(nodes.size()));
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
   * @param once its id, for the exception; may be null
   * @param repeats false: it goes on only while the request is surely not done
   */
  <T> T attempt(Limits limits, String once, boolean repeats, Function<Connection, T> request) {
    long deadline = System.nanoTime() + limits.timeout().plus(limits.waits()).toNanos();
    boolean mayBeDone = false;
    RuntimeException last = new IllegalStateException(closed ? "the client is closed" : "interrupted");
    for (long pauseMs = FIRST_PAUSE_MS; !isOver(); pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      int at = current.get();
      AtomicBoolean sent = new AtomicBoolean();
      boolean leaves;
      try {
        return ask(nodes.get(at), limits, sent, request);
      } catch (JedisDataException error) {
        String word = firstWord(error);
        mayBeDone |= word.equals("INDOUBT");
        leaves = NOT_HERE.contains(word) || cause(error).startsWith("ERR max number of clients");
        boolean isOpen = word.equals("INDOUBT") || (mayBeDone && REFUSED.contains(word));
        if (!leaves && !isOpen && !NOT_NOW.contains(word)) {
          throw error;
        }
        last = error;
      } catch (JedisException error) {
        mayBeDone |= sent.get();
        leaves = true;
        last = error;
      }
      if (leaves) {
        current.compareAndSet(at, (at + 1) % nodes.size());
      }
      if ((mayBeDone && !repeats) || deadline - System.nanoTime() < pauseMs * 1_000_000) {
        break;
      }
      pause(ThreadLocalRandom.current().nextLong(pauseMs / 2, pauseMs));
    }
    throw mayBeDone ? new HoldfastException.Unknown(once, last) : new HoldfastException.NotDone(last);
  }

  private static <T> T ask(Node node, Limits limits, AtomicBoolean sent, Function<Connection, T> request) {
    Function<Connection, T> noted =
        connection -> {
          sent.set(true);
          return request.apply(connection);
        };
    if (limits.waits().isZero()) {
      return node.ask(limits.answer(), noted);
    }
    try {
      return node.askAndWait(limits.answer().plus(limits.waits()), noted);
    } finally {
      // After an interrupt the other thread may still be about to send.
      sent.compareAndSet(false, Thread.currentThread().isInterrupted());
    }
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

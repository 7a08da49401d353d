package holdfast;

import java.time.Duration;
import redis.clients.jedis.Connection;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.exceptions.JedisException;

/** A connection on which a node is asked whether it is still there, for the long waits that began after it. */
final class Watch {
  private final Line line;
  private volatile JedisException failure;
  private Long answered; // by System.nanoTime

  Watch(Line line) {
    this.line = line;
  }

  boolean hasFailed() {
    return failure != null;
  }

  /** Throws if the node has left a PING unanswered for this time. Sends one if the last is too old. */
  synchronized void check(Duration answer) {
    if (failure == null && (answered == null || System.nanoTime() - answered >= answer.toNanos() / 2)) {
      try {
        ping(line.connection(), answer);
        answered = System.nanoTime();
      } catch (JedisException error) {
        failure = error;
        line.close();
      }
    }
    if (failure != null) {
      throw failure;
    }
  }

  private static void ping(Connection connection, Duration answer) {
    try {
      connection.setSoTimeout(Node.millis(answer));
      connection.ping();
    } catch (JedisDataException error) {
      // That is an answer, too.
    }
  }
}

package holdfast;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.function.Function;
import redis.clients.jedis.Connection;
import redis.clients.jedis.ConnectionPool;
import redis.clients.jedis.ConnectionPoolConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.exceptions.JedisConnectionException;

/** One node, with its pool of connections. */
final class Node implements AutoCloseable {
  private final HostAndPort address;
  private final JedisClientConfig config;
  private final ConnectionPool pool;

  Node(HostAndPort address, JedisClientConfig config) {
    this.address = address;
    this.config = config;
    ConnectionPoolConfig limits = new ConnectionPoolConfig();
    // One connection for each thread that calls, so that a lock's renewal never waits for one.
    limits.setMaxTotal(-1);
    limits.setJmxEnabled(false);
    pool = new ConnectionPool(address, config, limits);
  }

  /** Makes one attempt on a connection of the pool. */
  <T> T ask(Duration timeout, Function<Connection, T> request) {
    try (Connection connection = pool.getResource()) {
      connection.setSoTimeout(millis(timeout));
      return request.apply(connection);
    } catch (JedisConnectionException error) {
      pool.clear(); // the idle ones are most likely broken, too
      throw error;
    }
  }

  /**
   * Makes one attempt that may wait for long. Reading a socket can't be interrupted, so another
   * thread reads, and this one closes the connection.
   */
  <T> T askAndWait(Duration timeout, Function<Connection, T> request) {
    try (Connection own = new Connection(address, config)) {
      own.setSoTimeout(millis(timeout));
      FutureTask<T> task = new FutureTask<>(() -> request.apply(own));
      startDaemon("holdfast wait", task);
      return task.get();
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
      throw new JedisConnectionException("the thread was interrupted", error);
    } catch (ExecutionException error) {
      throw error.getCause() instanceof RuntimeException cause ? cause : new IllegalStateException(error);
    }
  }

  @Override
  public void close() {
    pool.close();
  }

  /** Turns a command into bytes, before anything of it is sent. */
  static byte[][] encode(List<?> command) {
    if (command.isEmpty()) {
      throw new IllegalArgumentException("a command needs a name");
    }
    return command.stream().map(Node::encodeWord).toArray(byte[][]::new);
  }

  private static byte[] encodeWord(Object word) {
    if (word instanceof byte[] bytes) {
      return bytes;
    }
    if (word instanceof CharSequence || word instanceof Number) {
      return word.toString().getBytes(StandardCharsets.UTF_8);
    }
    throw new IllegalArgumentException(word + " is neither a text, a number nor a byte[]");
  }

  static void send(Connection connection, byte[][] command) {
    connection.sendCommand(() -> command[0], Arrays.copyOfRange(command, 1, command.length));
  }

  static Reply call(Connection connection, byte[][] command) {
    send(connection, command);
    return new Reply(connection.getOne());
  }

  static void startDaemon(String name, Runnable work) {
    Thread thread = new Thread(work, name);
    thread.setDaemon(true);
    thread.start();
  }

  private static int millis(Duration time) {
    return (int) Math.max(1, Math.min(time.toMillis(), Integer.MAX_VALUE));
  }
}

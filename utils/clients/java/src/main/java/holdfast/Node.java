package holdfast;

import holdfast.Nodes.Limits;
import java.time.Duration;
import java.util.Deque;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import org.apache.commons.pool2.PooledObject;
import redis.clients.jedis.Connection;
import redis.clients.jedis.ConnectionFactory;
import redis.clients.jedis.ConnectionPool;
import redis.clients.jedis.ConnectionPoolConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.exceptions.JedisConnectionException;

/** One node, with its pool of connections, and the connections of requests that wait. */
final class Node implements AutoCloseable {
  /** The threads that read for waits, and renew leases. They don't keep the program alive. */
  static final ExecutorService THREADS =
      Executors.newCachedThreadPool(Thread.ofPlatform().name("holdfast").daemon().factory());

  /** Closing a socket with TLS waits for the node, for as long as a read would. */
  static final int CLOSE_MS = 1;

  /** Jedis can't tell whether the node has closed a connection meanwhile, so a wait takes no older one. */
  private static final long LONGEST_IDLE_NANOS = 1_000_000_000;

  private record Idle(Line line, long since) {}

  private final HostAndPort address;
  private final JedisClientConfig config;
  private final ConnectionPool pool;
  private final Set<Line> lines = ConcurrentHashMap.newKeySet();
  private final Deque<Idle> idle = new ConcurrentLinkedDeque<>(); // the youngest first
  private Watch watch;

  Node(HostAndPort address, JedisClientConfig config) {
    this.address = address;
    this.config = config;
    ConnectionPoolConfig limits = new ConnectionPoolConfig();
    // One connection for each thread that calls, so that a lock's renewal never waits for one. The
    // pool closes those that stay unused.
    limits.setMaxTotal(-1);
    limits.setMaxIdle(-1);
    limits.setJmxEnabled(false);
    pool = new ConnectionPool(new QuickToClose(address, config), limits);
  }

  private static final class QuickToClose extends ConnectionFactory {
    QuickToClose(HostAndPort address, JedisClientConfig config) {
      super(address, config);
    }

    @Override
    public void destroyObject(PooledObject<Connection> pooled) throws Exception {
      try {
        pooled.getObject().setSoTimeout(CLOSE_MS);
      } catch (JedisConnectionException error) {
        // It is closed already.
      }
      super.destroyObject(pooled);
    }
  }

  /** Makes one attempt. */
  <T> T ask(Limits limits, Function<Connection, T> request) {
    try {
      if (!limits.waits().isZero()) {
        return askAndWait(limits, request);
      }
      try (Connection connection = pool.getResource()) {
        connection.setSoTimeout(millis(limits.answer()));
        return request.apply(connection);
      }
    } catch (JedisConnectionException error) {
      if (!Thread.currentThread().isInterrupted()) {
        // The idle ones are most likely broken, too.
        pool.clear();
        closeIdle(0);
      }
      throw error;
    }
  }

  /** Reading a socket can't be interrupted, so another thread reads, and this one closes the connection. */
  private <T> T askAndWait(Limits limits, Function<Connection, T> request) {
    Watch covering = limits.waits().compareTo(limits.answer()) > 0 ? currentWatch() : null;
    // A connection that is older than the watch could be dead without it.
    Line line = covering == null ? idleOrNewLine() : newLine();
    CompletableFuture<T> reply = new CompletableFuture<>();
    boolean isKept = false;
    try {
      if (covering != null) {
        await(THREADS.submit(() -> covering.check(limits.answer())));
        THREADS.execute(() -> keepWatch(covering, limits.answer(), reply));
      }
      THREADS.execute(() -> read(line, limits, request, reply));
      T result = await(reply);
      isKept = covering == null;
      return result;
    } finally {
      reply.cancel(false);
      if (isKept) {
        idle.addFirst(new Idle(line, System.nanoTime()));
      } else {
        line.close();
      }
    }
  }

  private static <T> void read(Line line, Limits limits, Function<Connection, T> request, CompletableFuture<T> reply) {
    try {
      line.connection().setSoTimeout(millis(limits.answer().plus(limits.waits())));
      reply.complete(request.apply(line.connection()));
    } catch (RuntimeException | Error error) {
      reply.completeExceptionally(error);
    }
  }

  private static void keepWatch(Watch watch, Duration answer, CompletableFuture<?> reply) {
    while (!reply.isDone()) {
      try {
        watch.check(answer);
        reply.get(answer.toNanos() / 4, TimeUnit.NANOSECONDS);
      } catch (TimeoutException error) {
        // It goes on waiting.
      } catch (InterruptedException | ExecutionException | RuntimeException error) {
        reply.completeExceptionally(new JedisConnectionException("the node has fallen silent during a wait", error));
      }
    }
  }

  private static <T> T await(Future<T> result) {
    try {
      return result.get();
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
      throw new JedisConnectionException("the thread was interrupted", error);
    } catch (ExecutionException error) {
      throw error.getCause() instanceof RuntimeException cause ? cause : new IllegalStateException(error);
    }
  }

  private synchronized Watch currentWatch() {
    if (watch == null || watch.hasFailed()) {
      watch = new Watch(newLine());
    }
    return watch;
  }

  private Line idleOrNewLine() {
    closeIdle(LONGEST_IDLE_NANOS);
    Idle youngest = idle.pollFirst();
    return youngest == null ? newLine() : youngest.line();
  }

  private Line newLine() {
    Line line = new Line(address, config, lines);
    if (pool.isClosed()) {
      line.close();
    }
    return line;
  }

  private void closeIdle(long fromAgeNanos) {
    for (Idle one : idle) {
      if (System.nanoTime() - one.since() >= fromAgeNanos && idle.remove(one)) {
        one.line().close();
      }
    }
  }

  @Override
  public void close() {
    pool.close();
    lines.forEach(Line::close);
  }

  static int millis(Duration time) {
    return (int) Math.max(1, Math.min(time.toMillis(), Integer.MAX_VALUE));
  }
}

package holdfast;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.BiConsumer;
import redis.clients.jedis.exceptions.JedisDataException;

/** Jobs in a sorted set, by when they are due. Once its options are set, any thread may use it. */
public final class Queue {
  /** The work on one job. */
  @FunctionalInterface
  public interface Handler {
    void handle(Job job) throws Exception;
  }

  /** A node that is cut off says so only when a wait is over, so each one is short. */
  private static final long LONGEST_WAIT_MS = 1000;

  final Client client;
  final String name;
  private Duration lease = Duration.ofSeconds(30);
  private Duration retry = Duration.ofSeconds(10);
  private BiConsumer<Job, Exception> onError =
      (job, error) -> System.getLogger("holdfast").log(System.Logger.Level.WARNING, "the job " + job.name() + " has failed", error);

  Queue(Client client, String name) {
    this.client = client;
    this.name = name;
  }

  /** How soon another worker gets a job after this process has died; 30 s by default. */
  public Queue lease(Duration time) {
    lease = Nodes.bounded(time);
    return this;
  }

  /** After how long {@link #work} has a job be due again whose handler has thrown; 10 s by default. */
  public Queue retryAfter(Duration time) {
    retry = time;
    return this;
  }

  /** Gets what the handlers of {@link #work} throw. By default that is logged. */
  public Queue onError(BiConsumer<Job, Exception> listener) {
    onError = listener;
    return this;
  }

  /** Adds a job that is due now. Returns false if the queue has a job of this name, which stays as it is. */
  public boolean add(String job) {
    return client.call("ZADD", name, "NX", dueAfter(Duration.ZERO), job).asLong() == 1;
  }

  /** The same for a job that is due at this time. */
  public boolean add(String job, Instant at) {
    return client.call("ZADD", name, "NX", dueAt(at), job).asLong() == 1;
  }

  private static long dueAt(Instant at) {
    return at.plusNanos(999_999).toEpochMilli();
  }

  static long dueAfter(Duration delay) {
    Duration bounded = Nodes.bounded(delay);
    return bounded.isZero() ? System.currentTimeMillis() : dueAt(Instant.now().plus(bounded));
  }

  /** Leases the job that is due first. Empty: none has become due within this time. */
  public Optional<Job> take(Duration wait) throws InterruptedException {
    long deadline = System.nanoTime() + Nodes.bounded(wait).toNanos();
    while (true) {
      long leftMs = Math.max(Math.min((deadline - System.nanoTime()) / 1_000_000, LONGEST_WAIT_MS), 0);
      Reply reply = leaseWithin(leftMs);
      if (!reply.isNull()) {
        return Optional.of(new Job(this, lease, reply.asList().get(1).asList().get(0).asList()));
      }
      if (deadline - System.nanoTime() <= 0) {
        return Optional.empty();
      }
    }
  }

  private Reply leaseWithin(long waitMs) throws InterruptedException {
    List<Object> command = new ArrayList<>(waitMs > 0 ? List.of("BZMPOP", waitMs / 1000.0) : List.of("ZMPOP"));
    command.addAll(List.of(1, name, "MIN", "DUE", "LEASE", lease.toMillis()));
    try {
      // A job whose reply is lost is due again after its lease, so this needs no ONCE.
      return client.waiting(Duration.ofMillis(waitMs)).plain(command.toArray());
    } catch (HoldfastException error) {
      if (Thread.interrupted()) {
        throw new InterruptedException("while waiting for a job of " + name);
      }
      throw error;
    }
  }

  /**
   * Calls the handler for one job after the other, until the client is closed or the thread is
   * interrupted. Once a node has answered, it goes on trying for as long as none does.
   *
   * <p>A job is done when the handler returns, unless that has called {@link Job#done} or {@link
   * Job#retry} itself. If it throws, the job is due again later.
   */
  public void work(Handler handler) throws InterruptedException {
    for (Duration wait = Duration.ZERO; !client.nodes.isClosed(); wait = Duration.ofMillis(LONGEST_WAIT_MS)) {
      Optional<Job> job = Optional.empty();
      try {
        job = take(wait);
      } catch (HoldfastException error) {
        if (wait.isZero() && !client.nodes.isClosed()) {
          throw error;
        }
      }
      if (job.isPresent()) {
        handle(job.get(), handler);
      }
    }
  }

  private void handle(Job job, Handler handler) throws InterruptedException {
    try {
      handler.handle(job);
      if (!job.isOver()) {
        Nodes.despiteInterrupt(job::done);
      }
    } catch (InterruptedException | Error error) {
      giveBack(job, Duration.ZERO);
      throw error;
    } catch (Exception error) {
      giveBack(job, retry);
      onError.accept(job, error);
    }
  }

  private static void giveBack(Job job, Duration delay) {
    try {
      Nodes.despiteInterrupt(() -> job.retry(delay));
    } catch (HoldfastException | JedisDataException error) {
      // The job is due when its lease ends.
    }
  }
}

package holdfast;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import redis.clients.jedis.exceptions.JedisDataException;

/**
 * A job that this worker has leased. The lease is renewed in the background until {@link #done} or
 * {@link #retry}. Any thread may use it.
 */
public final class Job {
  private final Queue queue;
  private final Duration lease;
  private final Reply member;
  private final CountDownLatch over = new CountDownLatch(1);
  private volatile boolean isLost;

  /** For the fields below, which a renewal changes. */
  private final Object mutex = new Object();

  private long ticket;

  /** By System.nanoTime. The ticket is one lease after this. */
  private long since = System.nanoTime();

  /** What a renewal in doubt may have added to the ticket. */
  private long pendingMs;

  /** By a done or retry in doubt. */
  private boolean mayBeFinished;

  Job(Queue queue, Duration lease, List<Reply> leased) {
    this.queue = queue;
    this.lease = lease;
    member = leased.get(0);
    ticket = leased.get(1).asLong();
    Node.THREADS.execute(this::renew);
  }

  public String name() {
    return member.asString();
  }

  /** Whether a node has said that the job is no longer this worker's. */
  public boolean isLost() {
    return isLost;
  }

  /**
   * Removes the job and runs these commands, in one step, and returns their replies.
   *
   * @throws JobLost if the job is no longer this worker's
   */
  public List<Reply> done(List<?>... results) {
    return finish(List.of("ZREM", queue.name, member.asBytes()), results);
  }

  /**
   * Gives the job back, to be due after this time.
   *
   * @throws JobLost if the job is no longer this worker's
   */
  public void retry(Duration delay) {
    finish(List.of("ZADD", queue.name, Queue.dueAfter(delay), member.asBytes()));
  }

  boolean isOver() {
    return over.getCount() == 0;
  }

  private List<Reply> finish(List<?> change, List<?>... results) {
    over.countDown();
    synchronized (mutex) {
      try {
        return commit(change, results);
      } catch (HoldfastException.Unknown error) {
        mayBeFinished = true;
        throw error;
      } catch (JobLost error) {
        throw mayBeFinished ? new HoldfastException.Unknown(null, error) : error;
      }
    }
  }

  private List<Reply> commit(List<?> change, List<?>... results) {
    long tried = ticket;
    try {
      return queue.client.guarded(List.of(guard(), change), results);
    } catch (Changed error) {
      // The results may have guards of their own, so the job's guard is tried alone.
      guarded(guard -> queue.client.guarded(List.of(guard)));
      if (ticket == tried) {
        throw error;
      }
      return commit(change, results);
    }
  }

  private List<?> guard() {
    return List.of("IFSCORE", queue.name, member.asBytes(), ticket);
  }

  /** Runs a transaction that has no other guard than the job's. */
  private <T> T guarded(Function<List<?>, T> transact) {
    try {
      return transact.apply(guard());
    } catch (Changed error) {
      if (pendingMs > 0) {
        advance(pendingMs);
        return guarded(transact);
      }
      isLost = true;
      throw new JobLost(name(), error);
    }
  }

  private void advance(long passedMs) {
    ticket += passedMs;
    since += passedMs * 1_000_000;
    pendingMs = 0;
  }

  private void renew() {
    try {
      Duration pause = lease.dividedBy(3);
      while (!isLost && !queue.client.nodes.isClosed() && !over.await(pause.toNanos(), TimeUnit.NANOSECONDS)) {
        pause = lease.dividedBy(extend() ? 3 : 10);
      }
    } catch (InterruptedException error) {
      // The lease ends by itself.
    }
  }

  /** Adds the time that has passed to the lease, and returns whether it could. */
  private boolean extend() {
    Client client = queue.client.with(queue.client.limits.renewing(lease, queue.client.limits.timeout()));
    synchronized (mutex) {
      if (isOver()) {
        return false;
      }
      try {
        return guarded(guard -> extend(client, guard));
      } catch (HoldfastException | JedisDataException error) {
        return false;
      }
    }
  }

  private boolean extend(Client client, List<?> guard) {
    long passedMs = pendingMs > 0 ? pendingMs : Math.max((System.nanoTime() - since) / 1_000_000, 1);
    try {
      client.guarded(List.of(guard), List.of("ZINCRBY", queue.name, passedMs, member.asBytes()));
    } catch (HoldfastException.Unknown error) {
      pendingMs = passedMs;
      throw error;
    }
    advance(passedMs);
    return true;
  }
}

package holdfast;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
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

  /** A renewal changes these two. */
  private final Object mutex = new Object();

  private String ticket;

  /** By System.nanoTime. The ticket is one lease after this. */
  private long since = System.nanoTime();

  Job(Queue queue, Duration lease, List<Reply> leased) {
    this.queue = queue;
    this.lease = lease;
    member = leased.get(0);
    ticket = leased.get(1).asString();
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
    over.countDown();
    return guarded(queue.client, List.of(List.of("ZREM", queue.name, member.asBytes())), results);
  }

  /**
   * Gives the job back, to be due after this time.
   *
   * @throws JobLost if the job is no longer this worker's
   */
  public void retry(Duration delay) {
    over.countDown();
    guarded(queue.client, List.of(List.of("ZADD", queue.name, Queue.dueAfter(delay), member.asBytes())));
  }

  boolean isOver() {
    return over.getCount() == 0;
  }

  private List<Reply> guarded(Client client, List<List<?>> changes, List<?>... commands) {
    synchronized (mutex) {
      List<List<?>> first = new ArrayList<>(changes);
      first.add(0, List.of("IFSCORE", queue.name, member.asBytes(), ticket));
      try {
        return client.guarded(first, commands);
      } catch (JedisDataException error) {
        if (!List.of("CHANGED", "WRONGTYPE").contains(Nodes.firstWord(error))) {
          throw error;
        }
        isLost = true;
        throw new JobLost(name(), error);
      }
    }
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
      long passedMs = (System.nanoTime() - since) / 1_000_000;
      try {
        ticket = guarded(client, List.of(), List.of("ZINCRBY", queue.name, passedMs, member.asBytes())).get(0).asString();
        since += passedMs * 1_000_000;
        return true;
      } catch (HoldfastException | JedisDataException error) {
        return false;
      }
    }
  }
}

package holdfast;

import holdfast.Lock.Grant;
import holdfast.Nodes.Limits;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import redis.clients.jedis.exceptions.JedisDataException;

/** A lock that is held. It is renewed in the background until it is closed. Any thread may use it. */
public final class Held implements AutoCloseable {
  private final Lock lock;
  private final String owner;
  private final Duration lease;
  private final long token;
  private final CountDownLatch over = new CountDownLatch(1);

  /** By System.nanoTime. A lease lasts at least its full length from when it was asked for. */
  private volatile long ends;

  Held(Lock lock, String owner, Duration lease, Grant grant) {
    this.lock = lock;
    this.owner = owner;
    this.lease = lease;
    token = grant.token().asLong();
    ends = grant.sent() + lease.toNanos();
    Node.THREADS.execute(this::renew);
  }

  /** The fencing token, which rises with each grant of the lock. */
  public long token() {
    return token;
  }

  /** Whether another owner may hold the lock by now. Asks no server. */
  public boolean isLost() {
    if (ends - System.nanoTime() <= 0) {
      over.countDown();
    }
    return over.getCount() == 0;
  }

  /** Waits until the lock is lost or closed. Returns false when the time is up before. */
  public boolean awaitLost(Duration timeout) throws InterruptedException {
    long deadline = System.nanoTime() + Nodes.bounded(timeout).toNanos();
    while (!isLost()) {
      long now = System.nanoTime();
      if (deadline - now <= 0) {
        return false;
      }
      over.await(Math.min(ends - now, deadline - now), TimeUnit.NANOSECONDS);
    }
    return true;
  }

  /** Runs a command if the lock is still held, and throws LockLost otherwise. */
  public Reply call(Object... command) {
    return transaction(Arrays.asList(command)).get(0);
  }

  /** Runs all commands in one step if the lock is still held, and throws LockLost otherwise. */
  public List<Reply> transaction(List<?>... commands) {
    return transactionOnce(null, commands);
  }

  /** The same with an id of your own, or that of an Unknown. */
  public List<Reply> transactionOnce(String id, List<?>... commands) {
    try {
      return lock.client.once(id).guarded(List.of(List.of("HELD", lock.name, token)), commands);
    } catch (JedisDataException error) {
      if (!Nodes.firstWord(error).equals("LOCKLOST")) {
        throw error;
      }
      over.countDown();
      throw new HoldfastException.LockLost(lock.name, error);
    }
  }

  /** Gives the lock back, also in an interrupted thread. If another owner has it by now, it stays theirs. */
  @Override
  public void close() {
    over.countDown();
    lock.unlock(lease, "UNLOCK", lock.name, owner, "TOKEN", token);
  }

  private void renew() {
    try {
      Duration pause = lease.dividedBy(3);
      while (!awaitLost(pause)) {
        pause = lease.dividedBy(renewOnce() ? 3 : 10);
      }
    } catch (InterruptedException error) {
      over.countDown();
    }
  }

  /** Returns whether a node has answered. */
  private boolean renewOnce() {
    Limits limits = lock.client.limits.renewing(lease, Duration.ofNanos(ends - System.nanoTime()));
    try {
      Grant grant = lock.ask(limits, owner, lease, () -> List.of("XX"));
      if (grant.token().isNull() || grant.token().asLong() != token) {
        over.countDown();
      } else {
        ends = grant.sent() + lease.toNanos();
      }
      return true;
    } catch (JedisDataException error) {
      if (Nodes.firstWord(error).equals("WRONGTYPE")) {
        over.countDown();
      }
      return false;
    } catch (HoldfastException error) {
      return false;
    }
  }
}

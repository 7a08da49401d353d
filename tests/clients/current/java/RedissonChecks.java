import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Supplier;
import org.redisson.Redisson;
import org.redisson.api.RBlockingQueue;
import org.redisson.api.RCountDownLatch;
import org.redisson.api.RFencedLock;
import org.redisson.api.RLock;
import org.redisson.api.RMapCache;
import org.redisson.api.RRateLimiter;
import org.redisson.api.RReadWriteLock;
import org.redisson.api.RSemaphore;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.config.Config;

public final class RedissonChecks extends Checks {
  private final RedissonClient redisson = Redisson.create(config());
  private final Holders holders = new Holders();

  static Config config() {
    Config config = new Config();
    String[] addresses = NODES.stream().map(node -> "redis://" + node).toArray(String[]::new);
    switch (KIND) {
      case "cluster" -> config.useClusterServers().addNodeAddress(addresses);
      // It insists on two Sentinels unless it is told not to.
      case "sentinel" -> config.useSentinelServers().setMasterName(MASTER).setCheckSentinelsList(NODES.size() > 1).addSentinelAddress(addresses);
      default -> config.useSingleServer().setAddress(addresses[0]);
    }
    return config;
  }

  private static <T> FutureTask<T> elsewhere(Callable<T> work) {
    FutureTask<T> task = new FutureTask<>(work);
    new Thread(task).start();
    return task;
  }

  private static Guard guardOf(RLock lock) {
    return inside -> {
      lock.lock();
      try {
        inside.run();
      } finally {
        lock.unlock();
      }
      return true;
    };
  }

  private static void excludes(Supplier<RLock> lock) throws Exception {
    Holders own = new Holders();
    load(() -> own.enter(guardOf(lock.get())), false);
  }

  @Override
  void features() throws Exception {
    excludes(() -> redisson.getFairLock(key("fair")));
    excludes(() -> redisson.getReadWriteLock(key("rw")).writeLock());
    excludes(() -> redisson.getMultiLock(redisson.getLock(key("m1")), redisson.getLock(key("m2")), redisson.getLock(key("m3"))));
    readers();
    fences();
    watchdog();
    waiters();
    times();
  }

  private void readers() throws Exception {
    RReadWriteLock lock = redisson.getReadWriteLock(key("readers"));
    lock.readLock().lock();
    equal(elsewhere(() -> lock.readLock().tryLock()).get(), true);
    equal(elsewhere(() -> lock.writeLock().tryLock()).get(), false);
  }

  private void fences() throws Exception {
    AtomicLong last = new AtomicLong();
    load(
        () -> {
          RFencedLock lock = redisson.getFencedLock(key("fenced"));
          long token = lock.lockAndGetToken();
          long before = last.getAndSet(token);
          lock.unlock();
          equal(token > before, true);
        },
        false);
  }

  /** With a lease that is short enough to see it renewed. */
  private void watchdog() throws Exception {
    RedissonClient hasty = Redisson.create(config().setLockWatchdogTimeout(3000));
    RLock lock = hasty.getLock(key("watched"));
    lock.lock();
    equal(redisson.getLock(key("watched")).tryLock(4, TimeUnit.SECONDS), false);
    equal(lock.isHeldByCurrentThread(), true);
    lock.unlock();
  }

  private void waiters() throws Exception {
    RSemaphore semaphore = redisson.getSemaphore(key("semaphore"));
    semaphore.trySetPermits(2);
    semaphore.acquire(2);
    equal(semaphore.tryAcquire(), false);
    FutureTask<Boolean> third = elsewhere(() -> semaphore.tryAcquire(Duration.ofSeconds(30)));
    semaphore.release();
    equal(third.get(), true);
    RCountDownLatch latch = redisson.getCountDownLatch(key("latch"));
    latch.trySetCount(2);
    FutureTask<Boolean> opened = elsewhere(() -> latch.await(30, TimeUnit.SECONDS));
    latch.countDown();
    equal(latch.getCount(), 1L);
    latch.countDown();
    equal(opened.get(), true);
  }

  @SuppressWarnings("deprecation") // the delayed queue's successor is in the paid edition
  private void times() throws Exception {
    RMapCache<String, String> cache = redisson.getMapCache(key("cache"));
    cache.put("stays", "1");
    cache.put("goes", "2", 300, TimeUnit.MILLISECONDS);
    waitFor("the entry expires", () -> cache.get("goes") == null);
    equal(cache.get("stays"), "1");
    RBlockingQueue<String> queue = redisson.getBlockingQueue(key("queue"));
    long offered = System.nanoTime();
    redisson.getDelayedQueue(queue).offer("later", 500, TimeUnit.MILLISECONDS);
    equal(queue.poll(30, TimeUnit.SECONDS), "later");
    equal(System.nanoTime() - offered > 490_000_000, true);
    RRateLimiter limiter = redisson.getRateLimiter(key("rate"));
    limiter.trySetRate(RateType.OVERALL, 3, Duration.ofMinutes(10));
    equal(limiter.tryAcquire(3), true);
    equal(limiter.tryAcquire(), false);
  }

  @Override
  void step() throws Exception {
    RLock lock = redisson.getLock(LEADERS_KEY);
    try {
      holders.enter(guardOf(lock));
    } catch (RedisException error) {
      // After an error the thread may hold the lock once more than it knows.
      waitFor("it is known to be free", () -> releases(lock));
      throw error;
    }
  }

  private static boolean releases(RLock lock) {
    try {
      while (lock.isHeldByCurrentThread()) {
        lock.unlock();
      }
      return true;
    } catch (RedisException error) {
      return false;
    }
  }

  @Override
  void afterLoad() {
    holders.check();
  }
}

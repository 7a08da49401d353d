import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.redisson.Redisson;
import org.redisson.api.RBucket;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.LongCodec;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.stream.Consumer;
import org.springframework.data.redis.connection.stream.ReadOffset;
import org.springframework.data.redis.connection.stream.StreamOffset;
import org.springframework.data.redis.core.StreamOperations;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.stream.StreamMessageListenerContainer;
import org.springframework.data.redis.stream.StreamMessageListenerContainer.StreamMessageListenerContainerOptions;
import org.springframework.data.redis.stream.Subscription;

/** The Java programs of failovers.py: Bystanders redisson|spring. */
public final class Bystanders {
  public static void main(String[] args) throws Exception {
    switch (args[0]) {
      case "redisson" -> redissonLock();
      case "spring" -> springListeners();
      default -> throw new IllegalArgumentException(args[0]);
    }
    System.out.println("stopped");
  }

  /** Has each thread repeat the step, until a line of input arrives or the step fails. */
  private static void repeat(int threadCount, Checks.Step step) throws Exception {
    AtomicBoolean stop = new AtomicBoolean();
    Runnable loop =
        () -> {
          try {
            while (!stop.get()) {
              step.run();
              Thread.sleep(2);
            }
          } catch (Exception error) {
            error.printStackTrace();
          }
        };
    List<Thread> threads = new ArrayList<>();
    for (int i = 0; i < threadCount; i++) {
      threads.add(new Thread(loop));
      threads.get(i).start();
    }
    Checks.INPUT.readLine();
    stop.set(true);
    for (Thread thread : threads) {
      thread.join();
    }
  }

  private static void redissonLock() throws Exception {
    RedissonClient redisson = Redisson.create(RedissonChecks.config());
    RLock lock = redisson.getLock("lock");
    RBucket<Long> counter = redisson.getBucket("counter", LongCodec.INSTANCE);
    counter.set(0L);
    AtomicInteger holders = new AtomicInteger();
    repeat(
        Checks.THREADS,
        () -> {
          lock.lock();
          holders.incrementAndGet();
          long count = counter.get() + 1;
          counter.set(count);
          System.out.println("held " + count + " " + holders.get());
          holders.decrementAndGet();
          lock.unlock();
        });
  }

  private static void springListeners() throws Exception {
    RedisConnectionFactory factory = SpringChecks.connect();
    StreamOperations<String, String, String> streams = new StringRedisTemplate(factory).opsForStream();
    streams.createGroup("jobs", "workers");
    // The default handler only logs, and these programs have no logger. An error still ends its listener.
    var options = StreamMessageListenerContainerOptions.builder().errorHandler(Throwable::printStackTrace).build();
    var container = StreamMessageListenerContainer.create(factory, options);
    List<Subscription> listeners = new ArrayList<>();
    for (int i = 0; i < Checks.THREADS; i++) {
      listeners.add(
          container.receive(
              Consumer.from("workers", "listener-" + i),
              StreamOffset.create("jobs", ReadOffset.lastConsumed()),
              entry -> {
                System.out.println("ran " + entry.getValue().get("number"));
                Checks.equal(streams.acknowledge("workers", entry), 1L);
              }));
    }
    container.start();
    AtomicInteger number = new AtomicInteger();
    repeat(
        1,
        () -> {
          streams.add("jobs", Map.of("number", Integer.toString(number.incrementAndGet())));
          System.out.println("sent " + number);
        });
    Checks.equal(listeners.stream().allMatch(Subscription::isActive), true);
  }
}

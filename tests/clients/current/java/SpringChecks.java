import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.data.redis.connection.RedisClusterConfiguration;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.RedisTemplate;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.core.script.RedisScript;
import org.springframework.data.redis.serializer.RedisSerializer;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.session.FindByIndexNameSessionRepository;
import org.springframework.session.Session;
import org.springframework.session.SessionRepository;
import org.springframework.session.data.redis.RedisIndexedSessionRepository;
import org.springframework.session.data.redis.RedisSessionRepository;

/** Spring Data Redis on Lettuce, with Spring Session, RedisLockRegistry and ShedLock. */
public final class SpringChecks extends Checks {
  /** Of the locks. One whose release is lost in a failover holds up the load for so long. */
  private static final Duration LEASE = Duration.ofSeconds(8);

  private final LettuceConnectionFactory factory = connect();
  private final Holders ofRegistry = new Holders();
  private final Holders ofShedLock = new Holders();

  /** A registry excludes its own threads without the server, so each thread has another one. */
  private final ThreadLocal<RedisLockRegistry> registries =
      ThreadLocal.withInitial(() -> new RedisLockRegistry(factory, LEADERS_KEY, LEASE));

  static LettuceConnectionFactory connect() {
    String[] first = NODES.get(0).split(":");
    LettuceConnectionFactory made =
        switch (KIND) {
          case "cluster" -> new LettuceConnectionFactory(new RedisClusterConfiguration(NODES));
          case "sentinel" -> new LettuceConnectionFactory(new RedisSentinelConfiguration(MASTER, Set.copyOf(NODES)));
          default -> new LettuceConnectionFactory(first[0], Integer.parseInt(first[1]));
        };
    made.afterPropertiesSet();
    return made;
  }

  @Override
  void features() throws Exception {
    StringRedisTemplate strings = new StringRedisTemplate(factory);
    RedisScript<Long> script = RedisScript.of("return redis.call('INCR', KEYS[1])", Long.class);
    for (int i = 0; i < 30; i++) {
      equal(strings.execute(script, List.of(key("n:" + i))), 1L);
    }
    equal(strings.keys(key("n:*")).size(), 30);
    equal(strings.opsForValue().multiGet(List.of(key("n:1"), key("n:2"))), List.of("1", "1"));

    RedisTemplate<String, Object> objects = new RedisTemplate<>();
    objects.setConnectionFactory(factory);
    objects.setKeySerializer(RedisSerializer.string());
    objects.setHashKeySerializer(RedisSerializer.string());
    objects.afterPropertiesSet();
    sessions(new RedisSessionRepository(objects), () -> {});
    RedisIndexedSessionRepository indexed = new RedisIndexedSessionRepository(objects);
    sessions(indexed, () -> equal(indexed.findByPrincipalName(KIND).size(), 1));
    equal(indexed.findByPrincipalName(KIND).size(), 0);

    ThreadLocal<RedisLockRegistry> listening =
        ThreadLocal.withInitial(
            () -> {
              RedisLockRegistry registry = new RedisLockRegistry(factory, "{" + key("listening") + "}");
              registry.setRedisLockType(RedisLockRegistry.RedisLockType.PUB_SUB_LOCK);
              return registry;
            });
    Holders holders = new Holders();
    load(() -> holders.enter(guardOf(listening.get().obtain("lock"))), false);
  }

  private static <S extends Session> void sessions(SessionRepository<S> repository, Step whileThere) throws Exception {
    S session = repository.createSession();
    session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, KIND);
    session.setAttribute("cart", 3);
    repository.save(session);
    equal(repository.findById(session.getId()).getAttribute("cart"), 3);
    whileThere.run();
    repository.deleteById(session.getId());
    equal(repository.findById(session.getId()), null);
  }

  private static Guard guardOf(Lock lock) {
    return inside -> {
      if (!lock.tryLock(1, TimeUnit.SECONDS)) {
        return false;
      }
      try {
        inside.run();
      } finally {
        lock.unlock();
      }
      return true;
    };
  }

  @Override
  void step() throws Exception {
    ofRegistry.enter(guardOf(registries.get().obtain("lock")));
    ofShedLock.enter(
        inside -> {
          Optional<SimpleLock> lock =
              new RedisLockProvider(factory).lock(new LockConfiguration(Instant.now(), LEADERS_KEY, LEASE, Duration.ZERO));
          if (lock.isPresent()) {
            inside.run();
            lock.get().unlock();
          }
          return lock.isPresent();
        });
  }

  @Override
  void afterLoad() {
    ofRegistry.check();
    ofShedLock.check();
  }
}

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import io.lettuce.core.api.sync.RedisCommands;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.cluster.api.sync.RedisClusterCommands;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import io.lettuce.core.pubsub.StatefulRedisPubSubConnection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

public final class LettuceChecks extends Checks {
  private final RedisClusterCommands<String, String> redis;
  private final Supplier<StatefulRedisPubSubConnection<String, String>> subscriber;
  private final Counts counts = new Counts();

  public LettuceChecks() {
    if (KIND.equals("cluster")) {
      RedisClusterClient client = RedisClusterClient.create(NODES.stream().map(node -> RedisURI.create("redis://" + node)).toList());
      redis = client.connect().sync();
      subscriber = client::connectPubSub;
    } else {
      String sentinels = "redis-sentinel://" + String.join(",", NODES) + "#" + MASTER;
      RedisClient client = RedisClient.create(KIND.equals("sentinel") ? sentinels : "redis://" + NODES.get(0));
      redis = client.connect().sync();
      subscriber = client::connectPubSub;
    }
  }

  @Override
  void features() throws Exception {
    equal(redis.set(key("s"), "v", SetArgs.Builder.nx().px(60_000)), "OK");
    redis.mset(Map.of(key("a"), "1", key("b"), "2", key("c"), "3"));
    equal(redis.mget(key("a"), key("b"), key("c")).stream().map(one -> one.getValue()).toList(), List.of("1", "2", "3"));
    redis.hset(key("h"), Map.of("a", "1"));
    equal(redis.hgetall(key("h")), Map.of("a", "1"));
    redis.zadd(key("z"), 1.5, "m");
    equal(redis.zscore(key("z"), "m"), 1.5);
    redis.rpush(key("l"), "x");
    equal(redis.blpop(1, key("l")).getValue(), "x");
    equal(redis.xinfoStream(streamWithOneEntry()).contains("length"), true);
    if (!KIND.equals("cluster")) {
      RedisCommands<String, String> single = (RedisCommands<String, String>) redis;
      single.watch(key("a"));
      single.multi();
      single.incr(key("a"));
      single.incr(key("b"));
      equal(single.exec().stream().toList(), List.of(2L, 3L));
    }
    String sha = redis.scriptLoad("return redis.call('INCR', KEYS[1])");
    for (int i = 0; i < 30; i++) {
      equal(redis.<Long>evalsha(sha, ScriptOutputType.INTEGER, key(i)), 1L);
    }
    LinkedBlockingQueue<String> heard = new LinkedBlockingQueue<>();
    StatefulRedisPubSubConnection<String, String> listener = subscriber.get();
    listener.addListener(
        new RedisPubSubAdapter<>() {
          @Override
          public void message(String channel, String message) {
            heard.add(message);
          }
        });
    listener.sync().subscribe(key("news"));
    redis.publish(key("news"), "hello");
    equal(heard.poll(30, TimeUnit.SECONDS), "hello");
  }

  private String streamWithOneEntry() {
    redis.xadd(key("x"), Map.of("f", "v"));
    return key("x");
  }

  @Override
  void step() {
    counts.add(redis.incr(LEADERS_KEY));
  }

  @Override
  void afterLoad() {
    counts.check(redis.get(LEADERS_KEY));
  }
}

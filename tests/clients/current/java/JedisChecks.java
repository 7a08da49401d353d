import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import redis.clients.jedis.AbstractPipeline;
import redis.clients.jedis.AbstractTransaction;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisPubSub;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.Response;
import redis.clients.jedis.StreamEntryID;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.params.SetParams;

public final class JedisChecks extends Checks {
  private final UnifiedJedis jedis = connect();
  private final Counts counts = new Counts();

  private static UnifiedJedis connect() {
    Set<HostAndPort> nodes = NODES.stream().map(HostAndPort::from).collect(Collectors.toSet());
    return switch (KIND) {
      case "cluster" -> RedisClusterClient.create(nodes);
      case "sentinel" -> RedisSentinelClient.builder().masterName(MASTER).sentinels(nodes).build();
      default -> RedisClient.create(HostAndPort.from(NODES.get(0)));
    };
  }

  @Override
  void features() throws Exception {
    equal(jedis.set(key("s"), "v", SetParams.setParams().nx().px(60_000)), "OK");
    equal(jedis.set(key("s"), "w", SetParams.setParams().nx()), null);
    jedis.hset(key("h"), Map.of("a", "1", "b", "2"));
    equal(jedis.hgetAll(key("h")), Map.of("a", "1", "b", "2"));
    jedis.zadd(key("z"), 1.5, "m");
    equal(jedis.zrangeWithScores(key("z"), 0, -1).get(0).getScore(), 1.5);
    jedis.rpush(key("l"), "x");
    equal(jedis.blpop(1, key("l")), List.of(key("l"), "x"));
    StreamEntryID id = jedis.xadd(key("x"), StreamEntryID.NEW_ENTRY, Map.of("f", "v"));
    equal(jedis.xrange(key("x"), "-", "+").get(0).getID(), id);
    try (AbstractPipeline pipeline = jedis.pipelined()) {
      List<Response<Long>> replies = List.of(pipeline.incr(key("a")), pipeline.incr(key("b")), pipeline.incr(key("a")));
      pipeline.sync();
      equal(replies.stream().map(Response::get).toList(), List.of(1L, 1L, 2L));
    }
    if (!KIND.equals("cluster")) {
      try (AbstractTransaction transaction = jedis.multi()) {
        transaction.incr(key("a"));
        transaction.incr(key("b"));
        equal(transaction.exec(), List.of(3L, 2L));
      }
    }
    String sha = jedis.scriptLoad("return redis.call('INCR', KEYS[1])");
    equal(jedis.functionLoad("#!lua name=" + KIND + "\nredis.register_function('" + KIND + "', function() return 7 end)"), KIND);
    for (int i = 0; i < 30; i++) {
      equal(jedis.evalsha(sha, 1, key(i)), 1L);
      equal(jedis.fcall(KIND, List.of(key(i)), List.of()), 7L);
    }
    equal(jedis.functionDelete(KIND), "OK");
    messages();
  }

  private void messages() throws Exception {
    LinkedBlockingQueue<String> heard = new LinkedBlockingQueue<>();
    JedisPubSub listener =
        new JedisPubSub() {
          @Override
          public void onMessage(String channel, String message) {
            heard.add(message);
          }
        };
    new Thread(() -> jedis.subscribe(listener, key("news"))).start();
    waitFor("it listens", listener::isSubscribed);
    jedis.publish(key("news"), "hello");
    equal(heard.poll(30, TimeUnit.SECONDS), "hello");
    listener.unsubscribe();
  }

  @Override
  void step() {
    counts.add(jedis.incr(LEADERS_KEY));
  }

  @Override
  void afterLoad() {
    counts.check(jedis.get(LEADERS_KEY));
  }
}

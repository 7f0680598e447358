package applications;

import static applications.Workloads.await;
import static applications.Workloads.checkCount;

import java.net.URI;
import java.util.concurrent.atomic.AtomicLong;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.builders.StandaloneClientBuilder;
import redis.clients.jedis.csc.CacheConfig;

/** Jedis with its connection pool, and with client-side caching. */
class JedisWorkloads {
  static void start(Workloads workloads) {
    var pool = builder(workloads, workloads.first()).build();
    var count = new AtomicLong();
    workloads.repeat("jedis-counter", number -> {
      long after = pool.incr(workloads.key("jedis-counter"));
      checkCount(count.getAndSet(after), after);
    });

    var transactions = new AtomicLong();
    workloads.repeat("jedis-transaction", number -> {
      try (var transaction = pool.multi()) {
        var after = transaction.incr(workloads.key("jedis-transaction"));
        transaction.exec();
        checkCount(transactions.getAndSet(after.get()), after.get());
      }
    });

    var writer = builder(workloads, workloads.second()).build();
    var reader =
        builder(workloads, workloads.first()).cacheConfig(CacheConfig.builder().build()).build();
    String key = workloads.key("jedis-cache");
    workloads.repeat("jedis-cache", number -> {
      long written = writer.incr(key);
      await("the new value from the cache", () -> {
        long hits = reader.getCache().getStats().getHitCount();
        return Long.parseLong(reader.get(key)) >= written
            && reader.getCache().getStats().getHitCount() > hits;
      });
    });
  }

  private static StandaloneClientBuilder<RedisClient> builder(Workloads workloads, URI url) {
    var config = DefaultJedisClientConfig.builder(url).resp3();
    if (workloads.timeoutMs() > 0) config.timeoutMillis(workloads.timeoutMs());
    return RedisClient.builder()
        .hostAndPort(url.getHost(), url.getPort())
        .clientConfig(config.build());
  }
}

package applications;

import static applications.Workloads.PATIENCE_MS;
import static applications.Workloads.await;
import static applications.Workloads.check;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.net.URI;
import java.util.concurrent.atomic.AtomicLong;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.api.options.LocalCachedMapOptions;
import org.redisson.config.Config;

/** Two instances of Redisson that share locks, a delayed queue and a map with local caches. */
record RedissonWorkloads(Workloads workloads, RedissonClient first, RedissonClient second) {
  private static final long LEASE_MS = new Config().getLockWatchdogTimeout();
  private static final long CLOCK_ERROR_MS = 2000;

  static void start(Workloads workloads) {
    var both = new RedissonWorkloads(
        workloads, connect(workloads, workloads.first()), connect(workloads, workloads.second()));
    both.watchdog();
    both.waiter();
    both.fencedLock();
    both.delayedQueue();
    both.localCache();
  }

  private static RedissonClient connect(Workloads workloads, URI url) {
    var config = new Config();
    var server = config.useSingleServer().setAddress(url.toString());
    if (workloads.timeoutMs() > 0) {
      server.setTimeout(workloads.timeoutMs())
          .setConnectTimeout(workloads.timeoutMs())
          .setSubscriptionTimeout(workloads.timeoutMs());
    }
    return Redisson.create(config);
  }

  /** One instance holds a lock throughout, and the other never gets it. */
  private void watchdog() {
    String name = workloads.key("watchdog");
    second.getLock(name).lock();
    var leaseEndMs = new AtomicLong();
    workloads.repeat("redisson-watchdog", number -> {
      var lock = first.getLock(name);
      if (!lock.tryLock()) {
        leaseEndMs.set(nowMs() + lock.remainTimeToLive());
        return;
      }
      // A holder that cannot reach its node for a whole lease loses the lock.
      boolean hasExpired = nowMs() >= leaseEndMs.getAndSet(0) - CLOCK_ERROR_MS;
      lock.forceUnlock();
      second.getLock(name).lock();
      check(false, hasExpired ? "missed" : "wrong", hasExpired ? "the renewal" : "two holders");
    });
  }

  /** A waiter gets the lock when it is released: not before, and not only after its lease. */
  private void waiter() {
    workloads.repeat("redisson-waiter", number -> {
      String name = workloads.key("lock:" + number);
      long startMs = nowMs();
      second.getLock(name).lock();
      var waiter = first.getLock(name).lockAsync(number).toCompletableFuture();
      Thread.sleep(200);
      boolean hasLock = waiter.isDone() && !waiter.isCompletedExceptionally();
      check(!hasLock || nowMs() - startMs >= LEASE_MS, "wrong", "two holders");
      second.getLock(name).unlock();
      await("the release of the lock", waiter::isDone);
      waiter.get();
      first.getLock(name).unlockAsync(number).get();
    });
  }

  /** The instances take a lock in turn, each time with a higher token. */
  private void fencedLock() {
    var last = new AtomicLong();
    workloads.repeat("redisson-fenced-lock", number -> {
      var lock = (number % 2 == 0 ? first : second).getFencedLock(workloads.key("fenced"));
      Long token = lock.tryLockAndGetToken();
      // After an error or a retry, an earlier step may still hold it.
      if (token == null) lock.forceUnlock();
      check(token != null, "repeated", "the lock was still held");
      long before = last.getAndSet(token);
      check(token > before, "wrong", "token " + token + " after " + before);
      lock.unlock();
    });
  }

  /** Only a message tells the instances when an element is due. */
  @SuppressWarnings("deprecation") // Its successor is not in the open-source edition.
  private void delayedQueue() {
    workloads.repeat("redisson-delayed-queue", number -> {
      String name = workloads.key("queue:" + number);
      var delayed = first.getDelayedQueue(first.<Long>getQueue(name));
      try {
        Thread.sleep(200);
        delayed.offer(number, 50, MILLISECONDS);
        Long taken = second.<Long>getBlockingQueue(name).poll(PATIENCE_MS, MILLISECONDS);
        check(taken != null, "missed", "the delayed element");
        check(taken == number, "wrong", taken + " instead of " + number);
      } finally {
        delayed.destroy();
      }
    });
  }

  private void localCache() {
    var options = LocalCachedMapOptions.<String, Long>name(workloads.key("map"));
    var reader = first.getLocalCachedMap(options);
    var writer = second.getLocalCachedMap(options);
    workloads.repeat("redisson-local-cache", number -> {
      writer.fastPut("field", number);
      await("the invalidation", () -> !reader.getCachedMap().containsValue(number - 1));
      await("the new value in the cache", () ->
          reader.get("field") == number && reader.getCachedMap().containsValue(number));
    });
  }

  private static long nowMs() {
    return System.nanoTime() / 1_000_000;
  }
}

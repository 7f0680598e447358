package applications;

import static applications.Workloads.await;
import static applications.Workloads.check;
import static applications.Workloads.checkCount;

import jakarta.servlet.http.HttpSession;
import java.net.CookieManager;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cache.annotation.CacheEvict;
import org.springframework.cache.annotation.Cacheable;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.listener.ChannelTopic;
import org.springframework.data.redis.listener.RedisMessageListenerContainer;
import org.springframework.session.events.SessionExpiredEvent;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A web application of Spring Boot on Lettuce, with sessions, a cache and listeners. */
record SpringWorkloads(Workloads workloads, ConfigurableApplicationContext context) {
  @EnableAutoConfiguration
  @EnableCaching
  @RestController
  public static class Shop {
    @GetMapping("/visit")
    public String visit(HttpSession session) {
      long visits = session.getAttribute("visits") instanceof Long before ? before + 1 : 1;
      session.setAttribute("visits", visits);
      return String.valueOf(visits);
    }

    @GetMapping("/short-session")
    public String shortSession(HttpSession session) {
      session.setMaxInactiveInterval(1);
      return session.getId();
    }

    @Cacheable("offers")
    public String offer(String product) {
      return UUID.randomUUID().toString();
    }

    @CacheEvict("offers")
    public void withdraw(String product) {}
  }

  static void start(Workloads workloads) {
    var application = new SpringWorkloads(workloads, SpringApplication.run(
        Shop.class,
        "--spring.data.redis.url=" + workloads.first(),
        "--spring.session.data.redis.repository-type=indexed",
        "--spring.session.data.redis.namespace=" + workloads.key("session"),
        "--spring.cache.type=redis",
        "--server.address=127.0.0.1",
        "--server.port=0",
        "--logging.level.root=warn"));
    application.sessions();
    application.sessionExpiry();
    application.cache();
    application.listener();
  }

  private void sessions() {
    var browser = HttpClient.newBuilder().cookieHandler(new CookieManager()).build();
    var visits = new AtomicLong();
    workloads.repeat("spring-session", number -> {
      long after = Long.parseLong(get(browser, "/visit"));
      checkCount(visits.getAndSet(after), after);
    });
  }

  /** Spring Session learns of it by a keyspace notification. */
  private void sessionExpiry() {
    var browser = HttpClient.newHttpClient();
    Set<String> expired = ConcurrentHashMap.newKeySet();
    context.addApplicationListener(event -> {
      if (event instanceof SessionExpiredEvent expiry) expired.add(expiry.getSessionId());
    });
    workloads.repeat("spring-session-expiry", number -> {
      String id = get(browser, "/short-session");
      await("the session's end", () -> expired.remove(id));
    });
  }

  /** The cache is written asynchronously. */
  private void cache() {
    var shop = context.getBean(Shop.class);
    workloads.repeat("spring-cache", number -> {
      String product = workloads.key("product:" + number);
      await("a cached offer", () -> shop.offer(product).equals(shop.offer(product)));
      String cached = shop.offer(product);
      shop.withdraw(product);
      await("a new offer", () -> !shop.offer(product).equals(cached));
    });
  }

  private void listener() {
    var template = context.getBean(StringRedisTemplate.class);
    var topic = new ChannelTopic(workloads.key("news"));
    Set<String> received = ConcurrentHashMap.newKeySet();
    var container = new RedisMessageListenerContainer();
    container.setConnectionFactory(template.getConnectionFactory());
    if (workloads.timeoutMs() > 0) {
      container.setMaxSubscriptionRegistrationWaitingTime(workloads.timeoutMs());
    }
    container.addMessageListener((message, pattern) -> received.add(message.toString()), topic);
    container.afterPropertiesSet();
    container.start();
    workloads.repeat("spring-listener", number -> {
      long receivers = template.convertAndSend(topic.getTopic(), "news " + number);
      check(receivers > 0, "missed", "a message without receivers");
      await("a message", () -> received.remove("news " + number));
    });
  }

  private String get(HttpClient browser, String path) throws Exception {
    String port = context.getEnvironment().getProperty("local.server.port");
    var request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + path)).build();
    var response = browser.send(request, BodyHandlers.ofString());
    check(response.statusCode() == 200, "error", response.body());
    return response.body();
  }
}

package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.hapaxkv.Codec;
import io.github.hapaxkv.Fingerprint;
import io.github.hapaxkv.Hapax;
import io.github.hapaxkv.MemoryStore;
import io.github.hapaxkv.OutcomeUnknownException;
import io.github.hapaxkv.RunOptions;
import io.github.hapaxkv.StoreUnavailableException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;

/** Real applications of Spring Boot. The variable HAPAX_SERVER names the server's binary. */
@Timeout(600)
class StarterTest {
  private static Process server;
  private static String url;

  @EnableAutoConfiguration
  @Import({Payments.class, Bank.class})
  static class Shop {}

  static class InMemory {
    @Bean
    MemoryStore store() {
      return new MemoryStore();
    }
  }

  /** Its executor exists before Hapax, so Spring by itself would destroy it after Hapax. */
  @EnableAutoConfiguration
  static class Jobs {
    final CountDownLatch awaited = new CountDownLatch(1);

    @Bean
    @SuppressWarnings("serial")
    ThreadPoolTaskExecutor executor() {
      var executor =
          new ThreadPoolTaskExecutor() {
            @Override
            public void destroy() {
              awaited.countDown();
              super.destroy();
            }
          };
      executor.setWaitForTasksToCompleteOnShutdown(true);
      executor.setAwaitTerminationSeconds(600);
      return executor;
    }
  }

  @Test
  void aPaymentNeedsOnlyTheUrl() throws IOException {
    try (var shop = application(Shop.class).run()) {
      Payments payments = shop.getBean(Payments.class);
      assertThrows(Bank.CardDeclinedException.class, () -> payments.pay("7", 5000));
      assertEquals(payments.pay("7", 500), payments.pay("7", 500));
      assertEquals(1, shop.getBean(Bank.class).charges());
      assertTrue(hasKey(shop, "hapax:pay:7"));
    }
  }

  @Test
  void aBankThatBooksLateIsPaidOnce() throws IOException {
    try (var shop = application(Shop.class, InMemory.class).run()) {
      Payments payments = shop.getBean(Payments.class);
      Bank bank = shop.getBean(Bank.class);
      MemoryStore store = shop.getBean(MemoryStore.class);

      bank.answerNextWith504();
      assertThrows(IOException.class, () -> payments.pay("8", 500));
      store.advance(Duration.ofMinutes(1));
      assertThrows(OutcomeUnknownException.class, () -> payments.pay("8", 500));
      bank.bookLate();
      assertEquals(500, payments.pay("8", 500).cents());
      assertEquals(1, bank.charges());

      assertFalse(hasKey(shop, "hapax:pay:8"));
    }
  }

  @Test
  void hapaxClosesAfterTheTasksThatSpringWaitsFor() throws Exception {
    var options = RunOptions.builder(Codec.string()).build();
    Future<String> task;
    Hapax hapax;
    try (var jobs = application(Jobs.class).properties("hapax.prefix=jobs:").run()) {
      hapax = jobs.getBean(Hapax.class);
      hapax.run("1", Fingerprint.none(), options, op -> "first");
      assertTrue(hasKey(jobs, "jobs:1"));
      CountDownLatch awaited = jobs.getBean(Jobs.class).awaited;
      task =
          jobs.getBean(ThreadPoolTaskExecutor.class)
              .submit(() -> {
                awaited.await();
                return hapax.run("2", Fingerprint.none(), options, op -> "last").value();
              });
    }
    assertEquals("last", task.get());
    assertThrows(
        StoreUnavailableException.class,
        () -> hapax.run("3", Fingerprint.none(), options, op -> "too late"));
  }

  private static SpringApplicationBuilder application(Class<?>... sources) {
    return new SpringApplicationBuilder(sources)
        .properties(
            "spring.data.redis.url=" + url,
            "hapax.store-timeout=2m", // A slow machine must not look like an outage.
            "spring.main.banner-mode=off",
            "logging.level.root=warn");
  }

  private static boolean hasKey(ConfigurableApplicationContext context, String key) {
    return context.getBean(StringRedisTemplate.class).hasKey(key);
  }

  @BeforeAll
  static void startServer(@TempDir Path directory) throws Exception {
    Path log = directory.resolve("log");
    // A socket that is bound but does not listen keeps the port from others.
    try (var holder = new Socket()) {
      holder.setReuseAddress(true);
      holder.bind(new InetSocketAddress("127.0.0.1", 0));
      url = "redis://:secret@127.0.0.1:" + holder.getLocalPort() + "/3";
      server =
          new ProcessBuilder(
                  System.getenv().getOrDefault("HAPAX_SERVER", "hapax-server"),
                  "--bind=127.0.0.1",
                  "--port=" + holder.getLocalPort(),
                  "--dir=" + directory.resolve("data"),
                  "--requirepass=secret")
              .redirectErrorStream(true)
              .redirectOutput(log.toFile())
              .start();
      while (!Files.readString(log).contains("Ready to accept")) {
        assertTrue(server.isAlive(), Files.readString(log));
        Thread.sleep(20);
      }
    }
  }

  @AfterAll
  static void stopServer() {
    server.destroyForcibly().onExit().join();
  }
}

package io.github.hapaxkv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import redis.clients.jedis.RedisClient;

class ReadmeTest {
  private record Mailer(List<String> sent) {
    void send(String id) {
      sent.add(id);
    }
  }

  @Test
  void aClientWithoutSpringAndTheCommands() throws Exception {
    assumeTrue(Clients.HAS_NEW_JEDIS, "The example uses RedisClient");
    try (RedisClient jedis = RedisClient.create(Kit.HOST, Server.shared().port)) {
      Hapax hapax = Hapax.create(JedisStore.of(jedis));
      var mailer = new Mailer(new ArrayList<>());
      for (int i = 0; i < 2; i++) {
        RunOptions<Object> mails = RunOptions.builder(Codec.none()).build();
        hapax.runVoid("mail:7", Fingerprint.none(), mails, op -> mailer.send(op.id()));
      }
      assertEquals(List.of("mail:7"), mailer.sent());
      boolean first = hapax.commands().once("mail:7", Duration.ofDays(1));
      boolean allowed = hapax.commands().limit("user:7", 10, Duration.ofMinutes(1)).allowed();
      assertTrue(first && allowed);
      hapax.close();
    }
  }

  @Test
  void aPaymentThatJoinsOutlastsAnInterrupt() throws Exception {
    Thread worker = Thread.currentThread();
    var loopback = new InetSocketAddress(InetAddress.getLoopbackAddress(), 0);
    HttpServer bank = HttpServer.create(loopback, 0);
    bank.createContext(
        "/",
        exchange -> {
          worker.interrupt();
          if (exchange.getRequestURI().getPath().equals("/answered")) {
            exchange.sendResponseHeaders(200, 1);
            exchange.getResponseBody().write('7');
            exchange.close();
          }
        });
    bank.start();
    HttpClient http = HttpClient.newHttpClient();
    URI uri = URI.create("http://" + Kit.HOST + ":" + bank.getAddress().getPort());
    HttpRequest request = HttpRequest.newBuilder(uri.resolve("/answered")).build();
    HttpRequest slow = HttpRequest.newBuilder(uri.resolve("/slow")).build();
    RunOptions<String> options = RunOptions.builder(Codec.string()).build();
    try (Hapax hapax = Hapax.create(new MemoryStore())) {
      hapax.run(
          "joins",
          Fingerprint.none(),
          options,
          op -> http.sendAsync(request, BodyHandlers.ofString()).join().body());
      assertTrue(Thread.interrupted());
      assertEquals("7", hapax.run("joins", Fingerprint.none(), options, op -> "again").value());

      assertThrows(
          InterruptedException.class,
          () ->
              hapax.run(
                  "sends",
                  Fingerprint.none(),
                  options,
                  op -> http.send(slow, BodyHandlers.ofString()).body()));
      assertThrows(
          OutcomeUnknownException.class,
          () -> hapax.run("sends", Fingerprint.none(), options, op -> "again"));
    } finally {
      bank.stop(0);
    }
  }

  @Test
  void everyExampleIsInATest() throws IOException {
    var sources = new StringBuilder();
    for (String file :
        List.of(
            "src/test/java/io/github/hapaxkv/ReadmeTest.java",
            "src/test/java/io/github/hapaxkv/TransactionsTest.java",
            "src/test/kotlin/KotlinTest.kt",
            "starter/src/test/java/shop/Payments.java",
            "starter/src/test/java/shop/StarterTest.java")) {
      sources.append(Files.readString(Path.of(file)).replaceAll("\\s", ""));
    }
    List<String> examples =
        Pattern.compile("(?s)```(?:java|kotlin)\n(.*?)```")
            .matcher(Files.readString(Path.of("README.md")))
            .results()
            .map(match -> match.group(1))
            .toList();
    assertFalse(examples.isEmpty());
    examples.forEach(
        example -> assertTrue(sources.indexOf(example.replaceAll("\\s", "")) >= 0, example));
  }
}

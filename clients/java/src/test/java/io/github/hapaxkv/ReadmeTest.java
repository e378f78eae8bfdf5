package io.github.hapaxkv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import redis.clients.jedis.RedisClient;
import tools.jackson.databind.json.JsonMapper;

class ReadmeTest {
  record Receipt(String reference, long cents) {}

  static final class CardDeclinedException extends IOException {
    private static final long serialVersionUID = 1;
  }

  static final class Bank {
    private final List<Receipt> ledger = new ArrayList<>();
    private final AtomicBoolean losesReply = new AtomicBoolean();

    Receipt charge(String reference, long cents) throws IOException {
      if (cents > 1000) {
        throw new CardDeclinedException();
      }
      var receipt = new Receipt(reference, cents);
      ledger.add(receipt);
      if (losesReply.getAndSet(false)) {
        throw new IOException("timeout");
      }
      return receipt;
    }

    Optional<Receipt> find(String reference) {
      return ledger.stream().filter(receipt -> receipt.reference().equals(reference)).findAny();
    }

    void loseNextReply() {
      losesReply.set(true);
    }

    int charges() {
      return ledger.size();
    }
  }

  private final Bank bank = new Bank();
  private final JsonMapper mapper = Kit.JSON;
  RunOptions<Receipt> payments =
      RunOptions.builder(Jackson3Codec.of(mapper, Receipt.class))
          .maxWait(Duration.ofSeconds(5))
          .nothingDoneOn(CardDeclinedException.class)
          .reconciler(
              attempt ->
                  bank.find(attempt.id()).map(Verdict::happened).orElseGet(Verdict::didNotHappen))
          .build();

  Receipt pay(Hapax hapax, String order, long cents) throws IOException {
    Fingerprint fingerprint = Fingerprint.of(Map.of("cents", cents));
    return hapax
        .run("pay:" + order, fingerprint, payments, op -> bank.charge(op.id(), cents))
        .value();
  }

  @Test
  void aPaymentAndTheCommands() throws Exception {
    try (RedisClient jedis = RedisClient.create(Kit.HOST, Server.shared().port)) {
      Hapax hapax = Hapax.create(JedisStore.of(jedis));
      assertThrows(CardDeclinedException.class, () -> pay(hapax, "7", 5000));
      assertEquals(pay(hapax, "7", 500), pay(hapax, "7", 500));
      assertEquals(1, bank.charges());
      boolean first = hapax.commands().once("mail:7", Duration.ofDays(1));
      boolean allowed = hapax.commands().limit("user:7", 10, Duration.ofMinutes(1)).allowed();
      assertTrue(first && allowed);
      hapax.close();
    }
  }

  @Test
  void aUnitTest() throws IOException {
    MemoryStore store = new MemoryStore();
    try (Hapax hapax = Hapax.create(store)) {
      bank.loseNextReply();
      assertThrows(IOException.class, () -> pay(hapax, "7", 500));
      assertThrows(OutcomeUnknownException.class, () -> pay(hapax, "7", 500));
      store.advance(Duration.ofMinutes(1));
      assertEquals(500, pay(hapax, "7", 500).cents());
      assertEquals(1, bank.charges());
    }
  }

  @Test
  void everyExampleIsInThisFile() throws IOException {
    String source =
        Files.readString(Path.of("src/test/java/io/github/hapaxkv/ReadmeTest.java"))
            .replaceAll("\\s", "");
    List<String> examples =
        Pattern.compile("(?s)```java\n(.*?)```")
            .matcher(Files.readString(Path.of("README.md")))
            .results()
            .map(match -> match.group(1))
            .toList();
    assertFalse(examples.isEmpty());
    examples.forEach(
        example -> assertTrue(source.contains(example.replaceAll("\\s", "")), example));
  }
}

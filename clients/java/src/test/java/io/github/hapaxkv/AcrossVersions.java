package io.github.hapaxkv;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.file.Path;
import java.time.DayOfWeek;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Test;

/**
 * Stores records under one name, and replays those that an earlier run has stored under another.
 * {@code check.sh test-across} runs it with different versions. Maven's usual run leaves it out.
 */
class AcrossVersions {
  record Receipt(UUID id, BigDecimal amount, DayOfWeek day, List<Double> rates, String payee) {}

  record Booking(Instant at, Receipt receipt) {}

  /** The records have the form of Records in internal/testkit/releases. */
  record Frozen(String origin, List<String[]> records) {}

  // On Java 17, where v0.14 ran, Double.toString prints the first one as 1.9999999999999998E23.
  private static final List<Double> DOUBLES =
      List.of(Double.parseDouble("2e23"), 2e-3, 0.1, Double.MIN_VALUE, 1e21);

  private static final Receipt RECEIPT =
      new Receipt(new UUID(1, 2), new BigDecimal("1.50"), DayOfWeek.MONDAY, DOUBLES, "Zoë 😀");

  private static final Fingerprint FINGERPRINT =
      Fingerprint.of(
          Map.of(
              "doubles", DOUBLES,
              "large", BigInteger.TEN.pow(30),
              "amount", RECEIPT.amount(),
              "id", RECEIPT.id(),
              "day", RECEIPT.day(),
              "payee", RECEIPT.payee()));

  @Test
  void recordsOfOtherVersionsReplay() throws Exception {
    try (Server server = Server.standalone("--dir", System.getProperty("across.dir"));
        Hapax hapax = Kit.patient(server.admin)) {
      checkAll(hapax, System.getProperty("across.store"), System.getProperty("across.replay"));
    }
  }

  @Test
  void recordsFromJava17Replay() throws Exception {
    Path frozen = Kit.ROOT.resolve("clients/java/src/test/testdata/v0.14-on-java-17.json");
    try (Server server = Server.standalone();
        Hapax hapax = Kit.patient(server.admin)) {
      Object token = null;
      for (String[] command : Kit.JSON.readValue(frozen, Frozen.class).records()) {
        Object[] arguments = new Object[command.length - 1];
        for (int i = 1; i < command.length; i++) {
          arguments[i - 1] = command[i].equals("$token") ? token : command[i].getBytes(ISO_8859_1);
        }
        Object reply = Kit.send(server.admin, command[0], arguments);
        if (command[2].equals("CLAIM")) {
          token = ((List<?>) reply).get(1);
        }
      }
      checkAll(hapax, null, "oldest");
    }
  }

  private static void checkAll(Hapax hapax, String toStore, String toReplay) {
    var run = new Run(hapax, toStore, toReplay);
    var booking = new Booking(Instant.ofEpochSecond(1_800_000_000, 5), RECEIPT);
    run.check("jackson3", Jackson3Codec.of(Kit.JSON, Booking.class), booking);
    run.check("jackson2", Jackson2Codec.of(new ObjectMapper(), Receipt.class), RECEIPT);
    run.check("string", Codec.string(), RECEIPT.payee());
  }

  private record Run(Hapax hapax, String toStore, String toReplay) {
    <T> void check(String name, Codec<T> codec, T value) {
      for (Mode mode : Mode.values()) {
        RunOptions<T> options = RunOptions.builder(codec).mode(mode).build();
        String key = ":" + name + ":" + mode;
        if (toStore != null) {
          assertFalse(hapax.run(toStore + key, FINGERPRINT, options, op -> value).replayed());
        }
        if (toReplay != null) {
          Result<T> result = hapax.run(toReplay + key, FINGERPRINT, options, Kit::mustNotRun);
          assertEquals(value, result.value());
        }
      }
    }
  }
}

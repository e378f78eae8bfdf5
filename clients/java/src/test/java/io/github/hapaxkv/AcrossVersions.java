package io.github.hapaxkv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.math.BigDecimal;
import java.math.BigInteger;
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

  private final String toStore = System.getProperty("across.store");
  private final String toReplay = System.getProperty("across.replay");

  @Test
  void recordsOfOtherVersionsReplay() throws Exception {
    try (Server server = Server.standalone("--dir", System.getProperty("across.dir"));
        Hapax hapax = Kit.patient(server.admin)) {
      var booking = new Booking(Instant.ofEpochSecond(1_800_000_000, 5), RECEIPT);
      check(hapax, "jackson3", Jackson3Codec.of(Kit.JSON, Booking.class), booking);
      check(hapax, "jackson2", Jackson2Codec.of(new ObjectMapper(), Receipt.class), RECEIPT);
      check(hapax, "string", Codec.string(), RECEIPT.payee());
    }
  }

  private <T> void check(Hapax hapax, String name, Codec<T> codec, T value) {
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

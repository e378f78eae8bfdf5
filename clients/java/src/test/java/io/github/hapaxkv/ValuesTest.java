package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.DEFAULTS;
import static io.github.hapaxkv.Kit.HOUR;
import static io.github.hapaxkv.Kit.JSON;
import static io.github.hapaxkv.Kit.NONE;
import static io.github.hapaxkv.Kit.ROOT;
import static io.github.hapaxkv.Kit.exec;
import static io.github.hapaxkv.Kit.newKey;
import static io.github.hapaxkv.Kit.options;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.file.Files;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.UUID;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JsonNode;

class ValuesTest {
  private final Codec<Object> untyped = Jackson3Codec.of(JSON, Object.class);
  @AutoClose private final Hapax hapax = Hapax.create(new MemoryStore());

  @Test
  void fingerprintsAreThoseOfTheVectors() throws IOException {
    JsonNode vectors =
        JSON.readTree(ROOT.resolve("conformance/testdata/vectors.json")).get("runFingerprints");
    assertFalse(vectors.isEmpty());
    // It reads text. From bytes, Jackson 3.0 cannot read a name with an escaped surrogate pair.
    var exact =
        JSON.readerFor(Object.class).with(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS);
    for (JsonNode vector : vectors) {
      Fingerprint fingerprint =
          switch (vector.get("kind").asString()) {
            case "none" -> NONE;
            case "text" -> Fingerprint.of(vector.get("text").asString());
            case "bytes" ->
                Fingerprint.of(HexFormat.of().parseHex(vector.get("bytesHex").asString()));
            default -> Fingerprint.of(exact.<Object>readValue(vector.get("json").asString()));
          };
      assertEquals(vector.get("fingerprint").asString(), fingerprint.toString(), vector.toString());
    }
  }

  @ParameterizedTest
  @CsvSource({
    "9007199254740993, 9007199254740993",
    "0.10000000000000001, 10000000000000001e-17",
    "1.500, 1.5",
    "-12E20, -1.2e+21",
    "0.000001, 0.000001",
    "0.00, 0"
  })
  void aDecimalKeepsItsDigits(BigDecimal number, String canonical) {
    assertEquals(canonical, CanonicalJson.of(number));
  }

  @Test
  void doublesAreWrittenAsNodeWritesThem() throws Exception {
    List<Double> numbers =
        new ArrayList<>(List.of(Double.valueOf("2e23"), Double.valueOf("1e23"), -0.0));
    IntStream.range(-100, 100).forEach(power -> numbers.add(Math.scalb(1.0, power)));
    new Random(1)
        .longs(500)
        .mapToDouble(Double::longBitsToDouble)
        .filter(Double::isFinite)
        .forEach(numbers::add);
    assertEquals(exec("node", "-p", "JSON.stringify(" + numbers + ")"), CanonicalJson.of(numbers));
  }

  @Test
  void aFingerprintRefusesWhatCouldChangeOrCollide() {
    List<Object> cycle = new ArrayList<>();
    cycle.add(List.of(cycle));
    for (Object value :
        List.<Object>of(
            HOUR,
            Set.of(1),
            Map.of(1, 2),
            Double.NaN,
            0.1f,
            "\ud800",
            List.of("\ud800"),
            new BigDecimal("1e999999"),
            cycle)) {
      assertThrows(IllegalArgumentException.class, () -> Fingerprint.of(value));
    }
  }

  @Test
  void aUuidAndAnEnumHaveTheFingerprintsOfTheirStrings() {
    UUID id = UUID.randomUUID();
    assertEquals(Fingerprint.of(id.toString()), Fingerprint.of(id));
    // The name counts, and this enum has another toString.
    assertEquals(
        Fingerprint.of(Map.of("id", id.toString(), "unit", "DAYS")),
        Fingerprint.of(Map.of("id", id, "unit", ChronoUnit.DAYS)));
  }

  @Test
  void theCodecForStringsAgreesWithJackson() throws IOException {
    var random = new Random(1);
    for (int i = 0; i < 500; i++) {
      var builder = new StringBuilder();
      random.ints(8, 0, 1 << (5 + i % 12)).forEach(c -> builder.append((char) c));
      String text = builder + "\"\\/\ud83d\ude00";
      assertEquals(text, Codec.string().decode(Codec.string().encode(text)));
      assertEquals(text, Kit.TEXT.decode(Codec.string().encode(text)));
      assertEquals(text, Codec.string().decode(Kit.TEXT.encode(text)));
    }
    assertNull(replayed(Codec.string(), null));
  }

  private <T> T replayed(Codec<T> codec, T value) {
    String key = newKey();
    RunOptions<T> options = RunOptions.builder(codec).build();
    hapax.run(key, NONE, options, op -> value);
    return hapax.run(key, NONE, options, Kit::mustNotRun).value();
  }

  @Test
  void valuesComeBackEqual() {
    Object numbers =
        List.<Object>of(
            Long.MAX_VALUE,
            new BigInteger("9999999999999999999"),
            new BigDecimal("0.1234567890123456780"));
    assertEquals(numbers, replayed(untyped, numbers));
    assertEquals(numbers, replayed(Jackson2Codec.of(new ObjectMapper(), Object.class), numbers));
    assertEquals(
        List.of(HOUR),
        replayed(Jackson3Codec.of(JSON, new TypeReference<List<Duration>>() {}), List.of(HOUR)));
    assertNull(replayed(Jackson3Codec.of(JSON, Void.class), null));
    for (byte[] bytes : new byte[][] {null, {}, NoValue.FAILED.result()}) {
      assertArrayEquals(bytes, replayed(Codec.bytes(), bytes));
    }
  }

  @Test
  void aValueThatCannotBeStoredStillEndsTheOperation() {
    RunOptions<String> lease = options(Mode.LEASE).build();
    assertThrows(
        NotReplayableException.class, () -> hapax.run("k", NONE, lease, op -> "x".repeat(4 << 20)));
    assertThrows(NotReplayableException.class, () -> hapax.run("k", NONE, lease, Kit::mustNotRun));
  }

  @Test
  void aValueThatCannotBeReadShowsInTheFirstCallAndIsKept() {
    var unreadable =
        new Codec<String>() {
          @Override
          public byte[] encode(String value) {
            return Wire.bytes("{}");
          }

          @Override
          public String decode(byte[] json) throws IOException {
            return Codec.string().decode(json);
          }
        };
    assertThrows(
        NotReplayableException.class,
        () -> hapax.run("k", NONE, RunOptions.builder(unreadable).build(), Operation::id));
    assertEquals(
        Map.of(),
        hapax.run("k", NONE, RunOptions.builder(untyped).build(), Kit::mustNotRun).value());
  }

  @Test
  void onlyAKeyWithoutAnIdIsRefused() {
    for (String key : List.of("", "null", "pay:null", "order-null", "pay:", "\ud800")) {
      assertThrows(
          IllegalArgumentException.class,
          () -> hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun),
          key);
    }
    for (String key :
        List.of("pay:7:null", "pay:ann:null", "annull", "mail:jo.null@example.com", "pay:7:")) {
      assertEquals(key, hapax.run(key, NONE, DEFAULTS, Operation::id).value());
    }
    assertEquals(
        "null",
        hapax.run("null", NONE, options(Mode.HOLD).verbatimKey().build(), Operation::id).value());
  }

  private static List<String> keysOf(String path) throws IOException {
    JsonNode table =
        JSON.readTree(Files.readString(Kit.ROOT.resolve("conformance/testdata/situations.json")));
    List<String> keys = new ArrayList<>();
    for (JsonNode form : table.requiredAt(path)) {
      for (JsonNode word : table.requiredAt("/callers/words/java")) {
        keys.add(form.asString().replace("$", word.asString()));
      }
    }
    return keys;
  }

  @Test
  void aKeyWithALostIdOrAnAddressNeedsVerbatimKey() throws Exception {
    List<String> keys = keysOf("/keys/refused");
    keys.addAll(keysOf("/keys/addresses/java"));
    for (Object array : List.of(new byte[1], new char[1], new String[1])) {
      keys.add("pay:" + array);
    }
    var store = new MemoryStore();
    try (Hapax client = Hapax.create(store)) {
      for (String key : keys) {
        var refusal =
            assertThrows(
                IllegalArgumentException.class,
                () -> client.run(key, NONE, DEFAULTS, Kit::mustNotRun),
                key);
        assertTrue(refusal.getMessage().contains("verbatimKey()"), key);
        client.run(key, NONE, options(Mode.HOLD).verbatimKey().build(), Operation::id);
        // The option leaves the record's name as it is, so a retry finds an earlier release's.
        assertEquals("accepted", Wire.text(Kit.info(store, key).get("state")), key);
      }
    }
  }

  @Test
  void aKeyWithAnotherIdRuns() throws IOException {
    try (var warnings = new Warnings()) {
      List<String> keys = keysOf("/keys/accepted");
      keys.addAll(keysOf("/callers/accepted"));
      keys.addAll(List.of("pay:[7]", "mail:[Bob@example.com]", "mail:B@a.example"));
      for (String key : keys) {
        hapax.run(key, NONE, DEFAULTS, Operation::id);
      }
      warnings.expectNone();
      for (String key : keysOf("/keys/warned")) {
        try (Hapax client = Hapax.create(new MemoryStore())) {
          client.run(key, NONE, DEFAULTS, Operation::id);
          client.run(key, NONE, DEFAULTS, Kit::mustNotRun);
          warnings.expectOne("verbatimKey()");
        }
      }
    }
  }

  @Test
  void wrongOptionsAreRefused() {
    assertThrows(IllegalArgumentException.class, options(Mode.HOLD).lease(Duration.ZERO)::build);
    assertThrows(IllegalArgumentException.class, options(Mode.HOLD).unknownRetention(HOUR)::build);
    assertThrows(
        IllegalArgumentException.class, options(Mode.STRICT).retention(Duration.ofDays(8))::build);
    assertThrows(
        IllegalArgumentException.class,
        options(Mode.LEASE).reconciler(attempt -> Verdict.unsure())::build);
  }
}

package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.ROOT;
import static io.github.hapaxkv.Kit.exec;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.lang.reflect.InvocationTargetException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Seeded values give the same fingerprints, stored bytes and errors as in the last release.
 * HAPAX_SEED and HAPAX_VALUES choose other values, and more.
 */
class LastReleaseTest {
  private static final long SEED = Long.parseLong(System.getenv().getOrDefault("HAPAX_SEED", "1"));
  private static final int COUNT =
      Integer.parseInt(System.getenv().getOrDefault("HAPAX_VALUES", "3000"));

  @AutoClose private static URLClassLoader released;

  private final Random random = new Random(SEED);

  /** Builds the classes from the last commit that CHANGELOG.md names. */
  @BeforeAll
  static void buildRelease(@TempDir Path dir) throws Exception {
    String commit =
        Pattern.compile("v[0-9.]+ is `(\\w+)`")
            .matcher(Files.readString(ROOT.resolve("CHANGELOG.md")))
            .results()
            .toList()
            .getLast()
            .group(1);
    Path tar = dir.resolve("src.tar");
    exec("git", "archive", "--output", tar, commit + ":clients/java/src/main/java");
    exec("tar", "-xf", tar, "-C", dir);
    String[] arguments = {
      "-proc:none",
      "-classpath",
      dir.toString(),
      dir + "/io/github/hapaxkv/Fingerprint.java",
      dir + "/io/github/hapaxkv/Codec.java"
    };
    assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, arguments));
    released = new URLClassLoader(new URL[] {dir.toUri().toURL()}, null);
  }

  @Test
  void values() throws Exception {
    for (int i = 0; i < COUNT; i++) {
      compareFingerprints(value(0));
    }
    Object deep = 1;
    for (int depth = 0; depth < 131; depth++) {
      deep = depth % 2 == 0 ? List.of(deep) : Map.of("a", deep);
      compareFingerprints(deep);
    }
  }

  @Test
  void doubles() throws Exception {
    for (int i = 0; i < COUNT; i++) {
      compareFingerprints(someDouble());
    }
    for (int power = -1074; power < 1024; power++) {
      compareFingerprints(Math.scalb(1.0, power));
    }
    for (int power = -323; power < 309; power++) {
      double value = Double.parseDouble("1e" + power);
      compareFingerprints(List.of(Math.nextDown(value), value, Math.nextUp(value)));
    }
  }

  @Test
  void theCodecForStrings() throws Exception {
    Class<?> type = released.loadClass(Codec.class.getName());
    Object codec = type.getMethod("string").invoke(null);
    for (int i = 0; i < COUNT; i++) {
      String text = text();
      assertSameOutcome(
          text,
          () -> type.getMethod("encode", Object.class).invoke(codec, text),
          () -> Codec.string().encode(text));
      byte[] stored = i % 2 == 0 ? Codec.string().encode(text) : Wire.bytes('"' + text + '"');
      assertSameOutcome(
          text,
          () -> type.getMethod("decode", byte[].class).invoke(codec, stored),
          () -> Codec.string().decode(stored));
    }
  }

  private static void compareFingerprints(Object value) throws Exception {
    var of = released.loadClass(Fingerprint.class.getName()).getMethod("of", Object.class);
    assertSameOutcome(value, () -> of.invoke(null, value), () -> Fingerprint.of(value));
  }

  private static void assertSameOutcome(Object input, Callable<?> before, Callable<?> now) {
    assertEquals(outcome(before), outcome(now), () -> "HAPAX_SEED=" + SEED + ": " + input);
  }

  private static String outcome(Callable<?> call) {
    try {
      Object result = call.call();
      return result instanceof byte[] bytes ? HexFormat.of().formatHex(bytes) : "got " + result;
    } catch (Exception e) {
      return String.valueOf(e instanceof InvocationTargetException ? e.getCause() : e);
    }
  }

  private Object value(int depth) {
    return switch (random.nextInt(depth < 3 ? 10 : 6)) {
      case 0 -> text();
      case 1 -> someDouble();
      case 2 -> pick(null, true, false, TimeUnit.DAYS, new UUID(1, 2), (byte) -1, (short) 7, 500);
      case 3 -> random.nextLong() >> random.nextInt(64);
      case 4 -> bigNumber();
      case 5 -> random.nextInt(8) > 0 ? 0 : pick(0.5f, Double.NaN, Set.of(), Map.of(1, 2));
      case 6, 7 -> {
        List<Object> list = new ArrayList<>();
        for (int left = random.nextInt(5); left > 0; left--) {
          list.add(value(depth + 1));
        }
        yield list;
      }
      default -> {
        Map<Object, Object> map = new HashMap<>();
        for (int left = random.nextInt(5); left > 0; left--) {
          map.put(random.nextInt(100) > 0 ? text() : null, value(depth + 1));
        }
        yield map;
      }
    };
  }

  private Number bigNumber() {
    var digits = new BigInteger(pick(0, 8, 49, 50, 53, 54, 57, 90), random);
    int scale = pick(0, 2, 20, -8, 290, -290, 320, -300, 1001) + random.nextInt(-3, 4);
    return pick(digits, new BigDecimal(digits, scale), new BigDecimal(digits.negate(), scale));
  }

  /** The quarters of a long integer lie halfway between two decimals of the same length. */
  private double someDouble() {
    return pick(
        Double.longBitsToDouble(random.nextLong()),
        Double.longBitsToDouble(random.nextInt(1000)),
        random.nextGaussian() * Math.pow(10, random.nextInt(-9, 25)),
        random.nextInt() / 100.0,
        (double) (random.nextLong() >> random.nextInt(16)),
        (random.nextLong() >> 11) / pick(4.0, 8.0),
        pick(-0.0, Double.MAX_VALUE, Math.nextDown(Double.MIN_NORMAL)));
  }

  private String text() {
    var text = new StringBuilder();
    for (int left = random.nextInt(6); left > 0; left--) {
      text.append(
          random.nextInt(20) > 0
              ? pick(
                  "a", "B", "é", "\uffff", "😀", "\"", "\\", "\\u", "00e9", "n", "\n", "\037", " ")
              : pick("\ud800", "\udc00"));
    }
    return text.toString();
  }

  @SafeVarargs
  private <T> T pick(T... choices) {
    return choices[random.nextInt(choices.length)];
  }
}

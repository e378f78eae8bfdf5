package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.JSON;
import static io.github.hapaxkv.Kit.newKey;

import java.lang.management.ManagementFactory;
import java.math.BigDecimal;
import java.security.MessageDigest;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.function.IntFunction;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.params.SetParams;

/**
 * Measures inputs of 100 KB over a baseline of Jackson, one SHA-256 and two commands. Run it with
 * {@code check.sh bench}. It prints a line of JSON for each row. It counts the CPU time of the
 * calling thread, because Java reports that of the process only in steps of 10 ms.
 */
final class LargeCost {
  private static final int INPUT_BYTES = 100_000;
  private static final int WARM_UP_TURNS = 4;
  private static final int TURNS = 7;
  private static final long TURN_NANOS = 25_000_000;
  private static final Object SMALL = Map.of("cents", 500);

  record Line(String sku, String name, int quantity, double price, List<String> tags) {
    static Line of(int i) {
      String name = "Item number " + i + " of the order";
      return new Line("SKU-" + i, name, 1 + i % 7, (199 + 37 * i) / 100.0, List.of("new", "sale"));
    }
  }

  @Test
  void measure() throws Exception {
    measureOn(Server.shared().port);
  }

  /** The first pass lets the optimizing compiler catch up. */
  static void measureOn(int port) throws Exception {
    rowsOn(port);
    rowsOn(port).forEach(System.out::println);
  }

  private static List<String> rowsOn(int port) throws Exception {
    List<String> rows = new ArrayList<>();
    Map<String, Object> inputs = inputs();
    try (var jedis = RedisClient.create(Kit.HOST, port);
        Hapax hapax = Kit.patient(JedisStore.of(jedis))) {
      for (var input : inputs.entrySet()) {
        Object given = input.getValue();
        String row = "a fingerprint of " + input.getKey();
        rows.add(compare(row, () -> sha256(given), () -> Fingerprint.of(given)));
      }
      var sides = new Sides(jedis, hapax);
      for (int i = 0; i < 3000; i++) { // The turns are too few calls to compile all of run.
        sides.bare(newKey(), SMALL, "paid", String.class);
        sides.run(newKey(), SMALL, "paid", Kit.DEFAULTS);
      }
      rows.add(
          compare(
              "an argument of 100 KB",
              () -> sides.bare(newKey(), inputs.get("maps"), "paid", String.class),
              () -> sides.run(newKey(), inputs.get("maps"), "paid", Kit.DEFAULTS)));
      Line[] lines = listOf(Line::of).toArray(Line[]::new);
      rows.addAll(
          sides.compareValue("records", lines, Line[].class, Jackson3Codec.of(JSON, Line[].class)));
      rows.addAll(
          sides.compareValue(
              "a prompt", (String) inputs.get("a prompt"), String.class, Codec.string()));
    }
    return rows;
  }

  private static Map<String, Object> inputs() {
    Map<String, Object> inputs = new LinkedHashMap<>();
    inputs.put("maps", listOf(i -> JSON.convertValue(Line.of(i), Map.class)));
    inputs.put("computed doubles", listOf(i -> Math.sin(i + 1)));
    inputs.put("BigDecimals", listOf(i -> BigDecimal.valueOf(199 + 37L * i, 2)));
    inputs.put("text that is not ASCII", listOf(i -> "注文 " + i + " 😀 Größe ändern"));
    inputs.put(
        "many keys",
        listOf(i -> "key-" + i).stream().collect(Collectors.toMap(key -> key, String::length)));
    inputs.put(
        "a prompt",
        String.join("", listOf(i -> "Line " + i + " says \"pay once\", and then it goes on.\n")));
    return inputs;
  }

  private static <T> List<T> listOf(IntFunction<T> item) {
    List<T> items = new ArrayList<>();
    int bytes = 0;
    while (bytes < INPUT_BYTES) {
      items.add(item.apply(items.size()));
      bytes += JSON.writeValueAsBytes(items.getLast()).length + 1;
    }
    return items;
  }

  private static byte[] sha256(Object argument) throws Exception {
    return MessageDigest.getInstance("SHA-256").digest(JSON.writeValueAsBytes(argument));
  }

  private record Sides(RedisClient jedis, Hapax hapax) {
    <T> T bare(String key, Object argument, T value, Class<T> type) throws Exception {
      byte[] name = Wire.bytes(key);
      if (jedis.set(name, sha256(argument), SetParams.setParams().nx()) == null) {
        return JSON.readValue(jedis.get(name), type);
      }
      byte[] json = JSON.writeValueAsBytes(value);
      jedis.set(name, json);
      return JSON.readValue(json, type);
    }

    <T> T run(String key, Object argument, T value, RunOptions<T> options) {
      return hapax.run(key, Fingerprint.of(argument), options, op -> value).value();
    }

    <T> List<String> compareValue(String name, T value, Class<T> type, Codec<T> codec)
        throws Exception {
      RunOptions<T> options = RunOptions.builder(codec).build();
      String key = newKey();
      return List.of(
          compare(
              "a new value of " + name,
              () -> bare(newKey(), SMALL, value, type),
              () -> run(newKey(), SMALL, value, options)),
          compare(
              "the replay of " + name,
              () -> bare(key, SMALL, value, type),
              () -> run(key, SMALL, value, options)));
    }
  }

  /** The two sides take turns, so that a change in the machine's load hits both. */
  private static String compare(String row, Callable<?> baseline, Callable<?> hapax)
      throws Exception {
    List<Long> cpu = new ArrayList<>();
    List<Double> ratios = new ArrayList<>();
    for (int turn = -WARM_UP_TURNS; turn < TURNS; turn++) {
      double baselineMicros = microsEach(baseline);
      double micros = microsEach(hapax);
      if (turn >= 0) {
        cpu.add(Math.round(micros));
        ratios.add(Math.round(100 * micros / baselineMicros) / 100.0);
      }
    }
    return "{\"row\": \"Java, %s\", \"cpu\": %s, \"value\": %s}".formatted(row, cpu, ratios);
  }

  private static double microsEach(Callable<?> call) throws Exception {
    var threads = ManagementFactory.getThreadMXBean();
    long startNanos = threads.getCurrentThreadCpuTime();
    for (int calls = 1; ; calls++) {
      call.call();
      long nanos = threads.getCurrentThreadCpuTime() - startNanos;
      if (nanos >= TURN_NANOS) {
        return nanos / 1e3 / calls;
      }
    }
  }
}

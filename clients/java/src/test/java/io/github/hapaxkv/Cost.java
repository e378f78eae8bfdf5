package io.github.hapaxkv;

import io.lettuce.core.RedisURI;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.NestedMultiOutput;
import io.lettuce.core.protocol.CommandArgs;
import io.lettuce.core.protocol.ProtocolKeyword;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.RedisClient;

/**
 * Measures an operation against its two raw commands, on the local server whose port is the
 * argument.
 */
final class Cost {
  private static final int ROUND = 200;
  private static final long WARM_UP_MS = 15_000;
  private static final long MEASURE_MS = 8000;

  @SuppressWarnings("deprecation") // Every enum has the method name(), which Lettuce deprecates.
  private enum Keyword implements ProtocolKeyword {
    DEDUP;

    @Override
    public byte[] getBytes() {
      return Wire.bytes(name());
    }
  }

  private interface Dedup {
    Object send(String... arguments);
  }

  private Cost() {}

  public static void main(String[] args) {
    int port = Integer.parseInt(args[0]);
    try (var jedis = RedisClient.create(Kit.HOST, port)) {
      compare(
          "Jedis",
          JedisStore.of(jedis),
          words ->
              jedis.executeCommand(
                  new CommandArguments(Keyword.DEDUP::getBytes).addObjects((Object[]) words)));
    }
    var uri = RedisURI.create(Kit.HOST, port);
    try (var lettuce = io.lettuce.core.RedisClient.create(uri)) {
      var commands = lettuce.connect().sync();
      compare(
          "Lettuce",
          LettuceStore.of(lettuce, uri),
          words ->
              commands.dispatch(
                  Keyword.DEDUP,
                  new NestedMultiOutput<>(StringCodec.UTF8),
                  new CommandArgs<>(StringCodec.UTF8).addValues(words)));
    }
  }

  /** The two sides take turns, so that a change in the machine's load hits both. */
  private static void compare(String name, Store store, Dedup dedup) {
    String attempt = Wire.newToken();
    List<Double> raw = new ArrayList<>();
    List<Double> run = new ArrayList<>();
    try (Hapax hapax = Hapax.create(store)) {
      long warmAtMs = Time.nowMs() + WARM_UP_MS;
      while (Time.nowMs() < warmAtMs + MEASURE_MS) {
        if (Time.nowMs() < warmAtMs) {
          raw.clear();
          run.clear();
        }
        raw.add(
            microsEach(key -> {
              var grant =
                  (List<?>)
                      dedup.send(
                          key,
                          "CLAIM",
                          "30000",
                          "RETAIN",
                          "2592000000",
                          "FINGERPRINT",
                          Kit.NONE.toString(),
                          "ATTEMPT",
                          attempt,
                          "LABEL",
                          key,
                          "HOLD");
              dedup.send(
                  key,
                  "ACCEPT",
                  Wire.text(grant.get(1)),
                  "RESULT",
                  "\"paid\"",
                  "RETAIN",
                  "86400000");
            }));
        run.add(
            microsEach(key ->
                hapax.run(key, Fingerprint.of(Map.of("cents", 500)), Kit.DEFAULTS, op -> "paid")));
      }
    }
    System.out.printf(
        "%s: raw %.1f us, run %.1f us, ratio %.2f%n",
        name, median(raw), median(run), median(run) / median(raw));
  }

  private static double microsEach(Consumer<String> operation) {
    String prefix = Kit.newKey();
    long startNanos = System.nanoTime();
    for (int i = 0; i < ROUND; i++) {
      operation.accept(prefix + i);
    }
    return (System.nanoTime() - startNanos) / 1e3 / ROUND;
  }

  private static double median(List<Double> values) {
    return values.stream().sorted().toList().get(values.size() / 2);
  }
}

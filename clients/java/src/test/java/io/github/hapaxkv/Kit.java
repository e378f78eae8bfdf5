package io.github.hapaxkv;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import tools.jackson.databind.json.JsonMapper;

/** What the tests share. */
final class Kit {
  static final String HOST = "127.0.0.1";
  static final Path ROOT = Path.of("../..").toAbsolutePath().normalize();
  static final JsonMapper JSON = new JsonMapper();
  static final Codec<String> TEXT = Jackson3Codec.of(JSON, String.class);
  static final Fingerprint NONE = Fingerprint.none();
  static final Duration HOUR = Duration.ofHours(1);
  static final RunOptions<String> DEFAULTS = RunOptions.builder(TEXT).build();

  private Kit() {}

  static String newKey() {
    return UUID.randomUUID().toString();
  }

  static RunOptions.Builder<String> options(Mode mode) {
    return RunOptions.builder(TEXT).mode(mode);
  }

  /** Returns a client that does not take a slow machine for an outage. */
  static Hapax patient(Store store) {
    return Hapax.builder(store).storeTimeout(Duration.ofMinutes(2)).build();
  }

  @SuppressWarnings({"DoNotCallSuggester", "TypeParameterUnusedInFormals"}) // It is any Work.
  static <T> T mustNotRun(Operation operation) {
    throw new AssertionError(operation.id() + " has run again");
  }

  @SuppressWarnings("DoNotCallSuggester")
  static String timesOut(Operation operation) throws IOException {
    throw new IOException(operation.id() + " has timed out");
  }

  static void await(Callable<Boolean> condition) throws Exception {
    while (!condition.call()) {
      Thread.sleep(10);
    }
  }

  static <T> Future<T> inThread(Callable<T> task) {
    var future = new FutureTask<>(task);
    Background.newThread(future).start();
    return future;
  }

  static Object send(Store store, String name, Object... arguments) throws CommandException {
    return store.send(Command.of(name, arguments), Time.nowMs() + HOUR.toMillis());
  }

  static Map<String, Object> info(Store store, String key) throws CommandException {
    var call = new Call(store, 5000, HOUR.toMillis());
    return Wire.fields(call.send(Command.of("DEDUP", "hapax:" + key, "INFO", "WITHTOKENS")));
  }

  /** Returns when a renewal has moved the expiry of the record. */
  static void awaitRenewal(Store store, String key) throws Exception {
    var lastTtlMs = new AtomicLong(Long.MAX_VALUE);
    await(() -> {
      long ttlMs = Wire.number(info(store, key).get("ttl_ms"));
      return ttlMs > lastTtlMs.getAndSet(ttlMs);
    });
  }

  /** Runs a program in the root of the repository, and returns its output. */
  static String exec(Object... command) throws IOException, InterruptedException {
    Path errors = Files.createTempFile("hapax", ".log");
    try {
      Process process =
          new ProcessBuilder(Stream.of(command).map(Object::toString).toList())
              .directory(ROOT.toFile())
              .redirectError(errors.toFile())
              .start();
      String output = Wire.text(process.getInputStream().readAllBytes());
      assertEquals(0, process.waitFor(), Files.readString(errors));
      return output.strip();
    } finally {
      Files.delete(errors);
    }
  }
}

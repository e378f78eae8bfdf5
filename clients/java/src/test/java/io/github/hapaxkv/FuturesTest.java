package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.JSON;
import static io.github.hapaxkv.Kit.NONE;
import static io.github.hapaxkv.Kit.inThread;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.completedStage;
import static java.util.concurrent.CompletableFuture.failedFuture;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import reactor.core.publisher.Hooks;
import reactor.core.publisher.Mono;
import tools.jackson.core.type.TypeReference;

/** Work that is not over when it returns. */
@SuppressWarnings("FutureReturnValueIgnored") // The library waits for them.
class FuturesTest {
  private final RunOptions<Object> untyped =
      RunOptions.builder(Jackson3Codec.of(JSON, Object.class))
          .nothingDoneOn(IOException.class)
          .build();
  @AutoClose private final Warnings warnings = new Warnings();
  @AutoClose private final Hapax hapax = Hapax.create(new MemoryStore());

  @Test
  void theLeaseIsRenewedUntilTheFutureEndsEvenAfterAnInterrupt() throws Exception {
    Store store = Server.shared().admin;
    String key = Kit.newKey();
    var options = RunOptions.builder(untyped.codec).lease(Duration.ofMillis(300)).build();
    var future = new CompletableFuture<String>();
    var began = new CountDownLatch(1);
    try (Hapax client = Kit.patient(store)) {
      var call =
          inThread(() -> {
            Work<Object, RuntimeException> work =
                op -> {
                  began.countDown();
                  Thread.currentThread().interrupt();
                  return future;
                };
            return List.of(client.run(key, NONE, options, work).value(), Thread.interrupted());
          });
      began.await();
      Kit.awaitRenewal(store, key);
      assertFalse(call.isDone());
      future.complete("paid");
      assertEquals(List.of("paid", true), call.get());
      assertEquals("paid", client.run(key, NONE, options, Kit::mustNotRun).value());
    }
  }

  @Test
  void theFailureOfAFutureIsTheWorksException() {
    var declined = new IOException("declined");
    assertSame(
        declined,
        assertThrows(
                CompletionException.class,
                () -> hapax.run("k", NONE, untyped, op -> failedFuture(declined)))
            .getCause());
    assertThrows(
        ArithmeticException.class,
        () -> hapax.run("k", NONE, untyped, op -> completedStage(0).thenApply(zero -> 1 / zero)));
    assertThrows(
        OutcomeUnknownException.class, () -> hapax.run("k", NONE, untyped, Kit::mustNotRun));
  }

  @Test
  void aDeclaredFutureReplaysItsResultAndSharesRecordsWithV06() throws IOException {
    var type = new TypeReference<CompletableFuture<Duration>>() {};
    Codec<CompletableFuture<Duration>> codec = Jackson3Codec.of(JSON, type);
    var options = RunOptions.builder(codec).build();
    CompletableFuture<Duration> future = completedFuture(Kit.HOUR);
    assertEquals(Kit.HOUR, hapax.run("k", NONE, options, op -> future).value().getNow(null));
    assertEquals(Kit.HOUR, hapax.run("k", NONE, options, Kit::mustNotRun).value().getNow(null));

    // v0.6 called the mapper directly.
    assertNotNull(codec.decode(JSON.writerFor(type).writeValueAsBytes(future)));
    assertNotNull(JSON.readValue(codec.encode(future), type));
    var strict = new ObjectMapper();
    assertThrows(
        IOException.class,
        () -> strict.readValue(strict.writeValueAsBytes(future), CompletableFuture.class));
  }

  @Test
  void aResultThatJacksonCannotWriteFailsNoCall() {
    var codec = Jackson2Codec.of(new ObjectMapper(), Object.class);
    var options = RunOptions.builder(codec).build();
    assertNull(hapax.run("k", NONE, options, op -> completedFuture(new Object())).value());
    warnings.expectOne("loses all data");
  }

  private List<Codec<Object>> ourCodecs() {
    return List.of(untyped.codec, Jackson2Codec.of(new ObjectMapper(), Object.class), Codec.none());
  }

  @AfterEach
  void endDebugMode() {
    Hooks.resetOnOperatorDebug();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aLazyMonoIsNeverCalledAndLeavesTheOutcomeUnknown(boolean debugMode) {
    if (debugMode) {
      Hooks.onOperatorDebug();
    }
    var calls = new AtomicInteger();
    List<Mono<Integer>> lazy =
        List.of(
            Mono.fromCallable(calls::incrementAndGet),
            Mono.just(1).map(calls::addAndGet),
            Mono.error(new IOException("declined")));
    for (Codec<Object> codec : ourCodecs()) {
      for (Mono<Integer> mono : lazy) {
        String key = Kit.newKey();
        var options = RunOptions.builder(codec).nothingDoneOn(RuntimeException.class).build();
        assertThrows(IllegalStateException.class, () -> hapax.run(key, NONE, options, op -> mono));
        assertThrows(
            OutcomeUnknownException.class, () -> hapax.run(key, NONE, options, Kit::mustNotRun));
      }
    }
    assertEquals(0, calls.get());
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void monoJustAndMonoEmptyAreDone(boolean debugMode) {
    if (debugMode) {
      Hooks.onOperatorDebug();
    }
    for (Codec<Object> codec : ourCodecs()) {
      for (Mono<String> mono : List.of(Mono.just("paid"), Mono.<String>empty())) {
        String key = Kit.newKey();
        var options = RunOptions.builder(codec).mode(Mode.LEASE).build();
        Object value = codec instanceof NullCodec ? null : mono.block();
        assertEquals(new Result<>(value, false), hapax.run(key, NONE, options, op -> mono));
        assertEquals(new Result<>(value, true), hapax.run(key, NONE, options, Kit::mustNotRun));
      }
    }
  }

  @Test
  void aDeclaredMonoIsDoneThoughJacksonCannotReadIt() {
    var codec = Jackson3Codec.of(JSON, new TypeReference<Mono<String>>() {});
    var options = RunOptions.builder(codec).mode(Mode.LEASE).build();
    assertEquals("paid", hapax.run("k", NONE, options, op -> Mono.just("paid")).value().block());
    warnings.expectOne("NotReplayableException");
    assertThrows(
        NotReplayableException.class, () -> hapax.run("k", NONE, options, Kit::mustNotRun));
  }

  @Test
  void aCodecOfTheUserStillGetsItsMono() {
    var blocking =
        new Codec<Mono<String>>() {
          @Override
          public byte[] encode(Mono<String> value) throws IOException {
            return Codec.string().encode(value.block());
          }

          @Override
          public Mono<String> decode(byte[] json) throws IOException {
            return Mono.just(Codec.string().decode(json));
          }
        };
    var options = RunOptions.builder(blocking).build();
    assertEquals("paid", hapax.run("k", NONE, options, op -> Mono.just("paid")).value().block());
    assertTrue(hapax.run("k", NONE, options, Kit::mustNotRun).replayed());
  }
}

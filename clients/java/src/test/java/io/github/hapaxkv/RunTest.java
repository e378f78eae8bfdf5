package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.DEFAULTS;
import static io.github.hapaxkv.Kit.HOUR;
import static io.github.hapaxkv.Kit.NONE;
import static io.github.hapaxkv.Kit.inThread;
import static io.github.hapaxkv.Kit.info;
import static io.github.hapaxkv.Kit.newKey;
import static io.github.hapaxkv.Kit.options;
import static io.github.hapaxkv.Kit.patient;
import static io.github.hapaxkv.Kit.send;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.hapaxkv.Commands.Idem;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The promises that every store keeps. Two clients stand for two processes. */
@ParameterizedClass
@ValueSource(strings = {"MEMORY", "JEDIS", "OLDER_JEDIS", "LETTUCE"})
class RunTest {
  @AutoClose private final Clients clients = new Clients();
  // The key is longer than a label, which must be cut between characters.
  private final String key = newKey() + "€".repeat(200);
  private final Store store;
  private final Hapax hapax;
  private final Hapax other;

  RunTest(String kind) throws Exception {
    store =
        kind.equals("MEMORY")
            ? new MemoryStore()
            : clients.standalone(Clients.Library.valueOf(kind), Server.shared().port);
    hapax = clients.keep(patient(store));
    other = clients.keep(patient(store));
  }

  @ParameterizedTest
  @EnumSource
  void aRetryGetsTheValueAndAnotherRequestDoesNot(Mode mode) {
    RunOptions<String> options = options(mode).build();
    Result<String> first =
        hapax.run(
            key,
            NONE,
            options,
            op -> {
              op.checkOwnership();
              for (Hapax client : List.of(hapax, other)) {
                assertThrows(
                    InProgressException.class,
                    () -> client.run(key, NONE, options, Kit::mustNotRun));
                assertThrows(
                    KeyReusedException.class,
                    () -> client.run(key, Fingerprint.of(1), options, Kit::mustNotRun));
              }
              return op.id();
            });
    assertEquals(new Result<>(key, false), first);
    assertEquals(new Result<>(key, true), other.run(key, NONE, options, Kit::mustNotRun));
  }

  @ParameterizedTest
  @EnumSource
  void threadsThatWaitShareOneRun(Mode mode) throws Exception {
    RunOptions<String> options = options(mode).maxWait(HOUR).build();
    var runs = new AtomicInteger();
    var arrived = new CountDownLatch(16);
    List<Future<Result<String>>> calls =
        IntStream.range(0, 16)
            .mapToObj(i ->
                inThread(() -> {
                  arrived.countDown();
                  return (i % 2 == 0 ? hapax : other)
                      .run(
                          key,
                          NONE,
                          options,
                          op -> {
                            arrived.await();
                            return "run " + runs.incrementAndGet();
                          });
                }))
            .toList();
    for (var call : calls) {
      assertEquals("run 1", call.get().value());
    }
  }

  @ParameterizedTest
  @EnumSource
  void theModeDecidesAfterAnException(Mode mode) {
    RunOptions<String> options = options(mode).build();
    assertThrows(IOException.class, () -> hapax.run(key, NONE, options, Kit::timesOut));
    assertThrows(
        KeyReusedException.class,
        () -> hapax.run(key, Fingerprint.of(1), options, Kit::mustNotRun));
    Supplier<Result<String>> retry = () -> hapax.run(key, NONE, options, Operation::id);
    switch (mode) {
      case HOLD ->
          assertFalse(assertThrows(OutcomeUnknownException.class, retry::get).isRetryable());
      case LEASE -> assertFalse(retry.get().replayed());
      case STRICT -> assertThrows(NotReplayableException.class, retry::get);
    }
  }

  @Test
  void afterNothingWasDoneAnyRequestRuns() {
    RunOptions<String> options = options(Mode.HOLD).nothingDoneOn(IOException.class).build();
    assertThrows(IOException.class, () -> hapax.run(key, NONE, options, Kit::timesOut));
    var fence = new AtomicLong();
    hapax.run(
        key,
        Fingerprint.of(1),
        options,
        op -> {
          fence.set(op.fence());
          op.release();
          return "declined";
        });
    assertTrue(
        Long.parseLong(hapax.run(key, Fingerprint.of(2), options, op -> "" + op.fence()).value())
            > fence.get());
  }

  private Result<String> reconciled(Reconciler<String> reconciler) {
    return other.run(
        key,
        NONE,
        options(Mode.HOLD).reconciler(reconciler).reconcileAfter(Duration.ZERO).build(),
        op -> "again");
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void onlyAClearVerdictEndsAnUnknownOutcome(boolean happened) throws Exception {
    assertThrows(IOException.class, () -> hapax.run(key, NONE, DEFAULTS, Kit::timesOut));
    assertEquals(Duration.ofDays(30).toMillis(), info(store, key).get("retain_ms"));
    assertTrue(
        assertThrows(OutcomeUnknownException.class, () -> reconciled(attempt -> Verdict.unsure()))
            .isRetryable());
    assertInstanceOf(
        NullPointerException.class,
        assertThrows(OutcomeUnknownException.class, () -> reconciled(attempt -> null)).getCause());
    Result<String> result =
        reconciled(attempt -> {
          assertEquals(info(store, attempt.id()).get("fence"), attempt.fence());
          assertThrows(
              InProgressException.class, () -> reconciled(second -> Verdict.didNotHappen()));
          return happened ? Verdict.happened("found") : Verdict.didNotHappen();
        });
    assertEquals(new Result<>(happened ? "found" : "again", happened), result);
    assertEquals(Duration.ofDays(1).toMillis(), info(store, key).get("retain_ms"));
  }

  @Test
  void anOperatorsResultCounts() {
    assertThrows(
        OwnershipLostException.class,
        () ->
            hapax.run(
                key,
                NONE,
                DEFAULTS,
                op -> {
                  send(
                      store,
                      "DEDUP",
                      "hapax:" + key,
                      "ACCEPT",
                      info(store, key).get("token"),
                      "RESULT",
                      "\"operator\"");
                  return "mine";
                }));
    assertEquals("operator", hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun).value());
  }

  @Test
  void anInterruptLosesNoValue() {
    hapax.run(
        key,
        NONE,
        DEFAULTS,
        op -> {
          Thread.currentThread().interrupt();
          return "paid";
        });
    assertTrue(Thread.interrupted());
    assertEquals("paid", other.run(key, NONE, DEFAULTS, Kit::mustNotRun).value());
  }

  /** Returns a client whose thread is interrupted during each command. */
  private Hapax interrupted() {
    return clients.keep(
        patient(
            new Store() {
              @Override
              Object send(Command command, long deadlineMs) throws CommandException {
                Thread.currentThread().interrupt();
                return store.send(command, deadlineMs);
              }
            }));
  }

  @ParameterizedTest
  @EnumSource
  void anInterruptFreesAClaimAndEndsAWait(Mode mode) {
    RunOptions<String> options = options(mode).maxWait(HOUR).build();
    assertThrows(
        RunInterruptedException.class,
        () -> interrupted().run(key, NONE, options, Kit::mustNotRun));
    assertTrue(Thread.interrupted());
    hapax.run(
        key,
        NONE,
        options(mode).build(),
        op ->
            assertThrows(
                    RunInterruptedException.class,
                    () -> interrupted().run(key, NONE, options, Kit::mustNotRun))
                .key());
    assertTrue(Thread.interrupted());
  }

  @Test
  void aRecordOfAnotherKindIsNamed() {
    assertTrue(hapax.commands().once("hapax:" + key, HOUR));
    assertFalse(hapax.commands().once("hapax:" + key, HOUR));
    assertEquals(
        "BADRECORD",
        assertThrows(ServerException.class, () -> hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun))
            .code());
  }

  @Test
  void limitSpendsUnits() {
    Commands commands = hapax.commands();
    Duration window = HOUR.multipliedBy(10);
    assertEquals(
        new Commands.Limit(true, 9, Optional.of(Duration.ZERO), HOUR),
        commands.limit(key, 10, window));
    assertTrue(commands.limit(key, 10, window, 9).allowed());
    Commands.Limit denied = commands.limit(key, 10, window);
    assertFalse(denied.allowed());
    assertEquals(denied.reset().minusHours(9), denied.retryAfter().orElseThrow());
    assertEquals(Optional.empty(), commands.limit(key, 10, window, 11).retryAfter());
    assertThrows(ServerException.class, () -> commands.limit(key, 0, window));
  }

  @Test
  void idemHasOneOwner() throws Exception {
    Commands commands = hapax.commands();
    byte[] result = {0, -1};
    assertEquals(new Idem.Missing(), commands.idemAwait(key, "f", HOUR));
    String owner =
        assertInstanceOf(Idem.Acquired.class, commands.idemBegin(key, "f", HOUR)).owner();
    Future<Idem> waiter = inThread(() -> commands.idemAwait(key, "f", HOUR));
    assertEquals(new Idem.Pending(), commands.idemBegin(key, "f", HOUR));
    assertEquals(new Idem.Pending(), commands.idemAwait(key, "f", Duration.ofMillis(20)));
    assertEquals(new Idem.Conflict(), commands.idemBegin(key, "g", HOUR));
    assertFalse(commands.idemComplete(key, "f", "another", result));
    assertTrue(commands.idemComplete(key, "f", owner, result));
    assertArrayEquals(result, assertInstanceOf(Idem.Completed.class, waiter.get()).result());
  }
}

package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.HOUR;
import static io.github.hapaxkv.Kit.NONE;
import static io.github.hapaxkv.Kit.patient;
import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Retries that find an ended lease on a real server. Each comes from a new client. */
class GraceTest {
  @AutoClose private final Clients clients = new Clients();
  private final String key = Kit.newKey();
  private final Store server;

  GraceTest() throws Exception {
    server = Server.shared().admin;
  }

  private static RunOptions<String> options(Mode mode, Duration lease) {
    var builder = Kit.options(mode).lease(lease).reconcileAfter(Duration.ZERO);
    return (mode == Mode.HOLD ? builder.reconciler(attempt -> Verdict.didNotHappen()) : builder)
        .build();
  }

  /** Leaves a claim whose owner has been silent for its whole lease, and returns its token. */
  private String lapse(Mode mode) throws Exception {
    var records = new Records("hapax:" + key, key, NONE, options(mode, Duration.ofMillis(30)));
    String token = records.claim(new Call(server, 600_000, 600_000), Wire.newToken(), false).token;
    Kit.await(() -> Wire.number(Kit.info(server, key).get("lease_ms")) == 0);
    return token;
  }

  private interface Reaction {
    void run() throws CommandException;
  }

  private Hapax afterLapsed(Reaction reaction) {
    return clients.keep(
        patient(
            new Store() {
              @Override
              Object send(Command command, long deadlineMs) throws CommandException {
                Object reply = server.send(command, deadlineMs);
                if (reply instanceof List<?> words && Wire.text(words.get(0)).equals("lapsed")) {
                  reaction.run();
                }
                return reply;
              }
            }));
  }

  @ParameterizedTest
  @EnumSource(names = {"HOLD", "LEASE"})
  void anOwnerThatComesBackAfterTheRetryKeepsItsOperation(Mode mode) throws Exception {
    String token = lapse(mode);
    Hapax retry =
        afterLapsed(
            () -> Kit.send(server, "DEDUP", "hapax:" + key, "RENEW", token, HOUR.toMillis()));
    assertThrows(
        InProgressException.class,
        () -> retry.run(key, NONE, options(mode, HOUR), Kit::mustNotRun));
  }

  @ParameterizedTest
  @EnumSource(names = {"HOLD", "LEASE"})
  void afterACrashOneRetryWithoutAWaitIsEnough(Mode mode) throws Exception {
    lapse(mode);
    var lapsed = new CountDownLatch(1);
    Hapax retry = afterLapsed(lapsed::countDown);
    assertFalse(
        retry.run(key, NONE, options(mode, Duration.ofMillis(300)), Operation::id).replayed());
    assertEquals(0, lapsed.getCount());
  }

  @Test
  void withoutAGracePeriodARetryTakesOverAtOnce() throws Exception {
    lapse(Mode.LEASE);
    Hapax retry = afterLapsed(() -> fail("The retry was told to wait"));
    var options = Kit.options(Mode.LEASE).grace(Duration.ZERO).build();
    assertFalse(retry.run(key, NONE, options, Operation::id).replayed());
  }

  @ParameterizedTest
  @CsvSource({
    "PT30S, PT2S, HOLD GRACE 2000",
    "PT1S, PT2S, HOLD GRACE 1000",
    "PT30S, PT10S, HOLD GRACE 10000",
    "PT30S, PT0.000001S, HOLD GRACE 1",
    "PT30S, PT0S, HOLD"
  })
  void theOptionOnlyShortensTheGracePeriod(Duration lease, Duration grace, String endOfClaim) {
    List<String> commands = new ArrayList<>();
    var spy =
        new Store() {
          @Override
          Object send(Command command, long deadlineMs) throws CommandException {
            commands.add(command.arguments().stream().map(Wire::text).collect(joining(" ")));
            return server.send(command, deadlineMs);
          }
        };
    var options = Kit.options(Mode.HOLD).lease(lease).grace(grace).build();
    var records = new Records(key, key, NONE, options);
    var call = new Call(spy, 600_000, 600_000);
    assertEquals(
        Reply.Kind.GRANTED,
        Records.replyOf(call, () -> records.claim(call, Wire.newToken(), false)).kind);
    assertTrue(commands.get(0).endsWith(endOfClaim), commands.get(0));
  }

  @ParameterizedTest
  @ValueSource(strings = {"PT-0.000001S", "PT10.001S"})
  void aGracePeriodOutOfRangeIsRefused(Duration grace) {
    var builder = Kit.options(Mode.HOLD).grace(grace);
    assertEquals(
        "grace is " + grace + ", but must be from 0 to 10 seconds",
        assertThrows(IllegalArgumentException.class, builder::build).getMessage());
  }

  @Test
  void closeEndsTheWait() throws Exception {
    lapse(Mode.LEASE);
    var lapsed = new CountDownLatch(1);
    Hapax retry = afterLapsed(lapsed::countDown);
    var options = Kit.options(Mode.LEASE).maxWait(HOUR).build();
    var call = Kit.inThread(() -> retry.run(key, NONE, options, Kit::mustNotRun));
    lapsed.await();
    retry.close();
    assertInstanceOf(
        InProgressException.class, assertThrows(ExecutionException.class, call::get).getCause());
  }

  @Test
  void nothingRunsWithAServerThatIsTooOld() {
    var memory = new MemoryStore();
    var older =
        new Store() {
          @Override
          Object send(Command command, long deadlineMs) throws CommandException {
            List<String> words = command.arguments().stream().map(Wire::text).toList();
            if (words.contains("GRACE")) {
              throw CommandException.errorReply("ERR syntax error");
            }
            return memory.send(command, deadlineMs);
          }
        };
    try (Hapax hapax = patient(older)) {
      var error =
          assertThrows(
              ServerException.class, () -> hapax.run(key, NONE, Kit.DEFAULTS, Kit::mustNotRun));
      assertTrue(
          error.getMessage().contains("too old for this library: upgrade it"), error.getMessage());
    }
  }
}

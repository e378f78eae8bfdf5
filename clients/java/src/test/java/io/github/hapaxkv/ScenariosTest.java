package io.github.hapaxkv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.hapaxkv.Machine.Step;
import io.github.hapaxkv.Reply.Kind;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;
import tools.jackson.databind.JsonNode;

/** The scenarios that all languages share: conformance/testdata/scenarios/README.md. */
class ScenariosTest {
  @TestFactory
  Stream<DynamicTest> theMachineMakesEachCallOnTime() throws IOException {
    return scenarios(name -> true)
        .map(one -> DynamicTest.dynamicTest(one.get("name").asString(), () -> playMachine(one)));
  }

  @TestFactory
  Stream<DynamicTest> theMemoryStoreGivesEachReply() throws IOException {
    return scenarios(name -> !name.equals("grace.json")) // A store in memory ignores GRACE.
        .map(one ->
            DynamicTest.dynamicTest(
                one.get("name").asString(),
                () -> new StorePlayer(optionsOf(one.get("terms"))).play(one.get("steps"))));
  }

  private static Stream<JsonNode> scenarios(Predicate<String> fileName) throws IOException {
    try (Stream<Path> files = Files.list(Kit.ROOT.resolve("conformance/testdata/scenarios"))) {
      List<JsonNode> all =
          files
              .filter(file -> file.toString().endsWith(".json"))
              .filter(file -> fileName.test(file.getFileName().toString()))
              .flatMap(file -> Kit.JSON.readTree(file).valueStream())
              .toList();
      assertTrue(all.size() >= 30);
      return all.stream();
    }
  }

  private static <E extends Enum<E>> E constant(Class<E> type, JsonNode name) {
    return Enum.valueOf(type, name.asString().replace('-', '_').toUpperCase(Locale.ROOT));
  }

  private static RunOptions<String> optionsOf(JsonNode terms) {
    long retentionMs = terms.path("retention_ms").asLong(86_400_000);
    var builder =
        Kit.options(constant(Mode.class, terms.get("mode")))
            .lease(Duration.ofMillis(terms.path("lease_ms").asLong(30_000)))
            .retention(Duration.ofMillis(retentionMs))
            .unknownRetention(
                Duration.ofMillis(terms.path("unknown_retention_ms").asLong(retentionMs)))
            .maxWait(Duration.ofMillis(terms.path("wait_ms").asLong(0)))
            .reconcileAfter(Duration.ofMillis(terms.path("reconcile_after_ms").asLong(60_000)));
    if (terms.path("reconciles").asBoolean(false)) {
      builder.reconciler(attempt -> Verdict.unsure());
    }
    return builder.build();
  }

  private static void playMachine(JsonNode scenario) {
    RunOptions<String> options = optionsOf(scenario.get("terms"));
    long timeoutMs = scenario.at("/terms/timeout_ms").asLong(5000);
    Machine machine = null;
    boolean answered = false;
    for (JsonNode step : scenario.get("steps")) {
      String where = step.toString();
      long at = step.path("at").asLong(0);
      if (step.has("begin")) {
        machine = new Machine(options, timeoutMs, at, at + options.waitMs);
        answered = false;
      } else if (step.has("end")) {
        machine.end(at, constant(Machine.Ending.class, step.get("end")));
        answered = false;
      } else if (step.has("call")) {
        call(machine, step, at, answered);
      } else if (step.has("outcome")) {
        assertEquals(
            constant(Machine.Outcome.class, step.get("outcome")), machine.outcome(), where);
        answered = true;
      } else if (step.has("guards")) {
        assertEquals(step.get("guards").asBoolean(), machine.guards(), where);
      } else if (step.has("backlog")) {
        assertEquals(step.get("backlog").asBoolean(), machine.inBacklog(), where);
      } else if (step.has("safe_until")) {
        assertEquals(step.get("safe_until").asLong(), machine.safeUntil(), where);
      } else if (step.has("idle")) {
        assertEquals(Machine.NEVER, machine.dueAt(), where);
      } else {
        assertTrue(step.has("meanwhile") || step.has("state"), where);
      }
    }
  }

  private static void call(Machine machine, JsonNode step, long at, boolean answered) {
    String where = step.toString();
    Step name = constant(Step.class, step.get("call"));
    var reply = new Reply(constant(Kind.class, step.get("reply")));
    reply.mine = step.path("mine").asBoolean(false);
    reply.unknownForMs = step.path("unknown_for_ms").asLong(0);
    assertEquals(at, machine.dueAt(), where);
    long until = step.path("until").asLong(at);
    long now;
    do {
      now = machine.dueAt();
      assertTrue(now <= until && (answered || machine.outcome() == null), where);
      Machine.Due due = machine.send(now);
      int attempt =
          name == Step.CLAIM || name == Step.LOOK ? step.path("attempt").asInt(0) : due.attempt();
      assertEquals(
          new Machine.Due(
              name,
              step.path("limit_ms").asLong(due.limitMs()),
              attempt,
              step.path("resent").asBoolean(false)),
          due,
          where);
      machine.receive(now + step.path("took_ms").asLong(0), reply);
    } while (now != until);
  }

  private static final class StorePlayer {
    private final RunOptions<String> options;
    private final Records records;
    private final Map<Integer, String> attemptIds = new HashMap<>();
    private MemoryStore store = new MemoryStore();
    private long nowMs;
    private Reply seen;
    private Reply rival;
    private Reply finding;
    private JsonNode late;

    StorePlayer(RunOptions<String> options) {
      this.options = options;
      records = new Records("key", "label", Kit.NONE, options);
    }

    void play(JsonNode steps) throws CommandException {
      for (JsonNode step : steps) {
        goTo(step.path("at").asLong(0));
        if (step.has("begin")) {
          attemptIds.clear();
        } else if (step.has("meanwhile")) {
          meanwhile(step.get("meanwhile").asString());
        } else if (step.has("state")) {
          assertEquals(
              constant(Kind.class, step.get("state")),
              records.look(call(), "nobody").kind,
              step.toString());
        } else if (step.has("late")) {
          late = step;
        } else if (step.has("arrives")) {
          send(step);
        } else if (step.has("call")) {
          check(step);
        }
        if (step.has("until")) {
          goTo(step.get("until").asLong());
          check(step);
        }
      }
    }

    private void goTo(long atMs) {
      if (atMs > nowMs) {
        store.advance(Duration.ofMillis(atMs - nowMs));
        nowMs = atMs;
      }
    }

    private Call call() {
      return new Call(store, 1000, 1000);
    }

    private void check(JsonNode step) {
      var expected = new Reply(constant(Kind.class, step.get("reply")));
      if (expected.failed()) {
        return;
      }
      Reply reply = send(step);
      assertEquals(expected.kind, reply.kind, step.toString());
      if (reply.kind == Kind.RUNNING || reply.kind == Kind.UNKNOWN) {
        assertEquals(step.path("mine").asBoolean(false), reply.mine, step.toString());
      }
      if (reply.token != null) {
        seen = reply;
      }
    }

    private Reply send(JsonNode step) {
      String id = attemptIds.computeIfAbsent(step.path("attempt").asInt(0), _ -> Wire.newToken());
      Call call = call();
      return Records.replyOf(
          call,
          () ->
              switch (constant(Step.class, step.get("call"))) {
                case CLAIM -> records.claim(call, id, step.path("resent").asBoolean(false));
                case LOOK -> records.look(call, id);
                case RENEW -> records.renew(call, seen.token, options.leaseMs);
                case COMPLETE -> records.complete(call, seen.token, Wire.bytes("result"));
                case RELEASE -> records.release(call, seen.token, false);
                case RESOLVE -> records.resolve(call, seen, finding);
                case FAIL -> {
                  Reply reply = records.renew(call, seen.token, 1);
                  goTo(nowMs + 1);
                  yield reply;
                }
                case ASK -> {
                  finding = new Reply(constant(Kind.class, step.get("reply")));
                  finding.result = Wire.bytes("reconciled");
                  yield finding;
                }
              });
    }

    private void meanwhile(String event) throws CommandException {
      switch (event) {
        case "rival-claims" -> rival = records.claim(call(), Wire.newToken(), false);
        case "other-request-claims" ->
            rival =
                new Records("key", "label", Fingerprint.of(2), options)
                    .claim(call(), Wire.newToken(), false);
        case "rival-renews" -> records.renew(call(), rival.token, options.leaseMs);
        case "rival-completes" -> records.complete(call(), rival.token, Wire.bytes(event));
        case "rival-releases" -> records.release(call(), rival.token, false);
        case "operator-completes" ->
            records.complete(call(), records.look(call(), "nobody").token, Wire.bytes(event));
        case "operator-releases" ->
            records.release(call(), records.look(call(), "nobody").token, false);
        case "late-call-arrives" -> send(late);
        case "record-lost" -> store = new MemoryStore();
        default -> throw new AssertionError(event);
      }
    }
  }
}

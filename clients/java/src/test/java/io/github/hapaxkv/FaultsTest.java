package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.DEFAULTS;
import static io.github.hapaxkv.Kit.HOST;
import static io.github.hapaxkv.Kit.HOUR;
import static io.github.hapaxkv.Kit.NONE;
import static io.github.hapaxkv.Kit.await;
import static io.github.hapaxkv.Kit.awaitRenewal;
import static io.github.hapaxkv.Kit.newKey;
import static io.github.hapaxkv.Kit.options;
import static io.github.hapaxkv.Kit.patient;
import static io.github.hapaxkv.Kit.send;
import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.hapaxkv.Clients.Library;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.logging.Logger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import redis.clients.jedis.ConnectionPool;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;

class FaultsTest {
  @AutoClose private final Clients clients = new Clients();
  private final String key = newKey();

  @Test
  void anAttemptSaysWhyItsOutcomeIsUnknown() throws Exception {
    Hapax hapax = clients.keep(patient(Server.shared().admin));
    var error =
        assertThrows(IOException.class, () -> hapax.run(key, NONE, DEFAULTS, Kit::timesOut));
    assertTrue(hapax.drain(HOUR));
    byte[] noteKey = ("hapax:" + key + "\377failure").getBytes(ISO_8859_1);
    assertTrue(
        Server.shared().says("\"detail\":\"" + error.getClass().getName() + "\"", "GET", noteKey));
  }

  @ParameterizedTest
  @EnumSource
  void aLostReplyRunsNothingTwice(Library library) throws Exception {
    Proxy proxy = clients.keep(new Proxy(Server.shared().port));
    Hapax hapax = clients.keep(patient(clients.standalone(library, proxy.port())));
    for (Mode mode : Mode.values()) {
      proxy.loseRepliesTo("CLAIM", "ACCEPT", "BEGIN", "COMPLETE");
      assertEquals(
          new Result<>("paid", false),
          hapax.run(key + mode, NONE, options(mode).build(), op -> "paid"));
      assertEquals(
          "paid", hapax.run(key + mode, NONE, options(mode).build(), Kit::mustNotRun).value());
    }
    proxy.loseRepliesTo("ABANDON", "BEGIN", "ONCE", "LIMIT");
    assertThrows(
        IOException.class, () -> hapax.run(key, NONE, options(Mode.LEASE).build(), Kit::timesOut));
    assertFalse(hapax.run(key, NONE, DEFAULTS, Operation::id).replayed());
    Commands commands = hapax.commands();
    assertInstanceOf(Commands.Idem.Acquired.class, commands.idemBegin(newKey(), "f", HOUR));
    assertThrows(StoreUnavailableException.class, () -> commands.once(newKey(), HOUR));
    assertThrows(StoreUnavailableException.class, () -> commands.limit(key, 3, HOUR));
    assertEquals(2, commands.limit(key, 3, HOUR, 0).remaining());
  }

  @ParameterizedTest
  @EnumSource
  void aLateGrantRunsNothingTwice(Library library) throws Exception {
    Proxy proxy = clients.keep(new Proxy(Server.shared().port));
    Hapax late = clients.keep(patient(clients.standalone(library, proxy.port())));
    Hapax other = clients.keep(patient(Server.shared().admin));
    var takesOver = options(Mode.LEASE).grace(Duration.ZERO).maxWait(HOUR).build();
    proxy.editReplies(reply -> {
      if (reply.contains("claimed")) {
        other.run(key, NONE, takesOver, op -> "retry");
      }
      return reply;
    });
    var brief = options(Mode.LEASE).lease(Duration.ofMillis(300)).maxWait(HOUR).build();
    assertEquals(new Result<>("retry", true), late.run(key, NONE, brief, Kit::mustNotRun));
  }

  @ParameterizedTest
  @EnumSource
  void aLongWriteToAServerThatHangsEnds(Library library) throws Exception {
    Server server = clients.keep(Server.standalone());
    Store store = clients.standalone(library, server.port);
    clients.keep(patient(store)).commands().once(key, HOUR);
    server.signal("STOP");
    assertThrows(
        CommandException.class,
        () -> store.send(Command.of("SET", key, new byte[32 << 20]), Time.nowMs() + 100));
  }

  @ParameterizedTest
  @EnumSource
  void theServersRefusalsAreToldApart(Library library) throws Exception {
    Server server = clients.keep(Server.standalone("--proto-max-bulk-len", "1mb"));
    Hapax hapax = clients.keep(patient(clients.standalone(library, server.port)));
    // Lettuce loses a refusal that comes while it still writes, so there only the record is too
    // long.
    int length = library == Library.LETTUCE ? (1 << 20) - 2 : 4_000_000;
    hapax.run(key, NONE, DEFAULTS, op -> "x".repeat(length));
    assertThrows(
        NotReplayableException.class, () -> hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun));
    send(server.admin, "CONFIG", "SET", "maxmemory", 1);
    assertThrows(
        StoreUnavailableException.class, () -> hapax.run("k", NONE, DEFAULTS, Kit::mustNotRun));
    send(server.admin, "ACL", "SETUSER", "default", "-dedup");
    assertEquals(
        "NOPERM",
        assertThrows(ServerException.class, () -> hapax.run("k", NONE, DEFAULTS, Kit::mustNotRun))
            .code());
  }

  @Test
  void aLostRecordStopsTheWorkAndStillGetsItsValue() throws Exception {
    Store store = Server.shared().admin;
    Hapax hapax = clients.keep(patient(store));
    hapax.run(
        key,
        NONE,
        options(Mode.HOLD).lease(Duration.ofMillis(900)).build(),
        op -> {
          awaitRenewal(store, key);
          op.checkOwnership();
          send(store, "DELEX", "hapax:" + key);
          assertThrows(
              InProgressException.class, () -> hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun));
          assertThrows(
              OwnershipLostException.class,
              () ->
                  await(() -> {
                    op.checkOwnership();
                    return false;
                  }));
          return "paid";
        });
    assertEquals("paid", hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun).value());
  }

  @Test
  void theBacklogKeepsValuesAndRefusesNewWorkWhenItIsFull() {
    var memory = new MemoryStore();
    var accepts = new AtomicBoolean();
    Store store =
        new Store() {
          @Override
          Object send(Command command, long deadlineMs) throws CommandException {
            if (!accepts.get() && Wire.text(command.arguments().get(1)).equals("ACCEPT")) {
              throw CommandException.errorReply("MISCONF The disk is full");
            }
            return memory.send(command, deadlineMs);
          }
        };
    Hapax hapax = clients.keep(Hapax.builder(store).storeTimeout(Duration.ofMillis(1)).build());
    String large = "x".repeat((4 << 20) - 2);
    IntStream.range(0, 16)
        .forEach(i ->
            assertThrows(
                NotRecordedException.class, () -> hapax.run(key + i, NONE, DEFAULTS, op -> large)));
    assertThrows(
        StoreUnavailableException.class, () -> hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun));
    assertFalse(hapax.drain(Duration.ZERO));
    accepts.set(true);
    assertTrue(hapax.drain(HOUR));
    assertEquals(large, hapax.run(key + 0, NONE, DEFAULTS, Kit::mustNotRun).value());
  }

  @Test
  void noWorkBeginsDuringAnOutageOrAfterClose() {
    var store = new MemoryStore();
    Hapax hapax = Hapax.create(store);
    store.setAvailable(false);
    assertThrows(
        StoreUnavailableException.class, () -> hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun));
    store.setAvailable(true);
    hapax.close();
    assertThrows(
        StoreUnavailableException.class, () -> hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun));
  }

  @Test
  void closeLetsRunningWorkEndAndBeginsNoOther() throws Exception {
    Hapax hapax = patient(new MemoryStore());
    var closer = new Thread(hapax::close);
    hapax.run(
        key,
        NONE,
        DEFAULTS,
        op -> {
          closer.start();
          await(() -> closer.getState() == Thread.State.TIMED_WAITING);
          return assertThrows(
                  StoreUnavailableException.class,
                  () -> hapax.run("k", NONE, DEFAULTS, Kit::mustNotRun))
              .key();
        });
    closer.join();
  }

  @Test
  void closeNamesTheKeyOfAnUnstoredValue() {
    var store = new MemoryStore();
    Hapax hapax = Hapax.builder(store).storeTimeout(Duration.ofMillis(200)).build();
    Work<String, RuntimeException> payDuringOutage =
        op -> {
          store.setAvailable(false);
          return "paid";
        };
    assertThrows(NotRecordedException.class, () -> hapax.run(key, NONE, DEFAULTS, payDuringOutage));
    // A retry in the background may log too, so Warnings would be too strict.
    var lines = new CopyOnWriteArrayList<String>();
    Logger logger = Logger.getLogger(Hapax.class.getPackageName());
    logger.setFilter(line -> lines.add(line.getMessage()));
    hapax.close();
    logger.setFilter(null);
    assertTrue(lines.stream().anyMatch(line -> line.endsWith("Their keys: [" + key + "]")));
  }

  /** Runs one operation in each mode, until it is killed or its parent ends. */
  static final class Victim {
    private Victim() {}

    public static void main(String[] args) throws IOException {
      var address = new HostAndPort(HOST, Integer.parseInt(args[0]));
      var config = DefaultJedisClientConfig.builder().build();
      Store store = JedisStore.ofConnections(new ConnectionPool(address, config));
      run(
          Hapax.builder(store).storeTimeout(Duration.ofMinutes(2)).build(),
          args[1],
          List.of(Mode.values()));
    }

    private static byte[] run(Hapax hapax, String key, List<Mode> modes) throws IOException {
      if (modes.isEmpty()) {
        System.out.println("working");
        return System.in.readAllBytes();
      }
      var options =
          RunOptions.builder(Codec.bytes()).mode(modes.get(0)).lease(Duration.ofSeconds(1)).build();
      return hapax
          .run(
              key + modes.get(0),
              Fingerprint.none(),
              options,
              op -> run(hapax, key, modes.subList(1, modes.size())))
          .value();
    }
  }

  /** Closes Hapax at SIGTERM while an operation runs, after java.util.logging has shut down. */
  static final class Terminated {
    private Terminated() {}

    public static void main(String[] args) throws Exception {
      Hapax hapax = Hapax.builder(new MemoryStore()).storeTimeout(Duration.ofMillis(1)).build();
      Logger root = Logger.getLogger("");
      assertEquals(1, root.getHandlers().length);
      Runtime.getRuntime()
          .addShutdownHook(
              new Thread(() -> {
                while (root.getHandlers().length > 0) {
                  Time.sleepUntil(Time.nowMs() + 5);
                }
                hapax.close();
              }));
      Victim.run(hapax, "k", List.of(Mode.HOLD));
    }
  }

  /** This also shows that an application needs neither Lettuce, Jackson nor Spring. */
  private static ProcessBuilder jvm(Class<?> main, String... arguments) {
    String classPath =
        System.getProperty("java.class.path")
            .replaceAll("[^:]*/(lettuce|jackson|spring)-[^:/]*\\.jar:?", "");
    String java = System.getProperty("java.home") + "/bin/java";
    var command =
        new ProcessBuilder(java, "-XX:TieredStopAtLevel=1", "-cp", classPath, main.getName());
    Collections.addAll(command.command(), arguments);
    return command;
  }

  @Test
  void theWarningAboutCutOffOperationsIsPrintedAtSigterm() throws Exception {
    Process process = jvm(Terminated.class).start();
    try {
      assertEquals("working", process.inputReader(UTF_8).readLine());
    } finally {
      process.toHandle().destroy();
    }
    String errors = Wire.text(process.getErrorStream().readAllBytes());
    process.waitFor();
    assertTrue(errors.contains("They count as crashed"), errors);
  }

  @Test
  void theModeDecidesAfterAKilledJvm() throws Exception {
    Server server = Server.shared();
    Process victim =
        jvm(Victim.class, "" + server.port, key)
            .redirectError(ProcessBuilder.Redirect.INHERIT)
            .start();
    try {
      assertEquals("working", victim.inputReader(UTF_8).readLine());
    } finally {
      // Process.destroyForcibly would also close the input, and so let the work end.
      victim.toHandle().destroyForcibly();
      victim.waitFor();
    }
    Hapax hapax = clients.keep(patient(server.admin));
    assertFalse(
        hapax
            .run(
                key + Mode.LEASE,
                NONE,
                options(Mode.LEASE).lease(Duration.ofSeconds(1)).maxWait(HOUR).build(),
                Operation::id)
            .replayed());
    assertThrows(
        InProgressException.class,
        () -> hapax.run(key + Mode.STRICT, NONE, options(Mode.STRICT).build(), Kit::mustNotRun));
    var hold =
        options(Mode.HOLD).lease(Duration.ofSeconds(1)).maxWait(HOUR).reconcileAfter(Duration.ZERO);
    assertThrows(
        OutcomeUnknownException.class,
        () -> hapax.run(key + Mode.HOLD, NONE, hold.build(), Kit::mustNotRun));
    hold.reconciler(attempt -> Verdict.happened("found"));
    assertEquals("found", hapax.run(key + Mode.HOLD, NONE, hold.build(), Kit::mustNotRun).value());
    assertTrue(
        server.says(
            "\"said\":\"done\"",
            "GET",
            ("hapax:" + key + "HOLD\377reconciler").getBytes(ISO_8859_1)));
  }
}

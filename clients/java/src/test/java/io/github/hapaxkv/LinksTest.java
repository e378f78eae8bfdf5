package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.DEFAULTS;
import static io.github.hapaxkv.Kit.HOST;
import static io.github.hapaxkv.Kit.NONE;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.hapaxkv.Clients.Library;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Slow links, and the reason why a connection fails. */
class LinksTest {
  @AutoClose private final Clients clients = new Clients();
  private final String key = Kit.newKey();
  private final String value = "x".repeat(3_000_000);

  /**
   * The link needs 1 s for the value. A try of a short command ends after 0.2 s, and a call after
   * 0.5 s.
   */
  @ParameterizedTest
  @EnumSource(names = {"JEDIS", "LETTUCE"})
  void aLongValueCrossesASlowLinkBothWays(Library library) throws Exception {
    Proxy proxy = clients.keep(new Proxy(Server.shared().port));
    proxy.limitTo(3000);
    Store store = clients.standalone(library, proxy.port());
    Kit.send(store, "PING");
    Hapax hapax = clients.keep(Hapax.builder(store).storeTimeout(Duration.ofMillis(500)).build());
    Kit.await(() -> {
      try {
        Result<String> result = hapax.run(key, NONE, DEFAULTS, op -> value);
        assertEquals(value, result.value());
        return result.replayed();
      } catch (NotRecordedException | InProgressException | StoreUnavailableException e) {
        return false;
      }
    });
  }

  @Test
  void aTryWithALongValueGetsTheWholeTimeout() {
    var memory = new MemoryStore();
    List<Long> triesMs = new CopyOnWriteArrayList<>();
    var store =
        new Store() {
          @Override
          Object send(Command command, long deadlineMs) throws CommandException {
            triesMs.add(deadlineMs);
            return memory.send(command, deadlineMs);
          }
        };
    long startMs = Time.nowMs();
    clients.keep(Hapax.create(store)).run(key, NONE, DEFAULTS, op -> value);
    assertTrue(triesMs.get(1) >= startMs + 4999);
  }

  @Test
  void aTimeoutOfLettuceDoesNotHideAnUntrustedCertificate(@TempDir Path directory)
      throws Exception {
    Path certificate = directory.resolve("certificate.pem");
    Path privateKey = directory.resolve("key.pem");
    Kit.exec(
        "sh",
        "-c",
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -out"
            + " \"$0\" -keyout \"$1\"",
        certificate,
        privateKey);
    int port = Server.freePort();
    Server server =
        clients.keep(
            Server.standalone(
                "--tls-port",
                "" + port,
                "--tls-cert-file",
                "" + certificate,
                "--tls-key-file",
                "" + privateKey,
                "--tls-auth-clients",
                "no"));
    Store store =
        LettuceStore.of(
            clients.keep(RedisClient.create()), RedisURI.create("rediss://" + HOST + ":" + port));
    assertThrows(CommandException.class, () -> Kit.send(store, "PING"));
    server.signal("STOP"); // From now on, each try ends with a timeout.
    Hapax hapax = clients.keep(Hapax.builder(store).storeTimeout(Duration.ofMillis(50)).build());
    String message =
        assertThrows(
                StoreUnavailableException.class,
                () -> hapax.run(key, NONE, DEFAULTS, Kit::mustNotRun))
            .getMessage();
    assertTrue(message.contains("certification path"), message);
    assertFalse(message.contains("TimeoutException"), message);
  }
}

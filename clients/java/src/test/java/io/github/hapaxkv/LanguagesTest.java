package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.JSON;
import static io.github.hapaxkv.Kit.ROOT;
import static io.github.hapaxkv.Kit.exec;
import static io.github.hapaxkv.Kit.options;
import static io.github.hapaxkv.Kit.patient;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Java replays the operations of each other language, and they replay those of Java. */
class LanguagesTest {
  private static final Path PEERS = Path.of("src/test/testdata").toAbsolutePath();
  private static final long ID = 1234567890123456789L;

  @Test
  void go() throws Exception {
    share("go", "go", "run", PEERS.resolve("peer.go"));
  }

  @Test
  void python() throws Exception {
    share(
        "python",
        "env",
        "PYTHONPATH=clients/python/src",
        exec(ROOT.resolve("clients/python/check.sh"), "which"),
        PEERS.resolve("peer.py"));
  }

  @Test
  void node(@TempDir Path copy) throws Exception {
    // Node's own tests may be building its library now, so this one builds a copy.
    exec(
        "sh",
        "-ec",
        """
        cd clients/js
        cp -r src build.mjs tsconfig.json package*.json "$1" "$0"
        ln -s "$PWD/node_modules" "$0"
        cd "$0"
        node build.mjs --no-types
        """,
        copy,
        PEERS.resolve("peer.mjs"));
    try {
      share("node", "node", copy.resolve("peer.mjs"));
    } finally {
      Files.delete(copy.resolve("node_modules"));
    }
  }

  private static void share(String language, Object... program) throws Exception {
    // In a fingerprint, Python has its own form for an integer beyond 2^53.
    Object id = language.equals("python") ? Long.toString(ID) : ID;
    var fingerprint =
        Fingerprint.of(Map.of("to", "Zoë", "amount", new BigDecimal("1.50"), "id", id));
    List<Object> command = new ArrayList<>(List.of(program));
    command.add(Server.shared().port);
    try (Hapax hapax = patient(Server.shared().admin)) {
      for (Mode mode : Mode.values()) {
        run(hapax, fingerprint, mode, "to-" + language);
        Collections.addAll(command, keyOf(mode, "to-" + language), keyOf(mode, "from-" + language));
      }
      assertEquals(
          ("java " + ID + "\n" + language + " " + ID + "\n").repeat(3).strip(),
          exec(command.toArray()));
      for (Mode mode : Mode.values()) {
        assertEquals(List.of(language, ID), run(hapax, fingerprint, mode, "from-" + language));
      }
    }
  }

  private static String keyOf(Mode mode, String name) {
    return mode.name().toLowerCase(Locale.ROOT) + ":" + name;
  }

  private static Object run(Hapax hapax, Fingerprint fingerprint, Mode mode, String name) {
    var options = RunOptions.builder(Jackson3Codec.of(JSON, Object.class)).mode(mode).build();
    return hapax.run(keyOf(mode, name), fingerprint, options, op -> List.of("java", ID)).value();
  }
}

package io.github.hapaxkv;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Stream;
import redis.clients.jedis.ConnectionPool;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;

/** A real server, with a directory and a port of its own. */
final class Server implements AutoCloseable {
  private static final Path BINARY = Path.of("target/hapax-server").toAbsolutePath();
  private static final List<DatagramSocket> PORT_MARKS = new ArrayList<>();
  private static boolean built;
  private static Server shared;

  final int port;

  /** A direct connection, which always asks this node. */
  final Store admin;

  private final ConnectionPool pool;
  private final Path directory = Files.createTempDirectory("hapax");
  private final Process process;

  Server(int port, String password, String... flags) throws Exception {
    build();
    this.port = port;
    var command =
        new ArrayList<>(List.of(BINARY.toString(), "--bind", Kit.HOST, "--port", "" + port));
    Collections.addAll(command, "--dir", directory + "/data", "--dedup-grace-period", "0");
    Collections.addAll(command, flags);
    if (password != null) {
      Collections.addAll(command, "--requirepass", password);
    }
    Path log = directory.resolve("log");
    process =
        new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log.toFile()).start();
    Runtime.getRuntime().addShutdownHook(new Thread(this::close));
    Kit.await(() -> {
      assertTrue(process.isAlive(), Files.readString(log));
      try (var socket = new Socket(InetAddress.getLoopbackAddress(), port)) {
        return socket.isConnected();
      } catch (IOException e) {
        return false;
      }
    });
    var config = DefaultJedisClientConfig.builder().password(password).timeoutMillis(0).build();
    pool = new ConnectionPool(new HostAndPort(Kit.HOST, port), config);
    admin = JedisStore.ofConnections(pool);
  }

  private static void build() throws Exception {
    if (!built) {
      // Unlike go build, go run keeps the linked program in Go's cache.
      Kit.exec("go", "run", "-exec", "cp -f", "./cmd/server", BINARY);
      built = true;
    }
  }

  static Server standalone(String... flags) throws Exception {
    var server = new Server(freePort(), null, flags);
    Kit.await(() -> server.says("loading:0", "INFO"));
    return server;
  }

  /** Returns the server for the tests that need only keys of their own. */
  static Server shared() throws Exception {
    if (shared == null) {
      shared = standalone();
    }
    return shared;
  }

  /**
   * Finds a port and its cluster port. The tests of all languages mark theirs by binding them for
   * UDP.
   */
  static int freePort() throws IOException {
    for (int tries = 1; ; tries++) {
      int port = ThreadLocalRandom.current().nextInt(10_000, 19_000);
      try {
        for (int one : List.of(port, port + 10_000)) {
          PORT_MARKS.add(new DatagramSocket(one, InetAddress.getLoopbackAddress()));
          new ServerSocket(one, 1, InetAddress.getLoopbackAddress()).close();
        }
        return port;
      } catch (IOException e) {
        if (tries == 1000) {
          throw e;
        }
      }
    }
  }

  /** Returns whether the reply to a command, or its error, contains this text. */
  boolean says(String text, String name, Object... arguments) {
    try {
      return Wire.text(Kit.send(admin, name, arguments)).contains(text);
    } catch (CommandException e) {
      return e.says(text);
    }
  }

  void signal(String name) throws Exception {
    Kit.exec("sh", "-c", "kill -" + name + " " + process.pid());
  }

  @Override
  public void close() {
    process.destroyForcibly().onExit().join();
    if (!Files.exists(directory)) {
      return;
    }
    try (pool;
        Stream<Path> files = Files.walk(directory)) {
      for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
        Files.delete(file);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}

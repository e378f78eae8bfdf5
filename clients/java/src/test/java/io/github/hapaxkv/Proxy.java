package io.github.hapaxkv;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Collections;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.UnaryOperator;

/** Stands before a server, and loses replies, slows the link, or drops packets like a firewall. */
final class Proxy implements AutoCloseable {
  private final ServerSocket listener = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
  private final Set<String> doomedWords = ConcurrentHashMap.newKeySet();
  private volatile int bytesPerMs = Integer.MAX_VALUE;

  /** The connections that are open, and whether their packets are dropped. */
  private final Map<Socket, Boolean> connections = new ConcurrentHashMap<>();

  private volatile boolean dropsNewConnections;
  private volatile boolean hasDropped;
  private volatile UnaryOperator<String> editReply = reply -> reply;

  Proxy(int serverPort) throws IOException {
    var _ =
        Kit.inThread(() -> {
          while (true) {
            serve(listener.accept(), new Socket(InetAddress.getLoopbackAddress(), serverPort));
          }
        });
  }

  private void serve(Socket client, Socket server) {
    connections.put(client, dropsNewConnections);
    var doomed = new AtomicBoolean();
    copy(
        client,
        server,
        request -> {
          if (connections.getOrDefault(client, false)) {
            hasDropped = true;
            return "";
          }
          doomed.compareAndSet(false, doomedWords.removeIf(request::contains));
          return request;
        });
    copy(server, client, reply -> doomed.get() ? null : editReply.apply(reply));
  }

  /** Passes on what the filter returns. Null breaks the connection. */
  private void copy(Socket from, Socket to, UnaryOperator<String> filter) {
    var _ =
        Kit.inThread(() -> {
          try (from;
              to) {
            byte[] buffer = new byte[1 << 16];
            while (true) {
              int length = from.getInputStream().read(buffer);
              String text =
                  length < 0 ? null : filter.apply(new String(buffer, 0, length, ISO_8859_1));
              if (text == null) {
                return null;
              }
              Thread.sleep(length / bytesPerMs);
              to.getOutputStream().write(text.getBytes(ISO_8859_1));
            }
          } finally {
            connections.remove(from);
          }
        });
  }

  int port() {
    return listener.getLocalPort();
  }

  void limitTo(int bytesPerMs) {
    this.bytesPerMs = bytesPerMs;
  }

  /** The next command with each word runs, and then its connection breaks. */
  void loseRepliesTo(String... words) {
    Collections.addAll(doomedWords, words);
  }

  int connections() {
    return connections.size();
  }

  /** Drops all further requests on the connections that are open, without closing them. */
  void forgetConnections() {
    connections.replaceAll((client, dropped) -> true);
  }

  boolean hasForgottenConnections() {
    return connections.containsValue(true);
  }

  /** While this is on, a new connection gets no reply, and never recovers. */
  void dropNewConnections(boolean on) {
    dropsNewConnections = on;
  }

  boolean hasDropped() {
    return hasDropped;
  }

  void editReplies(UnaryOperator<String> edit) {
    editReply = edit;
  }

  @Override
  public void close() throws IOException {
    listener.close();
    for (Socket client : connections.keySet()) {
      client.close();
    }
    assertEquals(Set.of(), doomedWords, "These commands never came");
  }
}

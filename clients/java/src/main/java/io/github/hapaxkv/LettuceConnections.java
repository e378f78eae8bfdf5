package io.github.hapaxkv;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.lettuce.core.AbstractRedisClient;
import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisCommandExecutionException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.TimeoutOptions;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.ByteArrayCodec;
import io.lettuce.core.output.CommandOutput;
import io.lettuce.core.protocol.CommandArgs;
import io.lettuce.core.protocol.ProtocolKeyword;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;

/**
 * Keeps one connection to each node, and replaces it after a failure. Lettuce must not reconnect by
 * itself, because it would send unanswered commands again, and ONCE would then refuse its first
 * caller.
 */
final class LettuceConnections {
  /** Longer commands have a second connection, so that renewals do not wait behind them. */
  private static final int LONG_COMMAND_BYTES = 64 << 10;

  private record LongCommandsTo(Object name) {}

  private final RedisClient client;
  private final Map<Object, CompletableFuture<Link>> open = new ConcurrentHashMap<>();

  /**
   * The last error from connecting, by connection. The last try of a call often times out before it
   * learns the reason.
   */
  private final Map<Object, Throwable> connectErrors = new ConcurrentHashMap<>();

  LettuceConnections(AbstractRedisClient model) {
    this(RedisClient.create(model.getResources()), model.getOptions());
  }

  /** Takes over a new client. */
  LettuceConnections(RedisClient client, ClientOptions options) {
    this.client = client;
    client.setOptions(
        options
            .mutate()
            .autoReconnect(false)
            .timeoutOptions(TimeoutOptions.builder().timeoutCommands(false).build())
            .build());
  }

  /** Sends a command on the connection with this name. The URI is needed only to open it. */
  Object send(Object node, Supplier<RedisURI> uri, Command command, long deadlineMs)
      throws CommandException {
    Object name = command.size() > LONG_COMMAND_BYTES ? new LongCommandsTo(node) : node;
    CompletableFuture<Link> opening = null;
    boolean sent = false;
    long startMs = Time.nowMs();
    try {
      opening = open.computeIfAbsent(name, _ -> connect(name, uri.get()));
      Link link = Time.await(opening, deadlineMs);
      if (!link.connection.isOpen() || !link.enter()) {
        throw new IOException("The connection was closed");
      }
      sent = true;
      try {
        return link.exchange(command, deadlineMs);
      } finally {
        link.leave();
      }
    } catch (ExecutionException | TimeoutException | IOException | RuntimeException e) {
      boolean hidesReason = !sent && e instanceof TimeoutException;
      CommandException failure =
          failureOf(hidesReason ? connectErrors.getOrDefault(name, e) : e, sent);
      if (!sent || failure.needsNewConnection()) {
        discard(name, opening);
      }
      if (sent && e instanceof TimeoutException) {
        discardIdleSince(startMs);
      }
      throw failure;
    }
  }

  private void discard(Object name, CompletableFuture<Link> opening) {
    if (open.remove(name, opening)) {
      var _ = opening.thenCompose(link -> link.connection.closeAsync());
    }
  }

  /**
   * Discards the connections that were not used since this time. A firewall may have dropped the
   * idle connections to all nodes, and each dead one would use up a try.
   */
  private void discardIdleSince(long sinceMs) {
    open.forEach((name, opening) -> {
      Link link = opening.exceptionally(failure -> null).getNow(null);
      if (link != null && link.retireIfIdleSince(sinceMs)) {
        discard(name, opening);
      }
    });
  }

  private CompletableFuture<Link> connect(Object name, RedisURI uri) {
    return client
        .connectAsync(ByteArrayCodec.INSTANCE, uri)
        .toCompletableFuture()
        .whenComplete((_, error) -> connectErrors.compute(name, (_, _) -> error))
        .thenApply(Link::new);
  }

  private static CommandException failureOf(Throwable thrown, boolean sent) {
    for (Throwable cause = thrown; cause != null; cause = cause.getCause()) {
      if (cause instanceof RedisCommandExecutionException) {
        return CommandException.errorReply(cause.getMessage());
      }
    }
    Throwable cause =
        thrown instanceof ExecutionException || thrown instanceof CompletionException
            ? thrown.getCause()
            : thrown;
    return sent ? CommandException.noReply(cause) : CommandException.notSent(cause);
  }

  void close() {
    // Limit the wait. If the application has stopped Lettuce's threads, it would never end.
    client
        .shutdownAsync()
        .exceptionally(failure -> null)
        .completeOnTimeout(null, 5, SECONDS)
        .join();
  }

  /** A connection that tells a slow reply from a silent node. */
  private static final class Link {
    /** After one reply, the next may take this long to begin. */
    private static final long BETWEEN_REPLIES_MS = 200;

    final StatefulRedisConnection<byte[], byte[]> connection;
    private volatile long receivesUntilMs;
    private int users;
    private long lastUseMs = Time.nowMs();
    private boolean retired;

    Link(StatefulRedisConnection<byte[], byte[]> connection) {
      this.connection = connection;
    }

    /** Marks the link as in use until {@link #leave}. Returns false if it is retired. */
    synchronized boolean enter() {
      users++;
      return !retired;
    }

    synchronized void leave() {
      users--;
      lastUseMs = Time.nowMs();
    }

    /**
     * Retires the link if no command has used it since this time. Returns whether it is retired.
     */
    synchronized boolean retireIfIdleSince(long sinceMs) {
      retired |= users == 0 && lastUseMs <= sinceMs;
      return retired;
    }

    /**
     * Allows the time that the longest value needs to arrive. Lettuce reports only that a list has
     * begun, and no progress after that.
     */
    void replyBegins() {
      receivesUntilMs = Time.nowMs() + Time.transferMs(Values.MAX_RESULT_BYTES);
    }

    void replyEnds() {
      receivesUntilMs = Time.nowMs() + BETWEEN_REPLIES_MS;
    }

    /**
     * Sends a command and returns its reply. It waits beyond the deadline while this reply or an
     * earlier one is arriving.
     */
    Object exchange(Command command, long deadlineMs) throws ExecutionException, TimeoutException {
      var arguments = new CommandArgs<>(ByteArrayCodec.INSTANCE);
      command.arguments().forEach(arguments::add);
      Future<Object> reply =
          connection.async().dispatch(new Keyword(command.name()), new AnyOutput(this), arguments);
      for (long untilMs = deadlineMs; ; untilMs = Time.nowMs() + BETWEEN_REPLIES_MS) {
        try {
          return Time.await(reply, untilMs);
        } catch (TimeoutException e) {
          if (Time.nowMs() >= receivesUntilMs) {
            throw e;
          }
        }
      }
    }
  }

  @SuppressWarnings("deprecation") // Lettuce 6.3 still calls name().
  private record Keyword(String name) implements ProtocolKeyword {
    @Override
    public byte[] getBytes() {
      return Wire.bytes(name);
    }

    @Override
    public String toString() {
      return name;
    }
  }

  /** Reads a reply of any shape. Each output of Lettuce expects one shape. */
  private static final class AnyOutput extends CommandOutput<byte[], byte[], Object> {
    private record OpenList(List<Object> items, int size) {}

    private final Deque<OpenList> lists = new ArrayDeque<>(2);
    private final Link link;

    AnyOutput(Link link) {
      super(ByteArrayCodec.INSTANCE, null);
      this.link = link;
    }

    @Override
    public void set(ByteBuffer bytes) {
      add(bytes == null ? null : codec.decodeValue(bytes));
    }

    @Override
    public void set(long number) {
      add(number);
    }

    @Override
    public void multi(int size) {
      if (size > 0) {
        link.replyBegins();
        lists.push(new OpenList(new ArrayList<>(size), size));
      } else {
        add(size == 0 ? List.of() : null);
      }
    }

    private void add(Object item) {
      OpenList list = lists.peek();
      if (list == null) {
        output = item;
        link.replyEnds();
        return;
      }
      list.items().add(item);
      if (list.items().size() == list.size()) {
        add(lists.pop().items());
      }
    }
  }
}

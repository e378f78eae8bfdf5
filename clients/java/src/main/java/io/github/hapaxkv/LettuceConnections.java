package io.github.hapaxkv;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.lettuce.core.AbstractRedisClient;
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
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;

/**
 * Keeps one connection to each node, and replaces it after a failure. Lettuce must not reconnect by
 * itself, because it would send unanswered commands again, and ONCE would then refuse its first
 * caller.
 */
final class LettuceConnections {
  private final RedisClient client;
  private final Map<Object, CompletableFuture<StatefulRedisConnection<byte[], byte[]>>> open =
      new ConcurrentHashMap<>();

  LettuceConnections(AbstractRedisClient model) {
    client = RedisClient.create(model.getResources());
    client.setOptions(
        model
            .getOptions()
            .mutate()
            .autoReconnect(false)
            .timeoutOptions(TimeoutOptions.builder().timeoutCommands(false).build())
            .build());
  }

  /** Sends a command on the connection with this name. The URI is needed only to open it. */
  Object send(Object name, Supplier<RedisURI> uri, Command command, long deadlineMs)
      throws CommandException {
    CompletableFuture<StatefulRedisConnection<byte[], byte[]>> opening = null;
    boolean sent = false;
    try {
      opening =
          open.computeIfAbsent(
              name,
              unused ->
                  client.connectAsync(ByteArrayCodec.INSTANCE, uri.get()).toCompletableFuture());
      StatefulRedisConnection<byte[], byte[]> connection = Time.await(opening, deadlineMs);
      if (!connection.isOpen()) {
        throw new IOException("The connection was closed");
      }
      var arguments = new CommandArgs<>(ByteArrayCodec.INSTANCE);
      command.arguments().forEach(arguments::add);
      sent = true;
      return Time.await(
          connection.async().dispatch(new Keyword(command.name()), new AnyOutput(), arguments),
          deadlineMs);
    } catch (ExecutionException | TimeoutException | IOException | RuntimeException e) {
      CommandException failure = failureOf(e, sent);
      if ((!sent || failure.needsNewConnection()) && open.remove(name, opening)) {
        var unused = opening.thenCompose(StatefulRedisConnection::closeAsync);
      }
      throw failure;
    }
  }

  private static CommandException failureOf(Exception thrown, boolean sent) {
    for (Throwable cause = thrown; cause != null; cause = cause.getCause()) {
      if (cause instanceof RedisCommandExecutionException) {
        return CommandException.errorReply(cause.getMessage());
      }
    }
    Throwable cause = thrown instanceof ExecutionException ? thrown.getCause() : thrown;
    return sent ? CommandException.noReply(cause) : CommandException.notSent(cause);
  }

  void close() {
    // If the application has stopped Lettuce's threads first, nothing would end this wait.
    client
        .shutdownAsync()
        .exceptionally(failure -> null)
        .completeOnTimeout(null, 5, SECONDS)
        .join();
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
    private record Unfinished(List<Object> items, int size) {}

    private final Deque<Unfinished> lists = new ArrayDeque<>(2);

    AnyOutput() {
      super(ByteArrayCodec.INSTANCE, null);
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
        lists.push(new Unfinished(new ArrayList<>(size), size));
      } else {
        add(size == 0 ? List.of() : null);
      }
    }

    private void add(Object item) {
      Unfinished list = lists.peek();
      if (list == null) {
        output = item;
        return;
      }
      list.items().add(item);
      if (list.items().size() == list.size()) {
        add(lists.pop().items());
      }
    }
  }
}

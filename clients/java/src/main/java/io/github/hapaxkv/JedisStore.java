package io.github.hapaxkv;

import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.Connection;
import redis.clients.jedis.ConnectionPool;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.util.JedisClusterCRC16;
import redis.clients.jedis.util.Pool;

/**
 * Makes a store of your Jedis client. Each command borrows a connection from its pool, or opens a
 * spare one if the pool has none for too long. A key preprocessor of Jedis does not apply.
 *
 * <p>Spare connections are used after a fifth of the store timeout, and there are at most 8.
 *
 * <p>The methods for older clients have their own names, because a call of {@code of} compiles only
 * if your Jedis has the classes of all its overloads.
 */
public final class JedisStore {
  /** Above this length of an argument, a command may not fit into the socket's buffer. */
  private static final int LONG_ARGUMENT_BYTES = 8 << 10;

  private JedisStore() {}

  /** Returns a store for one address. */
  public static Store of(RedisClient client) {
    return pooled(client::getPool, Function.identity());
  }

  /** Returns a store for the leader that Sentinel names. */
  public static Store of(RedisSentinelClient client) {
    requireNonNull(client, "client");
    return pooled(
        () -> client.getPrimaryNodesConnectionMap().values().iterator().next(),
        Function.identity());
  }

  /** Returns a store for a cluster. */
  public static Store of(RedisClusterClient client) {
    return new Cluster(client::getClusterNodes, client::refreshClusterTopology);
  }

  /** Returns a store for a cluster. */
  @SuppressWarnings("deprecation") // Many applications still have this client.
  public static Store ofCluster(JedisCluster client) {
    return new Cluster(
        client::getClusterNodes, () -> JedisCompatibility.refreshClusterTopology(client));
  }

  /** Returns a store for a {@code JedisPool} or a {@code JedisSentinelPool}. */
  public static Store ofPool(Pool<Jedis> pool) {
    requireNonNull(pool, "pool");
    return pooled(() -> pool, Jedis::getConnection);
  }

  /** Returns a store for a pool of connections, such as that of {@code JedisPooled.getPool()}. */
  public static Store ofConnections(Pool<Connection> pool) {
    requireNonNull(pool, "pool");
    return pooled(() -> pool, Function.identity());
  }

  private static <T> Store pooled(Supplier<Pool<T>> pool, Function<T, Connection> connectionOf) {
    var lenders = new Lenders<>(connectionOf);
    return new Store() {
      @Override
      Object send(Command command, long deadlineMs) throws CommandException {
        return lenders.send(pool.get(), command, deadlineMs);
      }
    };
  }

  /** Keeps a lender for each pool. Jedis replaces its pools when the nodes change. */
  private static final class Lenders<T> {
    private final Function<T, Connection> connectionOf;
    private final Map<Pool<T>, JedisLender<T>> lenders = new ConcurrentHashMap<>();

    Lenders(Function<T, Connection> connectionOf) {
      this.connectionOf = connectionOf;
    }

    JedisLender<T> lenderOf(Pool<T> pool) {
      JedisLender<T> lender = lenders.get(pool);
      if (lender != null) {
        return lender;
      }
      lenders.keySet().removeIf(Pool::isClosed);
      return lenders.computeIfAbsent(pool, _ -> new JedisLender<>(pool, connectionOf));
    }

    Object send(Pool<T> pool, Command command, long deadlineMs) throws CommandException {
      // Clear the interrupt for now, because an interrupted virtual thread cannot use a socket.
      boolean interrupted = Thread.interrupted();
      try {
        return lenderOf(pool)
            .lend(deadlineMs, connection -> exchange(connection, command, Time.leftMs(deadlineMs)));
      } finally {
        if (interrupted) {
          Thread.currentThread().interrupt();
        }
      }
    }
  }

  private static final class Cluster extends RoutedStore {
    private final Supplier<Map<String, ConnectionPool>> pools;
    private final Runnable discoverNodes;
    private final Lenders<Connection> lenders = new Lenders<>(Function.identity());

    Cluster(Supplier<Map<String, ConnectionPool>> pools, Runnable discoverNodes) {
      this.pools = pools;
      this.discoverNodes = discoverNodes;
    }

    @Override
    int slotOf(byte[] key) {
      return JedisClusterCRC16.getSlot(key);
    }

    @Override
    Stream<Address> informants() {
      return pools.get().keySet().stream()
          .map(HostAndPort::from)
          .map(node -> new Address(node.getHost(), node.getPort()));
    }

    @Override
    Object sendTo(Address node, Command command, long deadlineMs) throws CommandException {
      ConnectionPool pool = pools.get().get(node.toString());
      if (pool == null) {
        Background.newThread(discoverNodes).start();
        throw CommandException.errorReply("TRYAGAIN Jedis does not know the node " + node + " yet");
      }
      long startMs = Time.nowMs();
      try {
        return lenders.send(pool, command, deadlineMs);
      } catch (CommandException e) {
        // After a timeout, close the idle connections to all nodes. A firewall may have dropped
        // them all, and each node would use up a try.
        if (e.mayHaveRun() && Time.nowMs() >= deadlineMs) {
          pools.get().values().forEach(other -> lenders.lenderOf(other).closeIdleSince(startMs));
        }
        throw e;
      }
    }
  }

  private static Object exchange(Connection connection, Command command, long timeoutMs)
      throws CommandException {
    var arguments = new CommandArguments(() -> Wire.bytes(command.name()));
    var finished = new CompletableFuture<Void>();
    for (byte[] argument : command.arguments()) {
      arguments.add((Object) argument); // Jedis 5.0 has no overload for bytes.
      if (argument.length > LONG_ARGUMENT_BYTES) {
        // Disconnect at the timeout. A socket's own timeout covers only reads, so a write to a node
        // that hangs would never end.
        var _ =
            finished
                .orTimeout(timeoutMs, MILLISECONDS)
                .exceptionallyAsync(
                    timeout -> disconnect(connection), task -> Background.newThread(task).start());
      }
    }
    try {
      int ownTimeoutMs = connection.getSoTimeout();
      connection.setSoTimeout((int) timeoutMs);
      try {
        Object reply = connection.executeCommand(arguments);
        if (!finished.complete(null)) {
          // The timer is closing this connection, so it must not return to the pool.
          throw CommandException.noReply(new TimeoutException());
        }
        return flatten(reply);
      } finally {
        if (!connection.isBroken()) {
          connection.setSoTimeout(ownTimeoutMs);
        }
      }
    } catch (JedisDataException e) {
      throw CommandException.errorReply(e.getMessage());
    } catch (RuntimeException e) {
      // If the server refuses a long command before its end, Jedis reports that as a broken
      // connection.
      if (String.valueOf(e.getMessage()).startsWith("ERR Protocol error")) {
        throw CommandException.errorReply(e.getMessage());
      }
      throw CommandException.noReply(e);
    } finally {
      finished.complete(null);
    }
  }

  private static Void disconnect(Connection connection) {
    try {
      JedisCompatibility.forceDisconnect(connection);
      return null;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Turns a map of RESP3, which Jedis reads as a list of entries, into names and values. */
  private static Object flatten(Object reply) {
    if (reply instanceof List<?> items && !items.isEmpty() && items.get(0) instanceof Map.Entry) {
      return items.stream()
          .map(item -> (Map.Entry<?, ?>) item)
          .flatMap(entry -> Stream.of(entry.getKey(), entry.getValue()))
          .toList();
    }
    return reply;
  }
}

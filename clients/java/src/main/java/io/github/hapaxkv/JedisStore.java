package io.github.hapaxkv;

import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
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
 * Makes a store of your Jedis client. Each command borrows a connection from its pool, so leave one
 * free for the renewals. A key preprocessor of Jedis does not apply.
 *
 * <p>The methods for older clients have their own names, because a call of {@code of} compiles only
 * if your Jedis has the classes of all its overloads.
 */
public final class JedisStore {
  /** A command with a longer argument may not fit into the socket's buffer. */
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
    return new Store() {
      @Override
      Object send(Command command, long deadlineMs) throws CommandException {
        return sendWith(pool.get(), connectionOf, command, deadlineMs);
      }
    };
  }

  private static final class Cluster extends RoutedStore {
    private final Supplier<Map<String, ConnectionPool>> pools;
    private final Runnable discoverNodes;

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
      return sendWith(pool, Function.identity(), command, deadlineMs);
    }
  }

  private static <T> Object sendWith(
      Pool<T> pool, Function<T, Connection> connectionOf, Command command, long deadlineMs)
      throws CommandException {
    // An interrupted thread cannot wait for the pool, and a virtual one cannot use a socket.
    boolean interrupted = Thread.interrupted();
    T borrowed = null;
    boolean reusable = false;
    try {
      borrowed = borrow(pool, deadlineMs);
      Object reply = exchange(connectionOf.apply(borrowed), command, Time.leftMs(deadlineMs));
      reusable = true;
      return reply;
    } catch (CommandException e) {
      reusable = !e.needsNewConnection() && !e.says("Protocol error");
      throw e;
    } finally {
      if (borrowed != null) {
        giveBack(pool, borrowed, reusable);
      }
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private static <T> T borrow(Pool<T> pool, long deadlineMs) throws CommandException {
    try {
      return pool.borrowObject(Duration.ofMillis(Time.leftMs(deadlineMs)));
    } catch (InterruptedException e) {
      // At a failover Jedis closes the pool, which wakes its waiters with an interrupt of its own.
      if (!pool.isClosed()) {
        Thread.currentThread().interrupt();
      }
      throw CommandException.notSent(e);
    } catch (JedisDataException e) {
      throw CommandException.errorReply(e.getMessage());
    } catch (Exception e) {
      throw CommandException.notSent(e);
    }
  }

  private static <T> void giveBack(Pool<T> pool, T borrowed, boolean reusable) {
    if (reusable) {
      pool.returnResource(borrowed);
      return;
    }
    // The idle connections lead to the same node, and each of them would use up a try.
    pool.clear();
    // The pool replaces a broken connection at once, and that waits for the node that hangs.
    var unused =
        CompletableFuture.runAsync(
            () -> pool.returnBrokenResource(borrowed), task -> Background.newThread(task).start());
  }

  private static Object exchange(Connection connection, Command command, long timeoutMs)
      throws CommandException {
    var arguments = new CommandArguments(() -> Wire.bytes(command.name()));
    var finished = new CompletableFuture<Void>();
    for (byte[] argument : command.arguments()) {
      arguments.add((Object) argument); // Jedis 5.0 has no overload for bytes.
      if (argument.length > LONG_ARGUMENT_BYTES) {
        // A socket's timeout covers only reads, so a write to a node that hangs would never end.
        var unused =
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

package io.github.hapaxkv;

import static io.github.hapaxkv.Clients.PASSWORD;
import static io.github.hapaxkv.Kit.HOST;
import static io.github.hapaxkv.Kit.HOUR;
import static io.github.hapaxkv.Kit.NONE;
import static io.github.hapaxkv.Kit.await;
import static io.github.hapaxkv.Kit.send;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.hapaxkv.Clients.Library;
import io.lettuce.core.RedisURI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.data.redis.connection.RedisClusterConfiguration;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import redis.clients.jedis.Connection;
import redis.clients.jedis.ConnectionPool;
import redis.clients.jedis.ConnectionPoolConfig;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;

/**
 * Connections that never answer. The Redis clients have timeouts of an hour, so a try that waits
 * for one of them hangs the test. FailoverTest has such clients with a leader that hangs.
 */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD) // A try ignores interrupts.
class DeadConnectionsTest {
  private static final int POOL_SIZE = 8;

  enum Client {
    JEDIS,
    LETTUCE,
    SPRING_JEDIS,
    SPRING_LETTUCE;

    boolean hasPool() {
      return this == JEDIS || this == SPRING_JEDIS;
    }
  }

  @AutoClose private final Clients clients = new Clients();
  private final String key = Kit.newKey();

  private static List<Client> available() {
    return Clients.WITH_SPRING ? List.of(Client.values()) : List.of(Client.JEDIS, Client.LETTUCE);
  }

  private static DefaultJedisClientConfig.Builder jedisConfig() {
    return DefaultJedisClientConfig.builder().timeoutMillis((int) HOUR.toMillis());
  }

  private ConnectionPool poolOf(Proxy proxy) {
    var address = new HostAndPort(HOST, proxy.port());
    return clients.keep(
        new ConnectionPool(address, jedisConfig().build(), new ConnectionPoolConfig()));
  }

  private Store standalone(Client client, Proxy proxy) {
    return closedAtTheEnd(
        switch (client) {
          case JEDIS -> JedisStore.ofConnections(poolOf(proxy));
          case LETTUCE ->
              LettuceStore.of(
                  clients.keep(io.lettuce.core.RedisClient.create()),
                  RedisURI.Builder.redis(HOST, proxy.port()).withTimeout(HOUR).build());
          default ->
              Clients.ofPatientFactory(
                  client.hasPool(), new RedisStandaloneConfiguration(HOST, proxy.port()));
        });
  }

  private Store cluster(Client client, Proxy seed) {
    var uri = RedisURI.Builder.redis(HOST, seed.port()).withPassword(PASSWORD).build();
    var settings = new RedisClusterConfiguration(List.of(HOST + ":" + seed.port()));
    settings.setPassword(PASSWORD);
    return closedAtTheEnd(
        switch (client) {
          case JEDIS ->
              clients.jedisCluster(
                  Library.JEDIS,
                  Set.of(new HostAndPort(HOST, seed.port())),
                  jedisConfig().password(PASSWORD).build());
          case LETTUCE ->
              LettuceStore.of(
                  clients.keep(io.lettuce.core.cluster.RedisClusterClient.create(uri)), uri);
          default -> Clients.ofPatientFactory(client.hasPool(), settings);
        });
  }

  private Store closedAtTheEnd(Store store) {
    clients.keep(Hapax.create(store));
    return store;
  }

  /** Makes short tries until one has met a forgotten connection, or none of them is left. */
  private static void loseOneTry(Store store, Proxy proxy, String key) throws Exception {
    await(() -> {
      try {
        store.send(Command.of("EXISTS", key), Time.nowMs() + 200);
      } catch (CommandException e) {
        assertTrue(e.isTransient(), e.toString());
      }
      return proxy.hasDropped() || !proxy.hasForgottenConnections();
    });
  }

  @ParameterizedTest
  @MethodSource("available")
  void aFirewallThatForgetsAFullPoolCostsOneTry(Client client) throws Exception {
    Proxy proxy = clients.keep(new Proxy(Server.shared().port));
    Store store = standalone(client, proxy);
    Command longCommand = Command.of("EXISTS", key, new byte[100_000]);
    store.send(longCommand, Time.nowMs() + HOUR.toMillis());
    List<Future<Object>> burst = new ArrayList<>();
    while (burst.size() < POOL_SIZE) {
      burst.add(Kit.inThread(() -> send(store, "BLPOP", key, 0)));
    }
    await(() -> !client.hasPool() || proxy.connections() == POOL_SIZE);
    send(Server.shared().admin, "RPUSH", key, 1, 2, 3, 4, 5, 6, 7, 8);
    for (Future<Object> call : burst) {
      call.get();
    }

    proxy.forgetConnections();
    loseOneTry(store, proxy, key);
    assertEquals(0L, send(store, "EXISTS", key));
    assertEquals(0L, store.send(longCommand, Time.nowMs() + HOUR.toMillis()));
  }

  @Test
  void aFirewallThatForgetsAllNodesCostsOneTry() throws Exception {
    List<Server> groups = clients.startTwoGroups();
    Server first = groups.get(0);
    Server second = groups.get(1);
    Object group = send(second.admin, "CLUSTER", "MYSHARDID");
    await(() -> first.says("8191", "CLUSTER", "MOVESLOTS", 0, 8191, group));
    await(() -> first.says("MOVED", "EXISTS", "b") && second.says("0", "EXISTS", "b"));

    for (Client client : available()) {
      List<Proxy> proxies =
          List.of(clients.keep(new Proxy(first.port)), clients.keep(new Proxy(second.port)));
      for (Proxy proxy : proxies) {
        proxy.editReplies(reply ->
            reply
                .replaceAll(":" + first.port + "\\b", ":" + proxies.get(0).port())
                .replaceAll(":" + second.port + "\\b", ":" + proxies.get(1).port()));
      }
      Store store = cluster(client, proxies.get(0));
      for (boolean afterTimeout : List.of(false, true)) {
        if (afterTimeout) {
          proxies.forEach(Proxy::forgetConnections);
          loseOneTry(store, proxies.get(0), "a");
        }
        // The first group has the key a, and the second has b.
        assertEquals(0L, send(store, "EXISTS", "b"));
        assertEquals(0L, send(store, "EXISTS", "a"));
      }
    }
  }

  @ParameterizedTest
  @MethodSource("available")
  void handshakesThatHangDoNotStopTheRenewals(Client client) throws Exception {
    Proxy proxy = clients.keep(new Proxy(Server.shared().port));
    Store store = standalone(client, proxy);
    var options = Kit.options(Mode.LEASE).lease(Duration.ofMillis(1500)).build();
    Work<String, Exception> work =
        op -> {
          proxy.dropNewConnections(true);
          proxy.forgetConnections();
          // These tries leave a pool of Jedis full of handshakes that never end.
          for (int i = 0; i < 2 * POOL_SIZE; i++) {
            assertThrows(
                CommandException.class, () -> store.send(Command.of("PING"), Time.nowMs() + 30));
          }
          proxy.dropNewConnections(false);
          Kit.awaitRenewal(Server.shared().admin, key);
          return "paid";
        };
    send(store, "PING");
    Hapax hapax = clients.keep(Hapax.builder(store).storeTimeout(Duration.ofSeconds(2)).build());
    await(() -> {
      try {
        return hapax.run(key, NONE, options, work).replayed();
      } catch (StoreUnavailableException | NotRecordedException | InProgressException e) {
        return false;
      }
    });
  }

  @Test
  void theApplicationKeepsItsConnectionsEvenIfItHasAll() throws Exception {
    Proxy proxy = clients.keep(new Proxy(Server.shared().port));
    ConnectionPool pool = poolOf(proxy);
    List<Connection> inUse = new ArrayList<>();
    while (inUse.size() < POOL_SIZE) {
      inUse.add(clients.keep(pool.getResource()));
    }
    Store store = JedisStore.ofConnections(pool);
    assertThrows(
        CommandException.class, () -> store.send(Command.of("BLPOP", key, 0), Time.nowMs() + 200));
    assertEquals(0L, new Call(store, 1000, HOUR.toMillis()).send(Command.of("EXISTS", key)));
    inUse.forEach(connection -> assertTrue(connection.ping()));
    await(() -> proxy.connections() == POOL_SIZE);
  }

  @Test
  void aPoolThatTestsDeadConnectionsHoldsNoTryBeyondItsDeadline() throws Exception {
    Proxy proxy = clients.keep(new Proxy(Server.shared().port));
    ConnectionPool pool = poolOf(proxy);
    pool.setTestOnBorrow(true);
    pool.addObjects(POOL_SIZE);
    await(() -> proxy.connections() == POOL_SIZE);
    Store store = JedisStore.ofConnections(pool);
    proxy.forgetConnections();
    loseOneTry(store, proxy, key);
    assertEquals(0L, send(store, "EXISTS", key));
  }
}

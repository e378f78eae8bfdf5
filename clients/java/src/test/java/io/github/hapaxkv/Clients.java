package io.github.hapaxkv;

import io.lettuce.core.RedisURI;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.List;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.data.redis.connection.RedisClusterConfiguration;
import org.springframework.data.redis.connection.RedisConfiguration;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisClientConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.JedisPool;
import redis.clients.jedis.JedisSentinelPool;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;

/** Opens Redis clients at their default settings, and closes what a test has opened. */
@SuppressWarnings("deprecation") // The older clients of Jedis are supported too.
final class Clients {
  enum Library {
    JEDIS,
    OLDER_JEDIS,
    LETTUCE
  }

  static final String PASSWORD = "a-password-for-tests";

  /** The oldest supported Jedis has only the older clients. */
  static final boolean HAS_NEW_JEDIS = JedisPool.class.getResource("RedisClient.class") != null;

  /** Spring needs newer Redis clients than our oldest, so check.sh tests it in a second run. */
  static final boolean WITH_SPRING = !Boolean.getBoolean("withoutSpring");

  private final Deque<AutoCloseable> opened = new ArrayDeque<>();

  <T extends AutoCloseable> T keep(T resource) {
    opened.push(resource);
    return resource;
  }

  /** Starts the nodes of one group, with {@link #PASSWORD}. */
  List<Server> startGroup(int size, String... flags) throws Exception {
    List<Integer> ports = new ArrayList<>();
    while (ports.size() < size) {
      ports.add(Server.freePort());
    }
    return startGroup(ports, flags);
  }

  /** Starts a cluster of two groups, each with one node. The first has all slots. */
  List<Server> startTwoGroups() throws Exception {
    List<Integer> ports = List.of(Server.freePort(), Server.freePort());
    String join = nodeList(ports);
    List<Server> nodes = new ArrayList<>();
    for (int port : ports) {
      nodes.addAll(startGroup(List.of(port), "--cluster-enabled", "yes", "--cluster-join", join));
    }
    for (Server node : nodes) {
      Kit.await(() -> node.says("cluster_groups:2", "CLUSTER", "INFO"));
      Kit.await(() -> node.says("cluster_state:ok", "CLUSTER", "INFO"));
    }
    return nodes;
  }

  private static String nodeList(List<Integer> ports) {
    return ports.stream().map(port -> Kit.HOST + ":" + port).collect(Collectors.joining(","));
  }

  private List<Server> startGroup(List<Integer> ports, String... flags) throws Exception {
    var all = new ArrayList<>(List.of(flags));
    Collections.addAll(
        all, "--cluster-secret", "a-secret-between-the-nodes", "--cluster-nodes", nodeList(ports));
    List<Server> nodes = new ArrayList<>();
    for (int port : ports) {
      nodes.add(keep(new Server(port, PASSWORD, all.toArray(String[]::new))));
    }
    return nodes;
  }

  Store standalone(Library library, int port) {
    return switch (available(library)) {
      case JEDIS -> JedisStore.of(keep(RedisClient.create(Kit.HOST, port)));
      case OLDER_JEDIS -> JedisStore.ofPool(keep(new JedisPool(Kit.HOST, port)));
      case LETTUCE -> lettuce(RedisURI.create(Kit.HOST, port));
    };
  }

  Store sentinel(Library library, List<Server> nodes, String password) {
    var config = DefaultJedisClientConfig.builder().password(password).build();
    RedisURI.Builder uri =
        RedisURI.builder().withSentinelMasterId("mymaster").withPassword(password);
    uris(nodes, password).forEach(uri::withSentinel);
    return switch (available(library)) {
      case JEDIS ->
          JedisStore.of(
              keep(
                  RedisSentinelClient.builder()
                      .masterName("mymaster")
                      .sentinels(addresses(nodes))
                      .clientConfig(config)
                      .sentinelClientConfig(config)
                      .build()));
      case OLDER_JEDIS ->
          JedisStore.ofPool(
              keep(new JedisSentinelPool("mymaster", addresses(nodes), config, config)));
      case LETTUCE -> lettuce(uri.build());
    };
  }

  Store cluster(Library library, List<Server> nodes, String password) {
    var config = DefaultJedisClientConfig.builder().password(password).build();
    return switch (library) {
      case JEDIS, OLDER_JEDIS -> jedisCluster(library, addresses(nodes), config);
      case LETTUCE ->
          LettuceStore.of(
              keep(io.lettuce.core.cluster.RedisClusterClient.create(uris(nodes, password))),
              uris(nodes, password).get(0));
    };
  }

  Store jedisCluster(Library library, Set<HostAndPort> nodes, DefaultJedisClientConfig config) {
    return available(library) == Library.JEDIS
        ? JedisStore.of(
            keep(RedisClusterClient.builder().nodes(nodes).clientConfig(config).build()))
        : JedisStore.ofCluster(keep(new JedisCluster(nodes, config)));
  }

  /**
   * Returns stores from Spring's factories of Lettuce and Jedis, with the default timeouts and with
   * timeouts that outlast any test.
   */
  static List<Store> ofSpring(boolean cluster, List<Server> nodes, String password) {
    Set<String> addresses =
        nodes.stream().map(node -> Kit.HOST + ":" + node.port).collect(Collectors.toSet());
    var sentinels = new RedisSentinelConfiguration("mymaster", addresses);
    sentinels.setPassword(password);
    sentinels.setSentinelPassword(password);
    var groups = new RedisClusterConfiguration(addresses);
    groups.setPassword(password);
    RedisConfiguration settings = cluster ? groups : sentinels;
    return List.of(
        ofStoppedFactory(false, settings),
        ofStoppedFactory(true, settings),
        ofPatientFactory(false, settings),
        ofPatientFactory(true, settings));
  }

  /** The factory has {@code spring.data.redis.timeout=1h}. */
  static Store ofPatientFactory(boolean jedis, RedisConfiguration settings) {
    return storeOf(() ->
        jedis
            ? jedisFactory(
                settings, JedisClientConfiguration.builder().readTimeout(Kit.HOUR).build())
            : new LettuceConnectionFactory(
                settings, LettuceClientConfiguration.builder().commandTimeout(Kit.HOUR).build()));
  }

  static Store ofStoppedFactory(boolean jedis, RedisConfiguration settings) {
    return storeOf(() ->
        jedis
            ? jedisFactory(settings, JedisClientConfiguration.defaultConfiguration())
            : new LettuceConnectionFactory(settings));
  }

  /** The factory is gone when the store is first used, as it can be during a shutdown. */
  private static Store storeOf(Supplier<RedisConnectionFactory> factory) {
    try (var context = new GenericApplicationContext()) {
      context.registerBean(RedisConnectionFactory.class, factory);
      context.refresh();
      return SpringStore.of(context.getBean(RedisConnectionFactory.class));
    }
  }

  private static RedisConnectionFactory jedisFactory(
      RedisConfiguration settings, JedisClientConfiguration client) {
    if (settings instanceof RedisClusterConfiguration cluster) {
      return new JedisConnectionFactory(cluster, client);
    }
    return settings instanceof RedisSentinelConfiguration sentinels
        ? new JedisConnectionFactory(sentinels, client)
        : new JedisConnectionFactory((RedisStandaloneConfiguration) settings, client);
  }

  private static Library available(Library library) {
    return library == Library.JEDIS && !HAS_NEW_JEDIS ? Library.OLDER_JEDIS : library;
  }

  private Store lettuce(RedisURI uri) {
    return LettuceStore.of(keep(io.lettuce.core.RedisClient.create()), uri);
  }

  private static Set<HostAndPort> addresses(List<Server> nodes) {
    return nodes.stream()
        .map(node -> new HostAndPort(Kit.HOST, node.port))
        .collect(Collectors.toSet());
  }

  private static List<RedisURI> uris(List<Server> nodes, String password) {
    return nodes.stream()
        .map(node -> RedisURI.Builder.redis(Kit.HOST, node.port).withPassword(password).build())
        .toList();
  }

  void close() throws Exception {
    for (AutoCloseable resource : opened) {
      resource.close();
    }
  }
}

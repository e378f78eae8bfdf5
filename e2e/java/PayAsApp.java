import static java.nio.charset.StandardCharsets.UTF_8;

import io.lettuce.core.RedisURI;
import io.lettuce.core.api.sync.BaseRedisCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import io.lettuce.core.protocol.ProtocolKeyword;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.redisson.Redisson;
import org.redisson.client.protocol.RedisCommand;
import org.redisson.client.protocol.decoder.ObjectListReplayDecoder;
import org.redisson.config.Config;
import org.springframework.data.redis.connection.RedisClusterConfiguration;
import org.springframework.data.redis.connection.RedisConfiguration;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnection;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.util.SafeEncoder;

/** Claims and accepts keys as the user app: java PayAsApp CLIENT MODE PORT KEY... */
record PayAsApp(String mode, int port) {
  private static final String HOST = "127.0.0.1";
  private static final String MASTER = "mymaster";
  private static final String USER = "app";
  private static final String PASSWORD = "secret";
  private static final int TIMEOUT_MILLIS = 60_000;

  /** Sends DEDUP through one client. */
  private interface Dedup {
    Object send(String key, String... words);
  }

  public static void main(String[] args) {
    // The threads of the libraries would keep a failed program alive.
    Thread.currentThread()
        .setUncaughtExceptionHandler((thread, error) -> {
          error.printStackTrace();
          System.exit(1);
        });
    var store = new PayAsApp(args[1], Integer.parseInt(args[2]));
    Dedup dedup =
        switch (args[0]) {
          case "Jedis" -> store.jedis();
          case "Lettuce" -> store.lettuce();
          case "Redisson" -> store.redisson();
          case "Spring" -> store.spring();
          default -> throw new IllegalArgumentException(args[0]);
        };
    for (String key : Arrays.copyOfRange(args, 3, args.length)) {
      var claim = (List<?>) dedup.send(key, "CLAIM", "60000", "HOLD");
      dedup.send(key, "ACCEPT", (String) claim.get(1));
    }
    System.exit(0);
  }

  private Dedup jedis() {
    var node = new HostAndPort(HOST, port);
    var login = DefaultJedisClientConfig.builder().user(USER).password(PASSWORD);
    login.timeoutMillis(TIMEOUT_MILLIS);
    UnifiedJedis jedis =
        switch (mode) {
          case "standalone" ->
              RedisClient.builder().hostAndPort(node).clientConfig(login.build()).build();
          case "sentinel" ->
              RedisSentinelClient.builder()
                  .masterName(MASTER)
                  .sentinels(Set.of(node))
                  .clientConfig(login.build())
                  .sentinelClientConfig(login.build())
                  .build();
          default ->
              RedisClusterClient.builder().nodes(Set.of(node)).clientConfig(login.build()).build();
        };
    return (key, words) -> {
      var command = new CommandArguments(() -> "DEDUP".getBytes(UTF_8)).key(key);
      return SafeEncoder.encodeObject(jedis.executeCommand(command.addObjects((Object[]) words)));
    };
  }

  private Dedup lettuce() {
    var node = RedisURI.Builder.redis(HOST, port).withAuthentication(USER, PASSWORD).build();
    BaseRedisCommands<String, String> commands =
        switch (mode) {
          case "standalone" -> io.lettuce.core.RedisClient.create(node).connect().sync();
          case "sentinel" -> {
            var master = RedisURI.builder().withSentinelMasterId(MASTER).withSentinel(node);
            master.withAuthentication(USER, PASSWORD);
            yield io.lettuce.core.RedisClient.create(master.build()).connect().sync();
          }
          default -> io.lettuce.core.cluster.RedisClusterClient.create(node).connect().sync();
        };
    ProtocolKeyword dedup = () -> "DEDUP".getBytes(UTF_8);
    return (key, words) ->
        commands.dispatch(
            dedup,
            new ArrayOutput<>(StringCodec.UTF8),
            new CommandArgs<>(StringCodec.UTF8).addKey(key).addValues(words));
  }

  /** Redisson's public classes have no way to send a command of their user's. */
  private Dedup redisson() {
    var url = "redis://" + HOST + ":" + port;
    var config = new Config().setUsername(USER).setPassword(PASSWORD);
    var servers =
        switch (mode) {
          case "standalone" -> config.useSingleServer().setAddress(url);
          case "sentinel" ->
              config
                  .useSentinelServers()
                  .setMasterName(MASTER)
                  .addSentinelAddress(url)
                  .setSentinelUsername(USER)
                  .setSentinelPassword(PASSWORD);
          default -> config.useClusterServers().addNodeAddress(url);
        };
    servers.setTimeout(TIMEOUT_MILLIS).setConnectTimeout(TIMEOUT_MILLIS);
    var executor = ((Redisson) Redisson.create(config)).getCommandExecutor();
    var dedup = new RedisCommand<List<Object>>("DEDUP", new ObjectListReplayDecoder<>());
    var codec = org.redisson.client.codec.StringCodec.INSTANCE;
    return (key, words) ->
        executor.get(executor.writeAsync(key, codec, dedup, arguments(key, words).toArray()));
  }

  private Dedup spring() {
    var nodes = Set.of(HOST + ":" + port);
    RedisConfiguration config =
        switch (mode) {
          case "standalone" -> new RedisStandaloneConfiguration(HOST, port);
          case "sentinel" -> {
            var sentinels = new RedisSentinelConfiguration(MASTER, nodes);
            sentinels.setSentinelUsername(USER);
            sentinels.setSentinelPassword(PASSWORD);
            yield sentinels;
          }
          default -> new RedisClusterConfiguration(nodes);
        };
    ((RedisConfiguration.WithPassword) config).setUsername(USER);
    ((RedisConfiguration.WithPassword) config).setPassword(PASSWORD);
    var factory = new LettuceConnectionFactory(config);
    factory.afterPropertiesSet();
    var connection = (LettuceConnection) factory.getConnection();
    return (key, words) -> {
      var bytes = arguments(key, words).map(word -> word.getBytes(UTF_8)).toArray(byte[][]::new);
      return connection.execute("DEDUP", new ArrayOutput<>(StringCodec.UTF8), bytes);
    };
  }

  private static Stream<String> arguments(String key, String... words) {
    return Stream.concat(Stream.of(key), Stream.of(words));
  }
}

import com.google.gson.Gson;
import io.lettuce.core.RedisURI;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import org.springframework.data.redis.connection.RedisClusterConfiguration;
import org.springframework.data.redis.connection.RedisConfiguration;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.UnifiedJedis;

/**
 * Clients that count while the leader changes, or slots move: java Failover KIND PORT...
 *
 * <p>For each line on stdin it prints one line of JSON: what each client has done since its start,
 * and its longest call since the last line.
 */
final class Failover {
  private static final String HOST = "127.0.0.1";
  private static final String MASTER = "mymaster";

  private final String kind;
  private final List<Integer> ports;

  private Failover(String kind, List<Integer> ports) {
    this.kind = kind;
    this.ports = ports;
  }

  public static void main(String[] args) throws IOException {
    // The threads of the libraries would keep a failed program alive.
    Thread.currentThread()
        .setUncaughtExceptionHandler((thread, error) -> {
          error.printStackTrace();
          System.exit(1);
        });
    var ports = Arrays.stream(args).skip(1).map(Integer::valueOf).toList();
    var counters = new TreeMap<String, Counter>();
    for (var client : new Failover(args[0], ports).connect().entrySet()) {
      var counter = new Counter(() -> client.getValue().accept(client.getKey()));
      counters.put(client.getKey(), counter);
      Executors.newSingleThreadScheduledExecutor()
          .scheduleWithFixedDelay(counter::count, 0, 25, TimeUnit.MILLISECONDS);
    }
    var input = new BufferedReader(new InputStreamReader(System.in));
    var json = new Gson();
    while (input.readLine() != null) {
      var reports = new TreeMap<String, Object>();
      counters.forEach((name, counter) -> reports.put(name, counter.report()));
      System.out.println(json.toJson(reports));
    }
    System.exit(0);
  }

  /** Returns, for each client, the function that increments a key. */
  private Map<String, Consumer<String>> connect() {
    var redisson = redisson();
    var clients = new TreeMap<String, Consumer<String>>();
    clients.put("Jedis", jedis()::incr);
    clients.put("Lettuce", lettuce());
    clients.put("Redisson", key -> redisson.getAtomicLong(key).incrementAndGet());
    clients.put("lock of Redisson", key -> incrementLocked(redisson, key));
    clients.put("Spring", spring(LettuceClientConfiguration.defaultConfiguration()));
    if (kind.equals("slots")) {
      clients.put("Spring with refresh", spring(recommendedForCluster()));
    }
    return clients;
  }

  /** Returns the settings of Lettuce that docs/operating/replication.md names. */
  private static LettuceClientConfiguration recommendedForCluster() {
    var refresh =
        ClusterTopologyRefreshOptions.builder().enablePeriodicRefresh(Duration.ofSeconds(1));
    var options = ClusterClientOptions.builder().topologyRefreshOptions(refresh.build());
    return LettuceClientConfiguration.builder()
        .clientOptions(options.build())
        .commandTimeout(Duration.ofSeconds(5))
        .build();
  }

  /** A lock uses scripts, INFO and WAIT. */
  private static void incrementLocked(RedissonClient redisson, String key) {
    var lock = redisson.getLock("lock");
    lock.lock();
    try {
      redisson.getAtomicLong(key).incrementAndGet();
    } finally {
      lock.unlock();
    }
  }

  private UnifiedJedis jedis() {
    var nodes = ports.stream().map(port -> new HostAndPort(HOST, port)).collect(Collectors.toSet());
    return switch (kind) {
      case "standalone" -> RedisClient.create(HOST, ports.get(0));
      case "sentinel" -> RedisSentinelClient.builder().masterName(MASTER).sentinels(nodes).build();
      default -> RedisClusterClient.create(nodes);
    };
  }

  private Consumer<String> lettuce() {
    var nodes = ports.stream().map(port -> RedisURI.create(HOST, port)).toList();
    return switch (kind) {
      case "standalone" -> io.lettuce.core.RedisClient.create(nodes.get(0)).connect().sync()::incr;
      case "sentinel" -> {
        var sentinels = RedisURI.builder().withSentinelMasterId(MASTER);
        nodes.forEach(sentinels::withSentinel);
        yield io.lettuce.core.RedisClient.create(sentinels.build()).connect().sync()::incr;
      }
      default -> io.lettuce.core.cluster.RedisClusterClient.create(nodes).connect().sync()::incr;
    };
  }

  private RedissonClient redisson() {
    var urls = ports.stream().map(port -> "redis://" + HOST + ":" + port).toArray(String[]::new);
    var config = new Config();
    switch (kind) {
      case "standalone" -> config.useSingleServer().setAddress(urls[0]);
      case "sentinel" -> config.useSentinelServers().setMasterName(MASTER).addSentinelAddress(urls);
      default -> config.useClusterServers().addNodeAddress(urls);
    }
    return Redisson.create(config);
  }

  private Consumer<String> spring(LettuceClientConfiguration settings) {
    Set<String> nodes = ports.stream().map(port -> HOST + ":" + port).collect(Collectors.toSet());
    RedisConfiguration config =
        switch (kind) {
          case "standalone" -> new RedisStandaloneConfiguration(HOST, ports.get(0));
          case "sentinel" -> new RedisSentinelConfiguration(MASTER, nodes);
          default -> new RedisClusterConfiguration(nodes);
        };
    var factory = new LettuceConnectionFactory(config, settings);
    factory.afterPropertiesSet();
    return new StringRedisTemplate(factory).opsForValue()::increment;
  }

  /** What one client has done. */
  private static final class Counter {
    private final Runnable step;
    private final List<String> errors = new ArrayList<>();
    private int done;
    private long longestMillis;

    Counter(Runnable step) {
      this.step = step;
    }

    void count() {
      long beganNanos = System.nanoTime();
      try {
        step.run();
        note(beganNanos, null);
      } catch (RuntimeException error) {
        note(beganNanos, error);
      }
    }

    private synchronized void note(long beganNanos, RuntimeException error) {
      longestMillis = Math.max(longestMillis, (System.nanoTime() - beganNanos) / 1_000_000);
      if (error == null) {
        done++;
      } else {
        errors.add(error + ", caused by " + error.getCause());
      }
    }

    synchronized Map<String, Object> report() {
      Map<String, Object> report =
          Map.of("Done", done, "Errors", List.copyOf(errors), "LongestMilli", longestMillis);
      longestMillis = 0;
      return report;
    }
  }
}

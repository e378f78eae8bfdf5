package payments;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.api.sync.RedisCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import io.lettuce.core.protocol.ProtocolKeyword;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import tools.jackson.databind.json.JsonMapper;

/**
 * Kills the consumer's JVM, with a real broker and server. The variable HAPAX_SERVER names the
 * server's binary.
 */
@EmbeddedKafka(
    topics = {"payments", "payments-dead"},
    partitions = 1,
    adminTimeout = 600,
    brokerProperties = {"offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"})
@Timeout(600)
class KillTest {
  private enum Moment {
    BEFORE,
    AFTER
  }

  private enum Keyword implements ProtocolKeyword {
    DEDUP;

    @Override
    public byte[] getBytes() {
      return name().getBytes(UTF_8);
    }
  }

  private final List<String> ledger = new CopyOnWriteArrayList<>();

  /** The bank leaves the next payment unanswered, before or after it books it. */
  private volatile Moment stallAt;

  /** The bank answers the next payment with 504, and leaves it to the test to book it. */
  private volatile boolean timesOut;

  private final AtomicInteger failedLookups = new AtomicInteger();

  @TempDir private Path directory;
  @AutoClose private final RedisClient client = RedisClient.create();
  @AutoClose private KafkaProducer<String, String> producer;
  @AutoClose private Admin admin;
  private RedisCommands<String, String> redis;
  private HttpServer bank;
  private ProcessBuilder consumerCommand;
  private final Deque<Process> processes = new ArrayDeque<>();

  @Test
  void eachOrderIsPaidOnce() throws Exception {
    for (Moment moment : Moment.values()) {
      String order = moment + "/7";
      stallAt = moment;
      publish(order, 500);
      await(() -> stallAt == null);
      processes.pop().destroyForcibly().waitFor();
      // This saves the wait for the dead consumer's lease.
      List<Object> info = dedup("hapax:pay:" + order, "INFO", "WITHTOKENS");
      String token = (String) info.get(info.indexOf("token") + 1);
      dedup("hapax:pay:" + order, "RENEW", token, "1");
      processes.push(consumerCommand.start());
      if (moment == Moment.BEFORE) {
        // Only an operator can know that the bank will never book this request.
        await(() -> failedLookups.get() >= 2);
        assertEquals(List.of(), ledger);
        dedup("hapax:pay:" + order, "ABANDON", token);
      }
      awaitCommit(endOf("payments") - 1);
      assertEquals(1, Collections.frequency(ledger, "pay:" + order));
      awaitCommit(publish(order, 500));
    }

    // The bank answers 504, and books the payment only after the reconciler has asked.
    failedLookups.set(0);
    timesOut = true;
    long late = publish("late", 500);
    await(() -> failedLookups.get() >= 2 || ledger.contains("pay:late"));
    ledger.add("pay:late");
    awaitCommit(late);
    assertEquals(1, Collections.frequency(ledger, "pay:late"));
    assertEquals(0, endOf("payments-dead"));

    publish("AFTER/7", 900);
    publish("", 500);
    publish("x".repeat(900_000), 500);
    publish("x ".repeat((1 << 19) - 100));
    awaitCommit(publish("not JSON"));
    assertEquals(5, endOf("payments-dead"));

    // While Hapax refuses claims, the message stays with the broker.
    redis.configSet("maxmemory", "1");
    long delayed = publish("delayed", 500);
    await(() -> log().contains("StoreUnavailableException"));
    redis.configSet("maxmemory", "0");
    awaitCommit(delayed);
    assertEquals(List.of("pay:BEFORE/7", "pay:AFTER/7", "pay:late", "pay:delayed"), ledger);
  }

  @BeforeEach
  void start(EmbeddedKafkaBroker broker) throws Exception {
    Map<String, Object> kafka = Map.of("bootstrap.servers", broker.getBrokersAsString());
    admin = Admin.create(kafka);
    producer = new KafkaProducer<>(kafka, new StringSerializer(), new StringSerializer());
    bank = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    bank.createContext("/payments", this::serveBank);
    bank.start();

    String url = "redis://127.0.0.1:" + startServer();
    redis = client.connect(RedisURI.create(url)).sync();
    // With an instance id, the next consumer need not wait until the broker misses the last one.
    consumerCommand =
        logged(
            "java",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            Application.class.getName(),
            "--logging.level.payments=info",
            "--spring.kafka.bootstrap-servers=" + broker.getBrokersAsString(),
            "--spring.kafka.consumer.properties.group.instance.id=only");
    Map<String, String> environment = consumerCommand.environment();
    environment.put("CLASSPATH", System.getProperty("java.class.path"));
    environment.put("HAPAX_URL", url);
    environment.put("BANK_URL", "http://127.0.0.1:" + bank.getAddress().getPort());
    environment.put("RECONCILE_AFTER_SECONDS", "0.001");
    environment.put("RETRY_PAUSE_MS", "200");
    processes.push(consumerCommand.start());
  }

  private int startServer() throws Exception {
    var command =
        new ArrayList<>(List.of(System.getenv().getOrDefault("HAPAX_SERVER", "hapax-server")));
    Collections.addAll(command, "--dir", directory + "/data", "--dedup-grace-period", "0");
    // A socket that is bound but does not listen keeps the port from others, and lets the server
    // have it.
    try (var holder = new Socket()) {
      holder.setReuseAddress(true);
      holder.bind(new InetSocketAddress("127.0.0.1", 0));
      Collections.addAll(command, "--bind", "127.0.0.1", "--port", "" + holder.getLocalPort());
      processes.push(logged(command.toArray(String[]::new)).start());
      await(() -> log().contains("Ready to accept"));
      return holder.getLocalPort();
    }
  }

  @AfterEach
  void stop() {
    processes.forEach(process -> process.destroyForcibly().onExit().join());
    bank.stop(0);
  }

  private void serveBank(HttpExchange exchange) throws IOException {
    int status = 201;
    if (exchange.getRequestMethod().equals("GET")) {
      status =
          ledger.contains(exchange.getRequestURI().getPath().substring("/payments/".length()))
              ? 200
              : 404;
      failedLookups.addAndGet(status == 404 ? 1 : 0);
    } else if (timesOut) {
      timesOut = false;
      status = 504;
    } else {
      if (stallAt != Moment.BEFORE) {
        ledger.add(
            JsonMapper.shared().readTree(exchange.getRequestBody()).get("reference").asString());
      }
      if (stallAt != null) {
        stallAt = null;
        return;
      }
    }
    try (exchange) {
      exchange.sendResponseHeaders(status, 0);
      exchange.getResponseBody().write("{}".getBytes(UTF_8));
    }
  }

  private long publish(String order, int cents) throws Exception {
    return publish("{\"order\": \"%s\", \"cents\": %d}".formatted(order, cents));
  }

  private long publish(String message) throws Exception {
    return producer.send(new ProducerRecord<>("payments", message)).get().offset();
  }

  private void awaitCommit(long offset) throws Exception {
    await(() ->
        admin
            .listConsumerGroupOffsets("payments")
            .partitionsToOffsetAndMetadata()
            .get()
            .values()
            .stream()
            .anyMatch(next -> next.offset() > offset));
  }

  private long endOf(String topic) throws Exception {
    var partition = new TopicPartition(topic, 0);
    return admin
        .listOffsets(Map.of(partition, OffsetSpec.latest()))
        .partitionResult(partition)
        .get()
        .offset();
  }

  private List<Object> dedup(String... words) {
    return redis.dispatch(
        Keyword.DEDUP,
        new ArrayOutput<>(StringCodec.UTF8),
        new CommandArgs<>(StringCodec.UTF8).addValues(words));
  }

  private ProcessBuilder logged(String... command) {
    return new ProcessBuilder(command)
        .redirectErrorStream(true)
        .redirectOutput(ProcessBuilder.Redirect.appendTo(directory.resolve("log").toFile()));
  }

  private String log() throws IOException {
    return Files.readString(directory.resolve("log"));
  }

  private void await(Callable<Boolean> condition) throws Exception {
    while (!condition.call()) {
      assertTrue(processes.stream().allMatch(Process::isAlive), log());
      Thread.sleep(200);
    }
  }
}

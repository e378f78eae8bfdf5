package io.github.hapaxkv;

import static io.github.hapaxkv.Clients.PASSWORD;
import static io.github.hapaxkv.Kit.HOST;
import static io.github.hapaxkv.Kit.NONE;
import static io.github.hapaxkv.Kit.await;
import static io.github.hapaxkv.Kit.inThread;
import static io.github.hapaxkv.Kit.newKey;
import static io.github.hapaxkv.Kit.options;
import static io.github.hapaxkv.Kit.send;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.hapaxkv.Clients.Library;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Real nodes, with Hapax and each Redis client at their default settings, or with long timeouts.
 */
class FailoverTest {
  @AutoClose private final Clients clients = new Clients();
  private final Map<Hapax, Store> applications = new LinkedHashMap<>();

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void operationsOutliveTheirLeader(boolean cluster) throws Exception {
    List<Server> nodes = clients.startGroup(3, "--cluster-enabled", cluster ? "yes" : "no");
    Server hung = leaderOf(nodes);
    // The node that will hang is the first that a client knows.
    Collections.swap(nodes, 0, nodes.indexOf(hung));
    for (Library library : Library.values()) {
      startApplication(
          cluster
              ? clients.cluster(library, nodes, PASSWORD)
              : clients.sentinel(library, nodes, PASSWORD));
    }
    if (Clients.WITH_SPRING) {
      Clients.ofSpring(cluster, nodes, PASSWORD).forEach(this::startApplication);
    }
    runThrough(() -> {
      hung.signal("STOP");
      tryBeforeTheElection();
    });
    hung.signal("CONT");
    runThrough(() -> await(() -> leaderOf(nodes).says("OK", "FAILOVER")));
    runThrough(() -> leaderOf(nodes).close());
  }

  @Test
  void operationsFollowTheirSlotsToANewGroup() throws Exception {
    List<Server> first = clients.startTwoGroups(); // a lone group admits no other
    Server source = first.get(0);
    for (Library library : Library.values()) {
      startApplication(clients.cluster(library, first, PASSWORD));
    }
    Server target =
        clients
            .startGroup(1, "--cluster-enabled", "yes", "--cluster-join", HOST + ":" + source.port)
            .get(0);
    await(() ->
        source.says("cluster_groups:3", "CLUSTER", "INFO")
            && target.says("cluster_groups:3", "CLUSTER", "INFO"));
    Object group = send(target.admin, "CLUSTER", "MYSHARDID");
    runThrough(() -> await(() -> source.says("8191", "CLUSTER", "MOVESLOTS", 0, 8191, group)));
    assertNotEquals(0L, send(target.admin, "DBSIZE"));
  }

  private void startApplication(Store store) {
    applications.put(clients.keep(Hapax.create(store)), store);
  }

  /**
   * The first try of each store uses up its idle connections, so the others wait in the handshake
   * of the leader that hangs. They must end all the same.
   */
  private void tryBeforeTheElection() throws Exception {
    List<Future<?>> tries = new ArrayList<>();
    for (Store store : applications.values()) {
      tries.add(
          inThread(() -> {
            for (int i = 0; i < 6; i++) {
              try {
                store.send(Command.of("EXISTS", "key"), Time.nowMs() + 50);
              } catch (CommandException e) {
                assertTrue(e.isTransient(), e.toString());
              }
            }
            return null;
          }));
    }
    for (Future<?> one : tries) {
      one.get();
    }
  }

  private interface Fault {
    void happen() throws Exception;
  }

  /**
   * Causes a fault while each application has more running operations than Jedis has connections.
   */
  private void runThrough(Fault fault) throws Exception {
    int each = 12;
    var working = new CountDownLatch(each * applications.size());
    var happened = new CountDownLatch(1);
    List<Future<String>> calls = new ArrayList<>();
    for (Hapax hapax : applications.keySet()) {
      for (int i = 0; i < each; i++) {
        boolean renews = i == each - 1;
        RunOptions<String> options =
            renews
                ? options(Mode.HOLD).lease(Duration.ofSeconds(3)).build()
                : options(List.of(Mode.values()).get(i % 3)).build();
        var runs = new AtomicInteger();
        calls.add(
            inThread(() -> {
              String key = newKey();
              retried(() ->
                  hapax.run(
                      key,
                      NONE,
                      options,
                      op -> {
                        working.countDown();
                        happened.await();
                        if (renews) {
                          Kit.awaitRenewal(applications.get(hapax), key);
                        }
                        return "run " + runs.incrementAndGet();
                      }));
              return retried(() -> hapax.run(key, NONE, options, Kit::mustNotRun));
            }));
      }
    }
    working.await();
    fault.happen();
    happened.countDown();
    for (Future<String> call : calls) {
      assertEquals("run 1", call.get());
    }
  }

  /**
   * On a busy machine an election can outlast the store timeout. An application then retries, as
   * here.
   */
  private static String retried(Callable<Result<String>> call) throws Exception {
    while (true) {
      try {
        return call.call().value();
      } catch (StoreUnavailableException | NotRecordedException | InProgressException e) {
        Thread.sleep(50);
      }
    }
  }

  private static Server leaderOf(List<Server> nodes) throws InterruptedException {
    while (true) {
      for (Server node : nodes) {
        if (node.says("min_slaves_good_slaves:2", "INFO", "replication")) {
          return node;
        }
      }
      Thread.sleep(50);
    }
  }
}

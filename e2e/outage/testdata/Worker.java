import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import io.github.hapaxkv.Codec;
import io.github.hapaxkv.Fingerprint;
import io.github.hapaxkv.Hapax;
import io.github.hapaxkv.InProgressException;
import io.github.hapaxkv.JedisStore;
import io.github.hapaxkv.Mode;
import io.github.hapaxkv.RunOptions;
import io.github.hapaxkv.StoreUnavailableException;
import io.github.hapaxkv.Verdict;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.URLConnection;
import java.util.concurrent.Executors;
import redis.clients.jedis.RedisClient;

/** Worker PORT runs the operations that are posted to it: see the type process of the test. */
public class Worker {
  public static void main(String[] args) throws IOException {
    Hapax hapax =
        Hapax.create(JedisStore.of(RedisClient.create(URI.create(System.getenv("STORE_URL")))));
    RunOptions<byte[]> lease = RunOptions.builder(Codec.bytes()).mode(Mode.LEASE).build();
    RunOptions<byte[]> hold =
        RunOptions.builder(Codec.bytes())
            .reconciler(attempt -> {
              post("/reconcile", attempt.id());
              return Verdict.didNotHappen();
            })
            .build();
    HttpServer server =
        HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])), 0);
    server.createContext("/lease", exchange -> run(hapax, lease, exchange));
    server.createContext("/hold", exchange -> run(hapax, hold, exchange));
    server.setExecutor(Executors.newCachedThreadPool());
    server.start();
  }

  private static void run(Hapax hapax, RunOptions<byte[]> options, HttpExchange exchange)
      throws IOException {
    String key = exchange.getRequestHeaders().getFirst("Idempotency-Key");
    try {
      hapax.run(key, Fingerprint.none(), options, op -> post("/", key));
      answer(exchange, 200, "");
    } catch (InProgressException e) {
      answer(exchange, 409, "in-progress");
    } catch (RuntimeException e) {
      answer(exchange, e instanceof StoreUnavailableException ? 503 : 500, e.toString());
    }
  }

  private static void answer(HttpExchange exchange, int status, String text) throws IOException {
    try (exchange) {
      exchange.sendResponseHeaders(status, 0);
      exchange.getResponseBody().write(text.getBytes(UTF_8));
    }
  }

  private static byte[] post(String path, String key) throws IOException {
    URLConnection call = URI.create(System.getenv("WORK_URL") + path).toURL().openConnection();
    call.setDoOutput(true);
    call.getOutputStream().write(key.getBytes(UTF_8));
    return call.getInputStream().readAllBytes();
  }
}

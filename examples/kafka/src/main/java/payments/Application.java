package payments;

import io.github.hapaxkv.Hapax;
import io.github.hapaxkv.KeyReusedException;
import io.github.hapaxkv.LettuceStore;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import org.apache.kafka.common.TopicPartition;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;

/** Pays each order of the topic "payments" once. docs/guides/brokers.md explains it. */
@SpringBootApplication
public class Application {
  private static final Logger log = LoggerFactory.getLogger(Application.class);

  public static void main(String[] args) {
    SpringApplication.run(Application.class, args);
  }

  @Bean
  RedisClient redis() {
    return RedisClient.create();
  }

  @Bean
  Hapax hapax(RedisClient redis, @Value("${HAPAX_URL:redis://localhost:6379}") String url) {
    return Hapax.create(LettuceStore.of(redis, RedisURI.create(url)));
  }

  /** Spring's own handler would try ten times without a pause, and then skip the payment. */
  @Bean
  DefaultErrorHandler errorHandler(KafkaTemplate<?, ?> kafka) {
    var deadLetters =
        new DeadLetterPublishingRecoverer(
            kafka, (message, error) -> new TopicPartition("payments-dead", -1));
    var everyFiveSeconds = new FixedBackOff(5000, FixedBackOff.UNLIMITED_ATTEMPTS);
    var handler = new DefaultErrorHandler(deadLetters, everyFiveSeconds);
    handler.addNotRetryableExceptions(KeyReusedException.class, IllegalArgumentException.class);
    handler.setRetryListeners(
        (message, error, tries) ->
            log.warn("failed: {}: {}", message.value(), String.valueOf(error.getCause())));
    return handler;
  }
}

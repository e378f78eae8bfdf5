package payments;

import io.github.hapaxkv.KeyReusedException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ConsumerRecordRecoverer;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;

/** Pays each order of the topic "payments" once. docs/brokers.md explains it. */
@SpringBootApplication
public class Application {
  private static final Logger log = LoggerFactory.getLogger(Application.class);

  /** Kafka takes 1 MB. A copy can grow: invalid UTF-8 triples, and the error adds headers. */
  private static final int MAX_COPIED_BYTES = 250_000;

  public static void main(String[] args) {
    SpringApplication.run(Application.class, args);
  }

  /** Spring's own handler would try ten times without a pause, and then skip the payment. */
  @Bean
  DefaultErrorHandler errorHandler(
      KafkaTemplate<String, String> kafka, @Value("${RETRY_PAUSE_MS:5000}") long pauseMs) {
    var forever = new FixedBackOff(pauseMs, FixedBackOff.UNLIMITED_ATTEMPTS);
    var handler = new DefaultErrorHandler(deadLetters(kafka), forever);
    handler.addNotRetryableExceptions(KeyReusedException.class, IllegalArgumentException.class);
    handler.setRetryListeners((message, error, tries) ->
        log.warn("failed: {}: {}", positionOf(message), String.valueOf(error.getCause())));
    return handler;
  }

  /**
   * Of a large message, only the position is sent. If Kafka refused the dead letter, Spring would
   * try again forever and block the partition.
   */
  private static ConsumerRecordRecoverer deadLetters(KafkaTemplate<String, String> kafka) {
    var publisher =
        new DeadLetterPublishingRecoverer(
            kafka, (message, error) -> new TopicPartition("payments-dead", -1));
    return (message, error) -> {
      if (sizeOf(message) <= MAX_COPIED_BYTES) {
        publisher.accept(message, error);
      } else {
        kafka.send("payments-dead", "too large to copy: " + positionOf(message)).join();
      }
    };
  }

  private static long sizeOf(ConsumerRecord<?, ?> message) {
    long bytes = (long) message.serializedKeySize() + message.serializedValueSize();
    for (Header header : message.headers()) {
      bytes += header.key().length() + (header.value() == null ? 0 : header.value().length);
    }
    return bytes;
  }

  private static String positionOf(ConsumerRecord<?, ?> message) {
    return message.topic() + "-" + message.partition() + "@" + message.offset();
  }
}

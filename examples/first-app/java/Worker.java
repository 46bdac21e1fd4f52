// Takes email addresses from a queue, and acknowledges each one. See docs/guides/queues.md.

import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

void main() {
  System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
  Map<String, Object> settings =
      Map.of(
          "bootstrap.servers", "localhost:9092",
          "group.id", "mailers",
          "share.acknowledgement.mode", "explicit");
  var deserializer = new StringDeserializer();

  try (var consumer = new KafkaShareConsumer<>(settings, deserializer, deserializer)) {
    consumer.subscribe(List.of("emails"));
    while (true) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) {
        AcknowledgeType outcome = process(record.value());
        consumer.acknowledge(record, outcome);
        int count = record.deliveryCount().orElseThrow();
        System.out.printf("%s, delivery %d: %s%n", record.value(), count, outcome.name());
      }

      // If a commit fails, its records may be delivered again.
      for (var result : consumer.commitSync().values()) {
        result.ifPresent(error -> System.err.println("cannot acknowledge: " + error));
      }
    }
  }
}

AcknowledgeType process(String address) {
  try {
    sendEmail(address);
    return AcknowledgeType.ACCEPT;
  } catch (IOException _) {
    // A later attempt may succeed.
    return AcknowledgeType.RELEASE;
  } catch (IllegalArgumentException _) {
    return AcknowledgeType.REJECT;
  }
}

/** Stands in for the real work. */
void sendEmail(String address) throws IOException {
  if (address == null || !address.contains("@")) {
    throw new IllegalArgumentException("not an address");
  }
  if (address.endsWith("@down.example")) {
    throw new IOException("the mail server is down");
  }
}

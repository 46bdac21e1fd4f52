// Writes a greeting, and reads the topic in a consumer group until that greeting arrives.

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

final String BROKERS = "localhost:9092";
final String TOPIC = "greetings";
final String GREETING = "hello from Java";

void main() throws Exception {
  System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
  produce();
  consume();
}

void produce() throws Exception {
  Map<String, Object> settings = Map.of("bootstrap.servers", BROKERS);
  var serializer = new StringSerializer();

  try (var producer = new KafkaProducer<>(settings, serializer, serializer)) {
    // get() waits for the broker's acknowledgment, and throws if the write has failed.
    producer.send(new ProducerRecord<>(TOPIC, GREETING)).get();
  }
}

void consume() {
  Map<String, Object> settings =
      Map.of(
          "bootstrap.servers", BROKERS,
          "group.id", "hello-java",
          "auto.offset.reset", "earliest");
  var deserializer = new StringDeserializer();

  // Closing the consumer commits its offsets and leaves the group.
  try (var consumer = new KafkaConsumer<>(settings, deserializer, deserializer)) {
    consumer.subscribe(List.of(TOPIC));
    boolean hasArrived = false;
    while (!hasArrived) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) {
        IO.println(record.value());
        hasArrived |= GREETING.equals(record.value());
      }
    }
  }
}

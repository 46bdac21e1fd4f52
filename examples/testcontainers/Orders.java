// Starts millrace.invalid/dev with the Kafka module. See docs/guides/testcontainers.md.

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

final String IMAGE =
        System.getenv().getOrDefault("DEV_IMAGE", "millrace.invalid/dev:0.1.0");

void main() throws Exception {
    var image = DockerImageName.parse(IMAGE).asCompatibleSubstituteFor("apache/kafka");
    try (var kafka = new KafkaContainer(image).withExposedPorts(9092, 8081)) {
        kafka.start();

        var registry = "http://" + kafka.getHost() + ":" + kafka.getMappedPort(8081);
        try (var subjects = URI.create(registry + "/subjects").toURL().openStream()) {
            IO.println("subjects: " + new String(subjects.readAllBytes()));
        }

        produce(kafka.getBootstrapServers());
        consume(kafka.getBootstrapServers());
    }
}

void produce(String bootstrap) throws Exception {
    Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<>(config, text, text)) {
        producer.send(new ProducerRecord<>("orders", "two coffees")).get();
    }
}

void consume(String bootstrap) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", bootstrap, "group.id", "kitchen", "auto.offset.reset", "earliest");
    var text = new StringDeserializer();
    try (var consumer = new KafkaConsumer<>(config, text, text)) {
        consumer.subscribe(List.of("orders"));
        for (var order : consumer.poll(Duration.ofSeconds(30))) {
            IO.println("received: " + order.value());
        }
    }
}

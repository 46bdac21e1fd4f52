package dev.millrace.sql;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.flink.util.ExceptionUtils;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.TransactionListing;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** The client settings, and the requests that the runner itself sends to the brokers. */
public final class Cluster {
  /** Starts the settings of --command-config that are for the schema registry. */
  public static final String REGISTRY_PREFIX = "schema.registry.";

  private static final int API_TIMEOUT_MS = 15_000;
  private static final int SAMPLE_SIZE = 200;
  private static final Duration SAMPLE_TIMEOUT = Duration.ofSeconds(10);

  private final Map<String, String> settings = new HashMap<>();
  private final Admin admin;

  public Cluster(Options options) {
    if (options.has("command-config")) {
      load(Path.of(options.get("command-config")).toAbsolutePath());
    }
    if (options.has("bootstrap-server")) {
      settings.put("bootstrap.servers", options.get("bootstrap-server"));
    }
    if (!settings.containsKey("bootstrap.servers")) {
      throw new UserError("missing required option --bootstrap-server; see --help");
    }
    // Flink's sources would otherwise read aborted records.
    settings.putIfAbsent("isolation.level", "read_committed");
    settings.putIfAbsent("allow.auto.create.topics", "false");
    Map<String, Object> adminSettings = new HashMap<>(settings);
    adminSettings.put("default.api.timeout.ms", API_TIMEOUT_MS);
    adminSettings.put("request.timeout.ms", API_TIMEOUT_MS);
    admin = Admin.create(adminSettings);
  }

  public static Properties read(Path file) {
    Properties properties = new Properties();
    try (InputStream in = Files.newInputStream(file)) {
      properties.load(in);
    } catch (IOException error) {
      throw new UserError("cannot read %s: %s", file, error);
    }
    return properties;
  }

  /** Returns whether the cause of an error is that the brokers did not respond in time. */
  public static boolean isTimeout(Throwable error) {
    return ExceptionUtils.findThrowable(error, TimeoutException.class).isPresent();
  }

  /** Credentials become references to the file, which keeps them out of plans, logs and state. */
  private void load(Path file) {
    Properties properties = read(file);
    properties.keySet().removeIf(name -> name.toString().startsWith(REGISTRY_PREFIX));
    boolean hasProviders = properties.containsKey("config.providers");
    for (String name : properties.stringPropertyNames()) {
      boolean isReference = !hasProviders && name.matches("(sasl|ssl)\\..*");
      String reference = "${file:" + file + ":" + name + "}";
      settings.put(name, isReference ? reference : properties.getProperty(name));
    }
    if (!hasProviders) {
      settings.put("config.providers", "file");
      settings.put(
          "config.providers.file.class",
          "org.apache.kafka.common.config.provider.FileConfigProvider");
    }
  }

  public Map<String, String> settings() {
    return settings;
  }

  public String id() {
    return await("describe the cluster", admin.describeCluster().clusterId());
  }

  public Set<String> topics() {
    return await("list the topics", admin.listTopics().names());
  }

  /** Returns the ID of each topic, by name. */
  public Map<String, String> topicIds() {
    Map<String, String> ids = new HashMap<>();
    await("list the topics", admin.listTopics().listings())
        .forEach(topic -> ids.put(topic.name(), topic.topicId().toString()));
    return ids;
  }

  /** Creates a topic with the brokers' defaults. */
  public void createTopic(String name, boolean isCompacted) {
    NewTopic topic = new NewTopic(name, Optional.empty(), Optional.empty());
    topic.configs(isCompacted ? Map.of("cleanup.policy", "compact") : Map.of());
    KafkaFuture<Void> created = admin.createTopics(List.of(topic)).all();
    if (!(created.toCompletionStage().handle((_, error) -> error).toCompletableFuture().join()
        instanceof TopicExistsException)) {
      await("create topic " + name, created);
    }
  }

  /** Returns the first records of a topic. */
  public List<ConsumerRecord<byte[], byte[]>> sample(String topic) {
    List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
    var bytes = new ByteArrayDeserializer();
    Map<String, Object> consumerSettings = new HashMap<>(settings);
    consumerSettings.remove("group.id");
    // A follower may not have reached the end offsets yet.
    consumerSettings.remove("client.rack");
    try (var consumer = new KafkaConsumer<>(consumerSettings, bytes, bytes)) {
      var partitions =
          consumer.partitionsFor(topic, SAMPLE_TIMEOUT).stream()
              .map(partition -> new TopicPartition(topic, partition.partition()))
              .toList();
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      var ends = consumer.endOffsets(partitions, SAMPLE_TIMEOUT);
      Instant deadline = Instant.now().plus(SAMPLE_TIMEOUT);
      while (records.size() < SAMPLE_SIZE
          && Instant.now().isBefore(deadline)
          && partitions.stream().anyMatch(it -> consumer.position(it) < ends.get(it))) {
        consumer.poll(Duration.ofMillis(200)).forEach(records::add);
      }
    }
    return records;
  }

  /** Aborts the open transactions whose IDs start with {@code prefix}, and returns their number. */
  public int abortTransactions(String prefix) {
    var open = new ListTransactionsOptions().filterStates(List.of(TransactionState.ONGOING));
    List<String> ids =
        await("list the open transactions", admin.listTransactions(open).all()).stream()
            .map(TransactionListing::transactionalId)
            .filter(id -> id.startsWith(prefix))
            .toList();
    if (!ids.isEmpty()) {
      await("abort the open transactions", admin.fenceProducers(ids).all());
    }
    return ids.size();
  }

  <T> T await(String action, KafkaFuture<T> result) {
    try {
      return result.get();
    } catch (ExecutionException | InterruptedException error) {
      String servers = settings.get("bootstrap.servers");
      throw new UserError("cannot %s at %s: %s", action, servers, UserError.describe(error))
          .causedBy(error);
    }
  }
}

package dev.millrace.sql.plan;

import dev.millrace.sql.UserError;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.DescribeTopicsOptions;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.InvalidOffsetException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.slf4j.LoggerFactory;

/**
 * Asks the brokers whether partitions have records that a source has not read yet.
 *
 * <p>Flink's offset for a partition is the one after the last record that it has read. That may be
 * below the high watermark although nothing is left to read, because transaction markers, aborted
 * records and compacted records have offsets too. The probe fetches such a range to find out.
 */
final class GapProbe {
  private static final long INTERVAL_MS = 1000;
  private static final long WARNING_INTERVAL_MS = 60_000;
  private static final Duration LIST_TIMEOUT = Duration.ofSeconds(5);
  private static final Duration FETCH_TIMEOUT = Duration.ofMillis(500);

  /**
   * A range of offsets without a record. {@code from} is the source's offset, which may be one of
   * the negative constants of {@link KafkaPartitionSplit}. {@code to} is exclusive.
   */
  record Gap(long from, long to, boolean reachesEnd) {}

  /**
   * The gaps that the brokers confirmed after {@code startedAtMs}. It omits the partitions whose
   * probe failed.
   */
  record Result(Map<TopicPartition, Gap> gaps, long startedAtMs) {}

  private final Properties settings = new Properties();
  private final ExecutorService thread = Executors.newSingleThreadExecutor(GapProbe::newThread);

  private Admin admin;

  // Only the probe's thread uses these fields. It creates the consumer when it needs it.
  private Throwable lastError;
  private long lastSuccessOrWarningMs = System.currentTimeMillis();
  private KafkaConsumer<byte[], byte[]> consumer;
  private boolean isClosed;

  GapProbe(Properties sourceSettings) {
    settings.putAll(sourceSettings);
    // One record ends a gap, so a larger fetch would be wasted.
    settings.setProperty("max.partition.fetch.bytes", "65536");
    // Only the leader may confirm a gap.
    settings.remove("client.rack");
  }

  /**
   * Creates the probe's thread, which may outlive its job. Flink's own thread factory would end the
   * process after an error, and the job's class loader is closed when the job ends.
   */
  private static Thread newThread(Runnable task) {
    Thread thread = new Thread(task, "gap-probe");
    thread.setDaemon(true);
    thread.setContextClassLoader(GapProbe.class.getClassLoader());
    return thread;
  }

  /** Waits for the interval, and then extends the gaps as far as one fetch allows. */
  CompletableFuture<Result> extend(Map<TopicPartition, Gap> gaps) {
    var later = CompletableFuture.delayedExecutor(INTERVAL_MS, TimeUnit.MILLISECONDS, thread);
    return CompletableFuture.supplyAsync(() -> run(gaps), later);
  }

  /** Returns the current IDs of those topics that the brokers can describe. */
  Map<String, String> topicIds(Set<String> topics) {
    Map<String, String> ids = new HashMap<>();
    describe(topics)
        .forEach((topic, description) -> {
          try {
            ids.put(topic, await(description).topicId().toString());
          } catch (CompletionException error) {
            LoggerFactory.getLogger(GapProbe.class).info("cannot describe {}", topic, error);
          }
        });
    return ids;
  }

  private Result run(Map<TopicPartition, Gap> gaps) {
    long startedAtMs = System.currentTimeMillis();
    if (isClosed) {
      return new Result(Map.of(), startedAtMs);
    }
    Map<TopicPartition, Gap> extended = new HashMap<>();
    try {
      probe(gaps, extended);
    } catch (RuntimeException error) {
      // The reader waits for this result, and Flink ends the process if such a future fails.
      lastError = error;
    }
    if (extended.size() == gaps.size()) {
      lastSuccessOrWarningMs = startedAtMs;
    } else if (startedAtMs - lastSuccessOrWarningMs >= WARNING_INTERVAL_MS) {
      lastSuccessOrWarningMs = startedAtMs;
      System.err.printf(
          "warning: cannot check the partitions %s for unread records, so they may hold back windows: %s%n",
          gaps.keySet().stream().filter(partition -> !extended.containsKey(partition)).toList(),
          UserError.describe(lastError));
    }
    return new Result(extended, startedAtMs);
  }

  /** Adds the result for each partition to {@code extended}. An error omits only its partition. */
  private void probe(Map<TopicPartition, Gap> gaps, Map<TopicPartition, Gap> extended) {
    Map<TopicPartition, Long> ends = highWatermarks(gaps.keySet());
    Map<TopicPartition, Long> positions = new HashMap<>();
    ends.forEach((partition, end) -> {
      Gap gap = gaps.get(partition);
      if (gap.to() >= end) {
        extended.put(partition, new Gap(gap.from(), gap.to(), true));
      } else {
        positions.put(partition, gap.to());
      }
    });
    nextRecords(positions)
        .forEach((partition, to) ->
            extended.put(
                partition, new Gap(gaps.get(partition).from(), to, to >= ends.get(partition))));
  }

  /**
   * Returns the high watermark of each partition. Unlike the last stable offset, it includes the
   * records of open transactions. A partition of a deleted topic has nothing to read, so its result
   * is below every offset.
   */
  private Map<TopicPartition, Long> highWatermarks(Set<TopicPartition> partitions) {
    Map<TopicPartition, Long> ends = new HashMap<>();
    Map<TopicPartition, OffsetSpec> request = new HashMap<>();
    // For a deleted topic, a request for offsets would only time out.
    var topics =
        describe(partitions.stream().map(TopicPartition::topic).collect(Collectors.toSet()));
    for (TopicPartition partition : partitions) {
      try {
        if (partition.partition() < countPartitions(topics.get(partition.topic()))) {
          request.put(partition, OffsetSpec.latest());
        } else {
          ends.put(partition, Long.MIN_VALUE);
        }
      } catch (CompletionException error) {
        lastError = error;
      }
    }
    if (request.isEmpty()) {
      return ends;
    }
    var options = new ListOffsetsOptions().timeoutMs((int) LIST_TIMEOUT.toMillis());
    var offsets = admin().listOffsets(request, options);
    for (TopicPartition partition : request.keySet()) {
      try {
        ends.put(partition, await(offsets.partitionResult(partition)).offset());
      } catch (CompletionException error) {
        lastError = error;
      }
    }
    return ends;
  }

  private static int countPartitions(KafkaFuture<TopicDescription> topic) {
    try {
      return await(topic).partitions().size();
    } catch (CompletionException error) {
      if (error.getCause() instanceof UnknownTopicOrPartitionException) {
        return 0;
      }
      throw error;
    }
  }

  private Map<String, KafkaFuture<TopicDescription>> describe(Set<String> topics) {
    var options = new DescribeTopicsOptions().timeoutMs((int) LIST_TIMEOUT.toMillis());
    return topics.isEmpty() ? Map.of() : admin().describeTopics(topics, options).topicNameValues();
  }

  private static <T> T await(KafkaFuture<T> result) {
    return result.toCompletionStage().toCompletableFuture().join();
  }

  private synchronized Admin admin() {
    if (admin == null) {
      admin = Admin.create(settings);
    }
    return admin;
  }

  /**
   * Returns the offset of each partition's next record, or the consumer's position if one fetch
   * finds no record.
   */
  private Map<TopicPartition, Long> nextRecords(Map<TopicPartition, Long> positions) {
    Map<TopicPartition, Long> next = new HashMap<>();
    var records = fetch(positions);
    for (TopicPartition partition : positions.keySet()) {
      var found = records.records(partition);
      try {
        next.put(
            partition,
            found.isEmpty()
                ? consumer.position(partition, LIST_TIMEOUT)
                : found.getFirst().offset());
      } catch (KafkaException error) {
        lastError = error;
      }
    }
    return next;
  }

  /** Fetches once, and removes the positions that the brokers reject. */
  private ConsumerRecords<byte[], byte[]> fetch(Map<TopicPartition, Long> positions) {
    if (positions.isEmpty()) {
      return ConsumerRecords.empty();
    }
    if (consumer == null) {
      consumer = new KafkaConsumer<>(settings);
    }
    consumer.assign(positions.keySet());
    positions.forEach((partition, position) -> {
      if (position >= 0) {
        consumer.seek(partition, position);
      } else if (position == KafkaPartitionSplit.EARLIEST_OFFSET) {
        consumer.seekToBeginning(Set.of(partition));
      }
    });
    try {
      return consumer.poll(FETCH_TIMEOUT);
    } catch (InvalidOffsetException error) {
      lastError = error;
      if (!positions.keySet().removeAll(error.partitions())) {
        throw error;
      }
      return fetch(positions);
    }
  }

  /** Closes the clients in the background, once a running probe has ended. */
  void close() {
    thread.execute(() -> {
      isClosed = true;
      synchronized (this) {
        if (admin != null) {
          admin.close(Duration.ZERO);
        }
      }
      if (consumer != null) {
        consumer.close();
      }
    });
    thread.shutdown();
  }
}

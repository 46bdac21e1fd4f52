package dev.millrace.sql.plan;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.util.concurrent.ExecutorThreadFactory;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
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
  private static final Duration LIST_TIMEOUT = Duration.ofSeconds(5);
  private static final Duration FETCH_TIMEOUT = Duration.ofMillis(500);

  /**
   * A range of offsets without a record. {@code from} is the source's offset, which may be one of
   * the negative constants of {@link KafkaPartitionSplit}. {@code to} is exclusive.
   */
  record Gap(long from, long to, boolean reachesEnd) {}

  /** The gaps that the brokers confirmed after {@code startedAtMs}. Empty during an outage. */
  record Result(Map<TopicPartition, Gap> gaps, long startedAtMs) {}

  private final Properties settings = new Properties();
  private final ExecutorService thread =
      Executors.newSingleThreadExecutor(new ExecutorThreadFactory("gap-probe"));

  // Only the probe's thread uses these fields. It creates the clients when it needs them.
  private Admin admin;
  private KafkaConsumer<byte[], byte[]> consumer;
  private boolean isClosed;

  GapProbe(Properties sourceSettings) {
    settings.putAll(sourceSettings);
    // One record ends a gap, so a larger fetch would be wasted.
    settings.setProperty("max.partition.fetch.bytes", "65536");
  }

  /** Waits for the interval, and then extends the gaps as far as one fetch allows. */
  CompletableFuture<Result> extend(Map<TopicPartition, Gap> gaps) {
    var later = CompletableFuture.delayedExecutor(INTERVAL_MS, TimeUnit.MILLISECONDS, thread);
    return CompletableFuture.supplyAsync(() -> run(gaps), later);
  }

  private Result run(Map<TopicPartition, Gap> gaps) {
    long startedAtMs = System.currentTimeMillis();
    try {
      return new Result(gaps.isEmpty() || isClosed ? Map.of() : probe(gaps), startedAtMs);
    } catch (KafkaException | ExecutionException | InterruptedException error) {
      // The source's own consumer meets the same error, and reports it.
      LoggerFactory.getLogger(GapProbe.class).info("cannot probe {}", gaps.keySet(), error);
      return new Result(Map.of(), startedAtMs);
    }
  }

  private Map<TopicPartition, Gap> probe(Map<TopicPartition, Gap> gaps)
      throws ExecutionException, InterruptedException {
    Map<TopicPartition, Long> ends = highWatermarks(gaps.keySet());
    Map<TopicPartition, Long> positions = new HashMap<>();
    gaps.forEach((partition, gap) -> positions.put(partition, gap.to()));
    positions.entrySet().removeIf(position -> position.getValue() >= ends.get(position.getKey()));
    if (!positions.isEmpty()) {
      skipToNextRecords(positions);
    }
    Map<TopicPartition, Gap> extended = new HashMap<>();
    gaps.forEach(
        (partition, gap) -> {
          long to = positions.getOrDefault(partition, gap.to());
          extended.put(partition, new Gap(gap.from(), to, to >= ends.get(partition)));
        });
    return extended;
  }

  /** Unlike the last stable offset, a high watermark includes the records of open transactions. */
  private Map<TopicPartition, Long> highWatermarks(Set<TopicPartition> partitions)
      throws ExecutionException, InterruptedException {
    if (admin == null) {
      admin = Admin.create(settings);
    }
    var request =
        partitions.stream()
            .collect(Collectors.toMap(partition -> partition, partition -> OffsetSpec.latest()));
    var options = new ListOffsetsOptions().timeoutMs((int) LIST_TIMEOUT.toMillis());
    return admin.listOffsets(request, options).all().get().entrySet().stream()
        .collect(Collectors.toMap(Map.Entry::getKey, end -> end.getValue().offset()));
  }

  /** Fetches once, and advances the positions of the partitions that return no record. */
  private void skipToNextRecords(Map<TopicPartition, Long> positions) {
    if (consumer == null) {
      consumer = new KafkaConsumer<>(settings);
    }
    consumer.assign(positions.keySet());
    positions.forEach(
        (partition, position) -> {
          if (position >= 0) {
            consumer.seek(partition, position);
          } else if (position == KafkaPartitionSplit.EARLIEST_OFFSET) {
            consumer.seekToBeginning(Set.of(partition));
          }
        });
    var records = consumer.poll(FETCH_TIMEOUT);
    positions.replaceAll(
        (partition, position) ->
            records.records(partition).isEmpty()
                ? consumer.position(partition, LIST_TIMEOUT)
                : records.records(partition).get(0).offset());
  }

  /** Closes the clients in the background, once a running probe has ended. */
  void close() {
    thread.execute(
        () -> {
          isClosed = true;
          if (admin != null) {
            admin.close(Duration.ZERO);
          }
          if (consumer != null) {
            consumer.close();
          }
        });
    thread.shutdown();
  }
}

package dev.millrace.sql.plan;

import dev.millrace.sql.UserError;
import dev.millrace.sql.plan.GapProbe.Gap;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.connector.kafka.source.reader.KafkaSourceReader;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.util.ExceptionUtils;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.kafka.common.TopicPartition;

/**
 * Wraps the reader of a Kafka source, so that it drops no record unnoticed. It marks a partition as
 * idle only if the brokers confirm that nothing is left to read, and it fails the job if the next
 * record of a partition has been deleted.
 */
final class TopicReader<T> implements SourceReader<T, KafkaPartitionSplit> {
  /** A checkpoint ID that Flink never uses. The connector discards what it stores under it. */
  private static final long NO_CHECKPOINT = -1;

  /**
   * The time for which obsolete splits hold back the watermark, so that the enumerator can first
   * assign the partitions of the recreated topic.
   */
  private static final long REASSIGNMENT_MS = 10_000;

  private final KafkaSourceReader<T> kafka;
  private final GapProbe probe;
  private final long idleTimeoutMs;
  private final IdlePartitions idlePartitions;
  private final long createdAtMs = System.currentTimeMillis();

  /** For each partition, the offsets that are known to hold no record. */
  private final Map<TopicPartition, Gap> gaps = new HashMap<>();

  /** The IDs that the job's input topics had when it started, by name. */
  private final Map<String, String> topicIds;

  /**
   * The IDs of the restored splits of recreated topics, which are not read. Flink keeps a watermark
   * for each of them.
   */
  private final Set<String> obsoleteSplits = new HashSet<>();

  private CompletableFuture<GapProbe.Result> nextResult;
  private boolean hasIdlePartitions;
  private boolean hasNewSplits;

  /** With an {@code idleTimeoutMs} of 0, no partition becomes idle. */
  TopicReader(
      KafkaSourceReader<T> kafka,
      GapProbe probe,
      long idleTimeoutMs,
      Map<String, String> topicIds) {
    this.topicIds = topicIds;
    this.kafka = kafka;
    this.probe = probe;
    this.idleTimeoutMs = idleTimeoutMs;
    idlePartitions = new IdlePartitions(idleTimeoutMs);
    nextResult = probe.extend(Map.of());
  }

  @Override
  public InputStatus pollNext(ReaderOutput<T> output) throws Exception {
    if (nextResult.isDone()) {
      GapProbe.Result result = nextResult.get();
      gaps.putAll(result.gaps());
      idlePartitions.update(result);
      if (result.startedAtMs() - createdAtMs > REASSIGNMENT_MS) {
        obsoleteSplits.forEach(output::releaseOutputForSplit);
        obsoleteSplits.clear();
      }
      markIdlePartitions(output);
      nextResult = probe.extend(quietPartitions());
    } else if (hasNewSplits
        || (hasIdlePartitions && idlePartitions.isStale(System.currentTimeMillis()))) {
      markIdlePartitions(output);
    }
    try {
      return kafka.pollNext(output);
    } catch (RuntimeException error) {
      ExceptionUtils.findThrowable(error, OffsetOutOfRangeException.class)
          .ifPresent(this::failIfRecordsAreMissing);
      throw error;
    }
  }

  private List<KafkaPartitionSplit> splits() {
    // After a snapshot without splits, the connector fails the next one with the same ID.
    boolean hasSplits = kafka.getNumberOfCurrentlyAssignedSplits() > 0;
    return hasSplits ? kafka.snapshotState(NO_CHECKPOINT) : List.of();
  }

  /** Returns the gaps of the partitions that have delivered no record since the previous call. */
  private Map<TopicPartition, Gap> quietPartitions() {
    Map<TopicPartition, Gap> quiet = new HashMap<>();
    for (KafkaPartitionSplit split : splits()) {
      Gap gap = gapAfter(split);
      long offset = split.getStartingOffset();
      if (gap == null) {
        gaps.put(split.getTopicPartition(), new Gap(offset, offset, false));
      } else {
        quiet.put(split.getTopicPartition(), gap);
      }
    }
    return quiet;
  }

  /** Returns null if the split has advanced since its gap was recorded. */
  private Gap gapAfter(KafkaPartitionSplit split) {
    Gap gap = gaps.get(split.getTopicPartition());
    return gap != null && gap.from() == split.getStartingOffset() ? gap : null;
  }

  private void markIdlePartitions(ReaderOutput<T> output) {
    hasNewSplits = false;
    hasIdlePartitions = false;
    if (idleTimeoutMs == 0) {
      return;
    }
    long nowMs = System.currentTimeMillis();
    // A reader without splits is idle too, once it has had the time to receive some.
    boolean isReaderIdle = nowMs - createdAtMs >= idleTimeoutMs;
    // Active partitions go first, because marking one as idle may advance the watermark at once.
    List<KafkaPartitionSplit> idle = new ArrayList<>();
    for (KafkaPartitionSplit split : splits()) {
      if (idlePartitions.isIdle(split.getTopicPartition(), split.getStartingOffset(), nowMs)) {
        idle.add(split);
      } else {
        isReaderIdle = false;
        output.createOutputForSplit(split.splitId()).markActive();
      }
    }
    idle.forEach(split -> output.createOutputForSplit(split.splitId()).markIdle());
    hasIdlePartitions = !idle.isEmpty();
    if (isReaderIdle) {
      output.markIdle();
    } else {
      output.markActive();
    }
  }

  /**
   * Fails the job without a restart if an offset is out of range. A split that still starts at
   * EARLIEST_OFFSET is exempt, because a restart looks up its log start offset again.
   */
  private void failIfRecordsAreMissing(OffsetOutOfRangeException error) {
    failIfTopicIsRecreated();
    for (KafkaPartitionSplit split : splits()) {
      Long offset = error.offsetOutOfRangePartitions().get(split.getTopicPartition());
      if (offset != null && split.getStartingOffset() != KafkaPartitionSplit.EARLIEST_OFFSET) {
        throw new SuppressRestartsException(
            new UserError(
                "topic %s, partition %d no longer has offset %d, which is the next to read: its "
                    + "records were deleted, or the topic was created again. To continue with the "
                    + "earliest record, give the table the option "
                    + "'properties.auto.offset.reset' = 'earliest'.",
                split.getTopic(), split.getPartition(), offset));
      }
    }
  }

  /** Keeps the offsets of a recreated topic from being saved with the ID of the old one. */
  private void failIfTopicIsRecreated() {
    probe
        .topicIds(topicIds.keySet())
        .forEach((topic, id) -> {
          if (!id.equals(topicIds.get(topic))) {
            throw new SuppressRestartsException(UserError.recreatedTopic(topic));
          }
        });
  }

  /**
   * Stores the end of each gap. Otherwise a partition whose last transaction marker has been
   * deleted by retention would seem to have lost a record.
   */
  @Override
  public List<KafkaPartitionSplit> snapshotState(long checkpoint) {
    failIfTopicIsRecreated();
    return kafka.snapshotState(checkpoint).stream().map(this::skipGap).toList();
  }

  private KafkaPartitionSplit skipGap(KafkaPartitionSplit split) {
    Gap gap = gapAfter(split);
    long end = split.getStoppingOffset().orElse(KafkaPartitionSplit.NO_STOPPING_OFFSET);
    return gap == null ? split : new KafkaPartitionSplit(split.getTopicPartition(), gap.to(), end);
  }

  @Override
  public CompletableFuture<Void> isAvailable() {
    return CompletableFuture.anyOf(kafka.isAvailable(), nextResult).thenApply(_ -> null);
  }

  @Override
  public void addSplits(List<KafkaPartitionSplit> splits) {
    hasNewSplits = true;
    List<KafkaPartitionSplit> current = TopicIdSerializer.withoutObsolete(splits);
    splits.forEach(split -> obsoleteSplits.add(split.splitId()));
    current.forEach(split -> obsoleteSplits.remove(split.splitId()));
    if (!current.isEmpty()) {
      kafka.addSplits(current);
    }
  }

  @Override
  public void start() {
    // If this check fails during a checkpoint, Flink restarts the job regardless. Repeating the
    // check here makes the failure final.
    failIfTopicIsRecreated();
    kafka.start();
  }

  @Override
  public void notifyNoMoreSplits() {
    kafka.notifyNoMoreSplits();
  }

  @Override
  public void notifyCheckpointComplete(long checkpoint) throws Exception {
    kafka.notifyCheckpointComplete(checkpoint);
  }

  @Override
  public void pauseOrResumeSplits(Collection<String> toPause, Collection<String> toResume) {
    kafka.pauseOrResumeSplits(toPause, toResume);
  }

  @Override
  public void close() throws Exception {
    probe.close();
    kafka.close();
  }
}

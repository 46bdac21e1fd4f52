package dev.millrace.sql.plan;

import static dev.millrace.sql.plan.FakeBrokers.FIRST;
import static dev.millrace.sql.plan.FakeBrokers.SECOND;
import static dev.millrace.sql.plan.FakeBrokers.fake;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.millrace.sql.UserError;
import dev.millrace.sql.plan.TopicIdSerializer.ObsoleteSplit;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.source.reader.synchronization.FutureCompletingBlockingQueue;
import org.apache.flink.connector.kafka.source.reader.KafkaSourceReader;
import org.apache.flink.connector.kafka.source.reader.fetcher.KafkaSourceFetcherManager;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.metrics.groups.UnregisteredMetricsGroup;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

class TopicReaderTest {
  /** The connector's reader without its consumer. It throws {@code error} if that is set. */
  private static final class FakeReader extends KafkaSourceReader<Object> {
    final List<KafkaPartitionSplit> splits = new ArrayList<>();
    RuntimeException error;

    FakeReader() {
      super(
          new FutureCompletingBlockingQueue<>(),
          new KafkaSourceFetcherManager(new FutureCompletingBlockingQueue<>(), null, _ -> {}),
          null,
          new Configuration(),
          fake(
              SourceReaderContext.class,
              (_, _, _) -> UnregisteredMetricsGroup.createSourceReaderMetricGroup()),
          null);
    }

    @Override
    public void addSplits(List<KafkaPartitionSplit> added) {
      splits.addAll(added);
    }

    @Override
    public int getNumberOfCurrentlyAssignedSplits() {
      return splits.size();
    }

    @Override
    public List<KafkaPartitionSplit> snapshotState(long checkpoint) {
      // The connector would store an immutable map, and fail once it has splits.
      assertFalse(splits.isEmpty(), "a snapshot without splits");
      return splits;
    }

    @Override
    public InputStatus pollNext(ReaderOutput<Object> output) {
      if (error != null) {
        throw error;
      }
      return InputStatus.NOTHING_AVAILABLE;
    }
  }

  private final FakeReader kafka = new FakeReader();
  private final Map<String, String> topicIds = new HashMap<>();
  private final TopicReader<Object> reader =
      new TopicReader<>(kafka, FakeBrokers.probe(), 0, topicIds);
  private final List<Object> releasedSplits = new ArrayList<>();

  @AfterEach
  void close() throws Exception {
    reader.close();
  }

  @Test
  void offsetOutOfRangeInARecreatedTopicNamesTheRecreation() {
    topicIds.put("orders", "old-id");
    failFetchAt(9);
    var error = assertThrows(SuppressRestartsException.class, () -> pollAfterProbe(0));
    assertTrue(UserError.describe(error).contains("--allow-state-loss"), UserError.describe(error));
  }

  @Test
  void offsetOutOfRangeBeforeTheFirstRecordOnlyRestartsTheJob() {
    failFetchAt(KafkaPartitionSplit.EARLIEST_OFFSET);
    assertThrows(OffsetOutOfRangeException.class, () -> pollAfterProbe(0));
  }

  @Test
  void obsoleteSplitHoldsBackTheWatermarkOnlyUntilItCouldBeReassigned() throws Exception {
    var reassigned = new KafkaPartitionSplit(FIRST, 0);
    var removed = new KafkaPartitionSplit(SECOND, 0);
    reader.addSplits(List.of(new ObsoleteSplit(reassigned), new ObsoleteSplit(removed)));
    pollAfterProbe(1000);
    assertEquals(List.of(), releasedSplits);

    reader.addSplits(List.of(reassigned));
    pollAfterProbe(11_000);
    assertEquals(List.of(removed.splitId()), releasedSplits);
  }

  @Test
  void readerWithoutSplitsSurvivesRepeatedProbes() throws Exception {
    pollAfterProbe(1000);
    pollAfterProbe(2000);
  }

  private void failFetchAt(long startingOffset) {
    reader.addSplits(List.of(new KafkaPartitionSplit(FIRST, startingOffset)));
    kafka.error = new OffsetOutOfRangeException(Map.of(FIRST, 9L));
  }

  /** Polls with the result of a probe that started this long after the reader's creation. */
  @SuppressWarnings("unchecked")
  private void pollAfterProbe(long ageMs) throws Exception {
    var result = new GapProbe.Result(Map.of(), (long) Fields.get(reader, "createdAtMs") + ageMs);
    Fields.set(reader, "nextResult", CompletableFuture.completedFuture(result));
    // Without an idle timeout, the reader calls only releaseOutputForSplit.
    reader.pollNext(
        fake(ReaderOutput.class, (_, _, arguments) -> releasedSplits.add(arguments[0])));
  }
}

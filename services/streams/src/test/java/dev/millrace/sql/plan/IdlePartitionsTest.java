package dev.millrace.sql.plan;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.millrace.sql.plan.GapProbe.Gap;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;

class IdlePartitionsTest {
  private static final TopicPartition PARTITION = new TopicPartition("clicks", 0);
  private static final Map<TopicPartition, Gap> AT_END = Map.of(PARTITION, new Gap(5, 6, true));

  private final IdlePartitions partitions = new IdlePartitions(30_000);
  private long nowMs;

  @Test
  void partitionWithNothingToReadIsIdleAfterTheTimeout() {
    assertFalse(isIdleAfter(30, AT_END));
    assertTrue(isIdleAfter(1, AT_END));
  }

  @Test
  void partitionWithABacklogIsNeverIdle() {
    assertFalse(isIdleAfter(100, Map.of(PARTITION, new Gap(5, 5, false))));
  }

  @Test
  void recordRestartsTheTimeout() {
    assertTrue(isIdleAfter(31, Map.of(PARTITION, new Gap(4, 4, true)), 4));
    assertFalse(partitions.isIdle(PARTITION, 5, nowMs));
    assertFalse(isIdleAfter(30, AT_END));
  }

  @Test
  void outageRestartsTheTimeout() {
    assertTrue(isIdleAfter(31, AT_END));
    assertFalse(isIdleAfter(1, Map.of()));
    assertFalse(isIdleAfter(30, AT_END));
  }

  @Test
  void pauseOfTheProcessRestartsTheTimeout() {
    assertTrue(isIdleAfter(31, AT_END));
    nowMs += IdlePartitions.MAX_PROBE_AGE_MS + 1;
    assertFalse(partitions.isIdle(PARTITION, 5, nowMs));
    assertFalse(isIdleAfter(30, AT_END));
  }

  private boolean isIdleAfter(int probes, Map<TopicPartition, Gap> gaps) {
    return isIdleAfter(probes, gaps, 5);
  }

  /** Applies one probe each second. */
  private boolean isIdleAfter(int probes, Map<TopicPartition, Gap> gaps, long offset) {
    for (int probe = 0; probe < probes; probe++) {
      nowMs += 1000;
      partitions.update(new GapProbe.Result(gaps, nowMs));
    }
    return partitions.isIdle(PARTITION, offset, nowMs);
  }
}

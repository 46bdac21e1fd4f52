package dev.millrace.sql.plan;

import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;

/**
 * Decides which partitions are idle. A partition is idle if consecutive probes by {@link GapProbe}
 * have found nothing to read in it for the whole idle timeout. A backlog, an open transaction, a
 * broker outage and a pause of this process all restart that timeout.
 */
final class IdlePartitions {
  /** The age at which a probe's result is stale, and no longer shows that a partition is idle. */
  static final long MAX_PROBE_AGE_MS = 10_000;

  private record Silence(long offset, long sinceMs) {}

  private final long timeoutMs;
  private Map<TopicPartition, Silence> silences = Map.of();
  private long probedAtMs;

  IdlePartitions(long timeoutMs) {
    this.timeoutMs = timeoutMs;
  }

  void update(GapProbe.Result probe) {
    Map<TopicPartition, Silence> previous = isStale(probe.startedAtMs()) ? Map.of() : silences;
    probedAtMs = probe.startedAtMs();
    silences = new HashMap<>();
    probe
        .gaps()
        .forEach((partition, gap) -> {
          Silence silence = previous.get(partition);
          if (gap.reachesEnd()) {
            boolean continues = silence != null && silence.offset() == gap.from();
            silences.put(partition, continues ? silence : new Silence(gap.from(), probedAtMs));
          }
        });
  }

  boolean isStale(long nowMs) {
    return nowMs - probedAtMs > MAX_PROBE_AGE_MS;
  }

  /** {@code offset} is the source's current offset, which may have advanced since the probe. */
  boolean isIdle(TopicPartition partition, long offset, long nowMs) {
    Silence silence = silences.get(partition);
    return silence != null
        && silence.offset() == offset
        && probedAtMs - silence.sinceMs() >= timeoutMs
        && !isStale(nowMs);
  }
}

package dev.millrace.sql.job;

import dev.millrace.sql.plan.CheckedDeserializer;
import java.time.Instant;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.LongStream;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.Gauge;
import org.apache.flink.metrics.Metric;
import org.apache.flink.metrics.MetricConfig;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.metrics.reporter.MetricReporter;
import org.apache.flink.metrics.reporter.MetricReporterFactory;

/** The metrics of a job in this process. A task's counters start from zero when it restarts. */
final class JobMetrics {
  private static final String LAG = "pendingRecords";
  private static final String LATE = "numLateRecordsDropped";
  private static final String RESTARTS = "numRestarts";
  private static final String WATERMARK = "currentInputWatermark";
  private static final String WRITTEN = "numRecordsSend";
  private static final Set<String> NAMES =
      Set.of(
          LAG,
          LATE,
          RESTARTS,
          WATERMARK,
          WRITTEN,
          CheckedDeserializer.READ_METRIC,
          CheckedDeserializer.SKIPPED_METRIC);
  private static final Map<String, JobMetrics> BY_JOB = new ConcurrentHashMap<>();

  private record Key(String name, String operator, String subtask) {}

  private final Map<Key, Metric> metrics = new ConcurrentHashMap<>();

  static JobMetrics register(String job) {
    JobMetrics metrics = new JobMetrics();
    BY_JOB.put(job, metrics);
    return metrics;
  }

  long restarts() {
    return values(RESTARTS).sum();
  }

  String counts() {
    return "read=%d written=%d late=%d skipped=%d restarts=%d"
        .formatted(
            values(CheckedDeserializer.READ_METRIC).sum(),
            values(WRITTEN).sum(),
            values(LATE).sum(),
            values(CheckedDeserializer.SKIPPED_METRIC).sum(),
            restarts());
  }

  String progress() {
    var watermark =
        values(WATERMARK).filter(it -> it > Long.MIN_VALUE && it < Long.MAX_VALUE).min();
    return "%s lag=%d".formatted(counts(), values(LAG).sum())
        + (watermark.isPresent()
            ? " watermark=" + Instant.ofEpochMilli(watermark.getAsLong())
            : "");
  }

  private LongStream values(String name) {
    return metrics.entrySet().stream()
        .filter(entry -> entry.getKey().name.equals(name))
        .map(Map.Entry::getValue)
        .map(it -> it instanceof Gauge<?> gauge ? gauge.getValue() : ((Counter) it).getCount())
        .mapToLong(value -> ((Number) value).longValue());
  }

  /** Flink finds this class through the service loader. */
  public static final class Reporter implements MetricReporterFactory, MetricReporter {
    @Override
    public MetricReporter createMetricReporter(Properties properties) {
      return this;
    }

    @Override
    public void notifyOfAddedMetric(Metric metric, String name, MetricGroup group) {
      Map<String, String> scope = group.getAllVariables();
      JobMetrics job = BY_JOB.get(scope.getOrDefault("<job_name>", ""));
      // A task repeats some metrics of its operators.
      boolean isTask = scope.containsKey("<task_id>") && !scope.containsKey("<operator_id>");
      if (job != null && NAMES.contains(name) && !isTask) {
        job.metrics.put(
            new Key(name, scope.get("<operator_id>"), scope.get("<subtask_index>")), metric);
      }
    }

    /** The metrics stay, so that the totals of a finished job can be shown. */
    @Override
    public void notifyOfRemovedMetric(Metric metric, String name, MetricGroup group) {}

    @Override
    public void open(MetricConfig config) {}

    @Override
    public void close() {}
  }
}

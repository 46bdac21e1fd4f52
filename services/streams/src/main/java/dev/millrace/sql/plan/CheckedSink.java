package dev.millrace.sql.plan;

import static org.apache.flink.configuration.CheckpointingOptions.CHECKPOINTING_TIMEOUT;

import java.io.IOException;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaWriterState;
import org.apache.flink.connector.kafka.sink.TwoPhaseCommittingStatefulSink;
import org.apache.flink.connector.kafka.sink.internal.KafkaCommitter;
import org.apache.flink.core.fs.Path;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.connector.sink2.CommittableMessage;
import org.apache.flink.streaming.api.connector.sink2.SupportsPostCommitTopology;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.transformations.SinkTransformation;
import org.apache.kafka.clients.admin.Admin;

/**
 * An exactly-once Kafka sink that does not continue after the brokers have aborted its output.
 * Flink's own sink only logs that. See "Transactions that time out" in docs/design/stream-jobs.md.
 *
 * @param receipts the directory in which {@link CheckedCommitter} records its commits
 * @param acceptedCheckpoint the value of {@link CheckedCommitter#ACCEPT_LOSS}
 */
public record CheckedSink<T>(KafkaSink<T> kafka, Path receipts, String acceptedCheckpoint)
    implements TwoPhaseCommittingStatefulSink<T, KafkaWriterState, KafkaCommittable>,
        SupportsPostCommitTopology<KafkaCommittable> {
  /**
   * Wraps each exactly-once Kafka sink of a job. Also lowers the default checkpoint timeout, so
   * that a stalled checkpoint expires before its transactions do.
   */
  public static void install(Session.Plan plan, Path receipts) {
    Configuration settings = plan.configuration();
    boolean hasOwnTimeout = settings.contains(CHECKPOINTING_TIMEOUT);
    String accepted = settings.getString(CheckedCommitter.ACCEPT_LOSS, "");
    for (var operator : plan.operators()) {
      if (operator instanceof SinkTransformation<?, ?> sink) {
        if (unwrap(sink) instanceof KafkaSink<?> kafka && isTransactional(kafka)) {
          var checked = new CheckedSink<>(kafka, receipts, accepted);
          if (isBuffered(sink)) {
            Fields.set(sink.getSink(), "wrappedSink", checked);
          } else {
            Fields.set(sink, "sink", checked);
          }
          // The last third is for the checkpoint interval, in which the transaction is open too.
          Duration limit = checked.transactionTimeout().multipliedBy(2).dividedBy(3);
          if (!hasOwnTimeout && limit.compareTo(settings.get(CHECKPOINTING_TIMEOUT)) < 0) {
            settings.set(CHECKPOINTING_TIMEOUT, limit);
          }
        }
      }
    }
  }

  /**
   * Returns the connector's sink. The options sink.buffer-flush.* wrap it in a ReducingUpsertSink.
   */
  static Object unwrap(SinkTransformation<?, ?> sink) {
    return isBuffered(sink) ? Fields.get(sink.getSink(), "wrappedSink") : sink.getSink();
  }

  private static boolean isBuffered(SinkTransformation<?, ?> sink) {
    return sink.getSink().getClass().getSimpleName().equals("ReducingUpsertSink");
  }

  static boolean isTransactional(KafkaSink<?> kafka) {
    return Fields.get(kafka, "deliveryGuarantee") == DeliveryGuarantee.EXACTLY_ONCE;
  }

  /** Flink's builder always sets this property, as a number or as text. */
  private Duration transactionTimeout() {
    Object millis = clientSettings().get("transaction.timeout.ms");
    return Duration.ofMillis(Long.parseLong(millis.toString().strip()));
  }

  Properties clientSettings() {
    return (Properties) Fields.get(kafka, "kafkaProducerConfig");
  }

  @Override
  public Committer<KafkaCommittable> createCommitter(CommitterInitContext context) {
    var committer = (KafkaCommitter) kafka.createCommitter(context);
    return new CheckedCommitter(this, committer, context.getRestoredCheckpointId());
  }

  @Override
  public PrecommittingStatefulSinkWriter<T, KafkaWriterState, KafkaCommittable> createWriter(
      WriterInitContext context) throws IOException {
    return restoreWriter(context, List.of());
  }

  @Override
  public PrecommittingStatefulSinkWriter<T, KafkaWriterState, KafkaCommittable> restoreWriter(
      WriterInitContext context, Collection<KafkaWriterState> state) throws IOException {
    TwoPhaseCommittingStatefulSink<T, KafkaWriterState, KafkaCommittable> sink = kafka;
    return new Writer<>(sink.restoreWriter(context, state), Admin.create(clientSettings()));
  }

  @Override
  public SimpleVersionedSerializer<KafkaCommittable> getCommittableSerializer() {
    return kafka.getCommittableSerializer();
  }

  @Override
  public SimpleVersionedSerializer<KafkaWriterState> getWriterStateSerializer() {
    return kafka.getWriterStateSerializer();
  }

  @Override
  public void addPostCommitTopology(DataStream<CommittableMessage<KafkaCommittable>> committed) {
    kafka.addPostCommitTopology(committed);
  }

  /**
   * Fails a checkpoint whose transactions can no longer be committed. The job then restarts from
   * the previous checkpoint, and writes the same output again.
   */
  private static final class Writer<T>
      implements PrecommittingStatefulSinkWriter<T, KafkaWriterState, KafkaCommittable> {
    private final PrecommittingStatefulSinkWriter<T, KafkaWriterState, KafkaCommittable> kafka;
    private final Admin admin;
    private final PreparedTransactions prepared;

    /**
     * The time of the current transaction's first record, or 0. It is wall-clock time, so that the
     * transaction's age includes any time for which the machine was suspended.
     */
    private long startedAtMs;

    Writer(
        PrecommittingStatefulSinkWriter<T, KafkaWriterState, KafkaCommittable> kafka, Admin admin) {
      this.kafka = kafka;
      this.admin = admin;
      prepared =
          new PreparedTransactions(transaction -> TransactionStatus.describe(admin, transaction));
    }

    @Override
    public void write(T row, Context context) throws IOException, InterruptedException {
      if (startedAtMs == 0) {
        startedAtMs = System.currentTimeMillis();
      }
      kafka.write(row, context);
    }

    @Override
    public Collection<KafkaCommittable> prepareCommit() throws IOException, InterruptedException {
      Collection<KafkaCommittable> transactions = kafka.prepareCommit();
      prepared.check(transactions, startedAtMs);
      startedAtMs = 0;
      return transactions;
    }

    @Override
    public void flush(boolean isEnd) throws IOException, InterruptedException {
      kafka.flush(isEnd);
    }

    @Override
    public List<KafkaWriterState> snapshotState(long checkpoint) throws IOException {
      return kafka.snapshotState(checkpoint);
    }

    @Override
    public void close() throws Exception {
      try (kafka) {
        admin.close(Duration.ZERO);
      }
    }
  }
}

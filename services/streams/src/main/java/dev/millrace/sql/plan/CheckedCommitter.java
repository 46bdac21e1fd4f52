package dev.millrace.sql.plan;

import dev.millrace.sql.StateFiles;
import dev.millrace.sql.UserError;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.OptionalLong;
import java.util.UUID;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.internal.KafkaCommitter;
import org.apache.flink.connector.kafka.sink.internal.TransactionFinished;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.kafka.clients.admin.Admin;

/**
 * Commits the transactions of a checkpoint, and fails the job if one of them is lost.
 *
 * <p>A restored job commits its checkpoint's transactions again. The brokers reject that both for a
 * transaction that has timed out, and for one that was committed long ago. To tell them apart, each
 * commit is followed by a <em>receipt</em>: a file with the transaction's producer ID and epoch.
 *
 * <p>The writer runs in the same thread, so it reuses a transactional ID only after the receipt is
 * written. A transaction without a receipt is thus the latest one of its ID, and its coordinator
 * still has the outcome.
 */
final class CheckedCommitter implements Committer<KafkaCommittable> {
  /** The setting that names a checkpoint whose output may be missing. It covers no later loss. */
  static final String ACCEPT_LOSS = "millrace.accept-lost-checkpoint";

  /** The limit on receipt files per subtask, far above the transactions of one checkpoint. */
  private static final int MAX_RECEIPTS = 100;

  private final CheckedSink<?> sink;
  private final KafkaCommitter kafka;
  private final OptionalLong restoredCheckpoint;

  CheckedCommitter(CheckedSink<?> sink, KafkaCommitter kafka, OptionalLong restoredCheckpoint) {
    this.sink = sink;
    this.kafka = kafka;
    this.restoredCheckpoint = restoredCheckpoint;
  }

  @Override
  public void commit(Collection<CommitRequest<KafkaCommittable>> requests)
      throws IOException, InterruptedException {
    for (var request : requests) {
      KafkaCommittable transaction = request.getCommittable();
      String id = transaction.getTransactionalId();
      Path file = new Path(sink.receipts(), receiptName(id));
      String receipt = transaction.getProducerId() + " " + transaction.getEpoch() + " " + id;
      if (isRestored(transaction) && StateFiles.read(file).equals(receipt)) {
        // Flink's writer reuses a transactional ID only after this notification.
        kafka.getBackchannel().send(TransactionFinished.successful(id));
        request.signalAlreadyCommitted();
      } else if (commit(transaction)) {
        StateFiles.write(file, receipt);
      }
    }
  }

  /**
   * Returns the file name for an ID, which has the form PREFIX-SUBTASK-NUMBER. With the naming
   * strategy INCREMENTING, the number is the checkpoint's, so new receipts overwrite old ones.
   */
  static String receiptName(String id) {
    int start = id.lastIndexOf('-') + 1;
    String slot = id.substring(0, start) + Long.parseLong(id.substring(start)) % MAX_RECEIPTS;
    // The prefix contains a table's name, which need not be a valid file name.
    return UUID.nameUUIDFromBytes(slot.getBytes(StandardCharsets.UTF_8)).toString();
  }

  /** Returns false if the transaction is lost, and the user has accepted that. */
  private boolean commit(KafkaCommittable transaction) throws IOException, InterruptedException {
    Attempt attempt = new Attempt(transaction);
    kafka.commit(List.of(attempt));
    if (!attempt.hasFailed) {
      return true;
    }
    // A failed commit restarts the job. Only the restored job asks the coordinator for the outcome.
    TransactionStatus status = isRestored(transaction) ? status(transaction) : null;
    if (status == null || status == TransactionStatus.OPEN) {
      throw new IOException("cannot commit " + transaction.getTransactionalId(), attempt.error);
    } else if (status != TransactionStatus.COMMITTED) {
      reportLoss(transaction, status);
    }
    return status == TransactionStatus.COMMITTED;
  }

  private boolean isRestored(KafkaCommittable transaction) {
    return restoredCheckpoint.isPresent() && transaction.getProducer().isEmpty();
  }

  private TransactionStatus status(KafkaCommittable transaction)
      throws IOException, InterruptedException {
    Admin admin = Admin.create(sink.clientSettings());
    try {
      return TransactionStatus.of(transaction, TransactionStatus.describe(admin, transaction));
    } finally {
      admin.close(Duration.ZERO);
    }
  }

  private void reportLoss(KafkaCommittable transaction, TransactionStatus status) {
    String checkpoint = Long.toString(restoredCheckpoint.getAsLong());
    String reason =
        status == TransactionStatus.ABORTED
            ? "is lost: the brokers aborted the transaction %s, as they do after its timeout"
            : "may be lost: the job has no record of committing the transaction %s, and the "
                + "brokers no longer know its outcome";
    String loss =
        "the output of checkpoint %s to topic %s %s"
            .formatted(
                checkpoint,
                OperatorIds.topics(sink.kafka()).orElse("?"),
                reason.formatted(transaction.getTransactionalId()));
    if (!checkpoint.equals(sink.acceptedCheckpoint())) {
      throw new SuppressRestartsException(
          new UserError(
              "%s. To continue without that output, add SET '%s' = '%s'; to the SQL. To compute "
                  + "all output again, delete the job and its output topics.",
              loss, ACCEPT_LOSS, checkpoint));
    }
    System.err.println("warning: " + loss);
  }

  @Override
  public void close() throws IOException {
    kafka.close();
  }

  /** Receives the outcome of one commit from Flink's committer. */
  private static final class Attempt implements CommitRequest<KafkaCommittable> {
    private final KafkaCommittable transaction;
    private boolean hasFailed;
    private Throwable error;

    Attempt(KafkaCommittable transaction) {
      this.transaction = transaction;
    }

    @Override
    public KafkaCommittable getCommittable() {
      return transaction;
    }

    @Override
    public int getNumberOfRetries() {
      return 0;
    }

    @Override
    public void signalFailedWithKnownReason(Throwable cause) {
      hasFailed = true;
      error = cause;
    }

    @Override
    public void signalFailedWithUnknownReason(Throwable cause) {
      signalFailedWithKnownReason(cause);
    }

    /** The producer has already retried until its own timeout. */
    @Override
    public void retryLater() {
      hasFailed = true;
    }

    @Override
    public void updateAndRetryLater(KafkaCommittable updated) {
      retryLater();
    }

    @Override
    public void signalAlreadyCommitted() {}
  }
}

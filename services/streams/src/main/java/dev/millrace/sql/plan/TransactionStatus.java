package dev.millrace.sql.plan;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.ExecutionException;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.common.errors.TransactionalIdNotFoundException;

/** The status of one transaction, according to its coordinator's DescribeTransactions response. */
enum TransactionStatus {
  OPEN,
  COMMITTED,
  ABORTED,
  /** The transactional ID has expired or been used again, which erases its previous outcome. */
  UNKNOWN;

  /** A producer that commits with this epoch continues with a new producer ID (KIP-890). */
  private static final int LAST_EPOCH = Short.MAX_VALUE - 1;

  /** Returns null if the coordinator does not know the transactional ID. */
  static TransactionDescription describe(Admin admin, KafkaCommittable transaction)
      throws IOException, InterruptedException {
    String id = transaction.getTransactionalId();
    try {
      return admin.describeTransactions(List.of(id)).description(id).get();
    } catch (ExecutionException error) {
      if (error.getCause() instanceof TransactionalIdNotFoundException) {
        return null;
      }
      throw new IOException("cannot describe the transaction " + id, error.getCause());
    }
  }

  static TransactionStatus of(KafkaCommittable transaction, TransactionDescription current) {
    if (current == null) {
      return UNKNOWN;
    }
    boolean hasSameId = current.producerId() == transaction.getProducerId();
    int bumps = current.producerEpoch() - transaction.getEpoch();
    // A timeout bumps the epoch once. With KIP-890, so does the end of every transaction.
    boolean isLatest =
        hasSameId
            ? bumps == 0 || bumps == 1
            : transaction.getEpoch() == LAST_EPOCH && current.producerEpoch() == 0;
    if (!isLatest) {
      return UNKNOWN;
    }
    return switch (current.state()) {
      case ONGOING -> bumps == 0 ? OPEN : UNKNOWN;
      case PREPARE_COMMIT, COMPLETE_COMMIT -> COMMITTED;
      case PREPARE_ABORT, COMPLETE_ABORT, PREPARE_EPOCH_FENCE -> ABORTED;
      default -> UNKNOWN;
    };
  }
}

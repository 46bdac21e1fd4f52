package dev.millrace.sql.plan;

import java.io.IOException;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.kafka.clients.admin.TransactionDescription;

/**
 * The transactions that a writer has handed to its committer, and that may still be open. The
 * transaction of an aborted checkpoint stays open and becomes part of the next checkpoint, so each
 * checkpoint must check it again.
 */
final class PreparedTransactions {
  /** Sends DescribeTransactions, as {@link TransactionStatus#describe} does. */
  interface Coordinator {
    TransactionDescription describe(KafkaCommittable transaction)
        throws IOException, InterruptedException;
  }

  private final Coordinator coordinator;

  /** The time of each transaction's first record. */
  private final Map<KafkaCommittable, Long> startTimesMs = new HashMap<>();

  PreparedTransactions(Coordinator coordinator) {
    this.coordinator = coordinator;
  }

  /** Adds a checkpoint's transactions. Fails if they or earlier ones can no longer be committed. */
  void check(Collection<KafkaCommittable> added, long startedAtMs)
      throws IOException, InterruptedException {
    added.forEach(transaction -> startTimesMs.put(transaction, startedAtMs));
    for (KafkaCommittable transaction : List.copyOf(startTimesMs.keySet())) {
      TransactionDescription current = coordinator.describe(transaction);
      TransactionStatus status = TransactionStatus.of(transaction, current);
      long ageMs = System.currentTimeMillis() - startTimesMs.get(transaction);
      // A coordinator that has just started has not yet aborted the expired transactions.
      boolean isLost =
          status == TransactionStatus.OPEN
              ? ageMs > current.transactionTimeoutMs()
              : status == TransactionStatus.ABORTED || added.contains(transaction);
      if (isLost) {
        throw new IOException(
            "the transaction %s timed out or was aborted before its checkpoint; its output will be written again"
                .formatted(transaction.getTransactionalId()));
      } else if (status != TransactionStatus.OPEN) {
        // It is committed. Its ID may since have expired or been used again.
        startTimesMs.remove(transaction);
      }
    }
  }
}

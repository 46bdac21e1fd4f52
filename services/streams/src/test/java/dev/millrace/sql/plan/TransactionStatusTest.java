package dev.millrace.sql.plan;

import static org.apache.kafka.clients.admin.TransactionState.COMPLETE_ABORT;
import static org.apache.kafka.clients.admin.TransactionState.COMPLETE_COMMIT;
import static org.apache.kafka.clients.admin.TransactionState.EMPTY;
import static org.apache.kafka.clients.admin.TransactionState.ONGOING;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.OptionalLong;
import java.util.Set;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionState;
import org.junit.jupiter.api.Test;

class TransactionStatusTest {
  private static final long PRODUCER = 7;

  @Test
  void latestTransactionOfAnIdHasTheStateOfTheId() {
    assertEquals(TransactionStatus.OPEN, status(3, ONGOING, PRODUCER, 3));
    assertEquals(TransactionStatus.COMMITTED, status(3, COMPLETE_COMMIT, PRODUCER, 3));
    assertEquals(TransactionStatus.COMMITTED, status(3, COMPLETE_COMMIT, PRODUCER, 4));
    assertEquals(TransactionStatus.ABORTED, status(3, COMPLETE_ABORT, PRODUCER, 4));
  }

  @Test
  void commitWithTheLastEpochIsFoundUnderTheNextProducerId() {
    assertEquals(TransactionStatus.COMMITTED, status(32766, COMPLETE_COMMIT, PRODUCER + 1, 0));
  }

  @Test
  void stateOfALaterTransactionProvesNothing() {
    assertEquals(TransactionStatus.UNKNOWN, status(3, ONGOING, PRODUCER, 4));
    assertEquals(TransactionStatus.UNKNOWN, status(3, EMPTY, PRODUCER, 4));
    assertEquals(TransactionStatus.UNKNOWN, status(3, COMPLETE_COMMIT, PRODUCER, 5));
    assertEquals(TransactionStatus.UNKNOWN, status(3, COMPLETE_COMMIT, PRODUCER + 1, 3));
  }

  private static TransactionStatus status(
      int epoch, TransactionState state, long currentProducer, int currentEpoch) {
    return TransactionStatus.of(
        new KafkaCommittable(PRODUCER, (short) epoch, "id", null),
        new TransactionDescription(
            1, state, currentProducer, currentEpoch, 1000, OptionalLong.empty(), Set.of()));
  }
}

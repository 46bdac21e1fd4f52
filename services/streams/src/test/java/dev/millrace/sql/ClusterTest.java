package dev.millrace.sql;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.millrace.sql.plan.Statement;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.junit.jupiter.api.Test;

class ClusterTest {
  private static final Cluster CLUSTER = new Cluster(new Options("--bootstrap-server=127.0.0.1:1"));

  /** Returns the error of a statement whose request to the brokers fails with this cause. */
  private static UserError errorFor(RuntimeException cause) {
    KafkaFuture<Object> failed =
        KafkaFuture.completedFuture(0)
            .thenApply(_ -> {
              throw cause;
            });
    UserError error = assertThrows(UserError.class, () -> CLUSTER.await("list the topics", failed));
    return Statement.split("test", "SHOW TABLES;").getFirst().locate(error);
  }

  @Test
  void timeoutIsToldFromMistakesInTheSql() {
    assertTrue(Cluster.isTimeout(errorFor(new TimeoutException("no response"))));
    assertFalse(Cluster.isTimeout(errorFor(new UnknownTopicOrPartitionException("no topic"))));
  }
}

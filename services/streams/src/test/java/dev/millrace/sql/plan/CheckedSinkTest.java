package dev.millrace.sql.plan;

import static org.apache.flink.connector.kafka.sink.internal.TransactionalIdFactory.buildTransactionalId;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.millrace.sql.StateFiles;
import java.io.File;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Properties;
import java.util.Set;
import java.util.stream.IntStream;
import org.apache.flink.api.connector.sink2.Committer.CommitRequest;
import org.apache.flink.configuration.JobManagerOptions;
import org.apache.flink.connector.kafka.sink.KafkaCommittable;
import org.apache.flink.connector.kafka.sink.internal.BackchannelFactory;
import org.apache.flink.connector.kafka.sink.internal.KafkaCommitter;
import org.apache.flink.connector.kafka.sink.internal.TransactionFinished;
import org.apache.flink.core.fs.Path;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionState;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class CheckedSinkTest {
  private static final List<KafkaCommittable> TRANSACTION =
      List.of(new KafkaCommittable(7, (short) 3, "id", null));
  private static final String TWO_SINKS =
      """
      ALTER TABLE totals SET ('properties.transaction.timeout.ms' = '30000');
      ALTER TABLE others SET ('properties.transaction.timeout.ms' = '60000');
      INSERT INTO totals SELECT id, amount FROM limits;
      INSERT INTO others SELECT id, amount FROM limits
      """;

  private TransactionDescription current = description(TransactionState.ONGOING, 600_000);
  private final PreparedTransactions prepared = new PreparedTransactions(_ -> current);

  @Test
  void transactionOfAnAbortedCheckpointIsCheckedAtEachLaterOne() throws Exception {
    prepared.check(TRANSACTION, System.currentTimeMillis() - 2000);
    prepared.check(List.of(), 0);

    current = description(TransactionState.ONGOING, 1000);
    assertThrows(IOException.class, () -> prepared.check(List.of(), 0));
    current = description(TransactionState.COMPLETE_ABORT, 600_000);
    assertThrows(IOException.class, () -> prepared.check(List.of(), 0));
  }

  @Test
  void committedTransactionIsNotCheckedAgain() throws Exception {
    prepared.check(TRANSACTION, System.currentTimeMillis());
    current = description(TransactionState.COMPLETE_COMMIT, 600_000);
    prepared.check(List.of(), 0);

    current = description(TransactionState.COMPLETE_ABORT, 600_000);
    prepared.check(List.of(), 0);
  }

  @Test
  void newTransactionThatTheCoordinatorDoesNotKnowFailsItsCheckpoint() {
    current = null;
    assertThrows(IOException.class, () -> prepared.check(TRANSACTION, System.currentTimeMillis()));
  }

  @Test
  void failureRestartsAllTasks() {
    var settings = Plans.plan(TWO_SINKS).configuration();
    assertEquals("full", settings.get(JobManagerOptions.EXECUTION_FAILOVER_STRATEGY));
  }

  @Test
  @SuppressWarnings("unchecked")
  void receiptReleasesTheTransactionalIdOfARestoredTransaction(@TempDir File directory)
      throws Exception {
    String id = buildTransactionalId("restored", 0, 0);
    var receipts = Path.fromLocalFile(directory);
    StateFiles.write(new Path(receipts, CheckedCommitter.receiptName(id)), "7 3 " + id);
    var transaction = new KafkaCommittable(7, (short) 3, id, null);
    CommitRequest<KafkaCommittable> request =
        FakeBrokers.fake(CommitRequest.class, (_, _, _) -> transaction);
    var kafka = new KafkaCommitter(new Properties(), "restored", 0, 0, true, null);
    var sink = new CheckedSink<>(null, receipts, "");
    try (var committer = new CheckedCommitter(sink, kafka, OptionalLong.of(1));
        var writer = BackchannelFactory.getInstance().getReadableBackchannel(0, 0, "restored")) {
      committer.commit(List.of(request));
      assertEquals(TransactionFinished.successful(id), writer.poll());
    }
  }

  @Test
  void checkpointExpiresBeforeTheShortestTransactionUnlessItsTimeoutIsSet() {
    assertEquals(20_000, checkpointTimeoutMs(TWO_SINKS));
    assertEquals(600_000, checkpointTimeoutMs("INSERT INTO totals SELECT id, amount FROM limits"));
    assertEquals(
        90_000, checkpointTimeoutMs("SET 'execution.checkpointing.timeout' = '90s';" + TWO_SINKS));
  }

  @Test
  void eachSubtaskHasABoundedNumberOfReceipts() {
    var names =
        IntStream.range(0, 2000)
            .mapToObj(n -> CheckedCommitter.receiptName(buildTransactionalId("a-b", n % 2, n / 2)));
    assertEquals(200, names.distinct().count());
  }

  @Test
  void bufferedSinkIsIdentifiedByItsGuaranteeAndTopic() {
    String script =
        """
        ALTER TABLE totals
        SET ('sink.buffer-flush.max-rows' = '9', 'sink.buffer-flush.interval' = '1s');
        INSERT INTO totals SELECT id, SUM(amount) FROM orders GROUP BY id
        """;
    assertTrue(Plans.ids(script).contains("exactly-once sink totals"));
    assertTrue(Plans.ids(script, "--guarantee=at-least-once").contains("sink totals"));
    assertEquals(Map.of("totals", true), Plans.plan(script).writtenTopics());
  }

  private static long checkpointTimeoutMs(String script) {
    Session.Plan plan = Plans.plan(script);
    CheckedSink.install(plan, new Path("unused"));
    return plan.graph().getCheckpointConfig().getCheckpointTimeout();
  }

  private static TransactionDescription description(TransactionState state, long timeoutMs) {
    return new TransactionDescription(1, state, 7, 3, timeoutMs, OptionalLong.empty(), Set.of());
  }
}

package dev.millrace.sql.plan;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.Test;

/**
 * Pins the operator IDs. Checkpoints store state under these IDs, so a job cannot resume after its
 * IDs have changed. If a Flink upgrade fails a test, adapt {@link OperatorIds}, not the expected
 * IDs.
 */
class OperatorIdsTest {
  @Test
  void sourceAndSinkAreIdentifiedByTheirTopics() {
    assertIds(
        "INSERT INTO copies SELECT id, amount FROM orders",
        "exactly-once sink copies",
        "source orders");
  }

  @Test
  void aggregateHasAStableId() {
    assertIds(
        "INSERT INTO totals SELECT id, SUM(amount) FROM orders GROUP BY id",
        "GroupAggregate 85d3a96c-03a4-3b39-be95-77276fb47d99",
        "exactly-once sink totals",
        "source orders");
  }

  @Test
  void filterLeavesTheIdOfAnAggregateUnchanged() {
    assertIds(
        "INSERT INTO totals SELECT id, SUM(amount) FROM orders WHERE amount > 5 GROUP BY id",
        "GroupAggregate 85d3a96c-03a4-3b39-be95-77276fb47d99",
        "exactly-once sink totals",
        "source orders");
  }

  @Test
  void otherFunctionChangesTheIdOfAnAggregate() {
    assertIds(
        "INSERT INTO totals SELECT id, MAX(amount) FROM orders GROUP BY id",
        "GroupAggregate 2ac94b49-c080-3b19-b493-d8ea9f880ffb",
        "exactly-once sink totals",
        "source orders");
  }

  @Test
  void computedInputChangesTheIdOfAnAggregate() {
    assertIds(
        """
        INSERT INTO totals
        SELECT id, SUM(amount) FROM (SELECT id, amount * 2 AS amount FROM orders) GROUP BY id
        """,
        "GroupAggregate d6b6bd8f-7fd6-39e2-9050-fa31ae211fa2",
        "exactly-once sink totals",
        "source orders");
  }

  @Test
  void equalAggregatesAreDistinguishedByTheirFilters() {
    assertIds(
        """
        INSERT INTO totals SELECT id, SUM(amount) FROM orders WHERE amount > 5 GROUP BY id;
        INSERT INTO others SELECT id, SUM(amount) FROM orders WHERE amount > 9 GROUP BY id
        """,
        "GroupAggregate 85d3a96c-03a4-3b39-be95-77276fb47d99 3e7677fb-7175-36df-8ee5-fe02259b3c70",
        "GroupAggregate 85d3a96c-03a4-3b39-be95-77276fb47d99 ab0ded9c-4d5c-3c5c-834b-c6c7670d2ce0",
        "exactly-once sink others",
        "exactly-once sink totals",
        "source orders");
  }

  @Test
  void identicalOperatorsAreNumbered() {
    assertIds(
        """
        SET 'table.optimizer.reuse-sub-plan-enabled' = 'false';
        INSERT INTO copies SELECT id, amount FROM orders UNION ALL SELECT id, amount FROM orders
        """,
        "exactly-once sink copies",
        "source orders a1423a7e-5b1b-33fd-8d1b-d2dab8542d89",
        "source orders a1423a7e-5b1b-33fd-8d1b-d2dab8542d89 #2");
  }

  @Test
  void windowHasAStableId() {
    assertIds(
        """
        INSERT INTO copies SELECT id, COUNT(*)
        FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
        GROUP BY id, window_start, window_end
        """,
        "WindowAggregate 57efc8fd-040c-36c0-ba24-00b037ee10e5",
        "exactly-once sink copies",
        "source orders");
  }

  @Test
  void joinHasAStableId() {
    assertIds(
        "INSERT INTO copies SELECT a.id, b.amount FROM orders a JOIN orders b ON a.id = b.amount",
        "Join a841294d-083a-3f94-89fd-c06e30c6c279",
        "exactly-once sink copies",
        "source orders");
  }

  @Test
  void intervalJoinHasAStableId() {
    assertIds(
        """
        INSERT INTO copies SELECT a.id, b.amount FROM orders a JOIN orders b
        ON a.id = b.id AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' HOUR
        """,
        "IntervalJoin 86197ffe-2506-3df8-90de-4a3f4d810b88",
        "exactly-once sink copies",
        "source orders");
  }

  @Test
  void deduplicationHasAStableId() {
    assertIds(
        """
        INSERT INTO totals SELECT id, amount
        FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY ts DESC) AS n FROM orders)
        WHERE n = 1
        """,
        "Deduplicate 8fe55236-3847-3c30-a185-34710b66932a",
        "exactly-once sink totals",
        "source orders");
  }

  @Test
  void upsertSourceHasAStableId() {
    assertIds(
        "INSERT INTO totals SELECT amount, COUNT(*) FROM limits GROUP BY amount",
        "ChangelogNormalize 9fe78282-54f0-390a-90dc-7a8c0b9198ba",
        "GroupAggregate 6548685f-bd4a-3a7d-bb4c-8b7647153178",
        "exactly-once sink totals",
        "source limits");
  }

  @Test
  void boundednessAndGuaranteeArePartOfTheIds() {
    assertEquals(
        List.of("bounded source orders", "sink copies"),
        Plans.ids(
            "INSERT INTO copies SELECT id, amount FROM orders",
            "--bounded",
            "--guarantee=at-least-once"));
  }

  private static void assertIds(String script, String... expected) {
    assertEquals(List.of(expected), Plans.ids(script));
  }
}

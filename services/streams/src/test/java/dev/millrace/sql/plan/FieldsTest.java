package dev.millrace.sql.plan;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.millrace.sql.UserError;
import dev.millrace.sql.plan.TopicIdSerializer.ObsoleteSplit;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.connector.source.ReaderInfo;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.source.enumerator.KafkaSourceEnumState;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.streaming.api.transformations.OneInputTransformation;
import org.apache.flink.streaming.api.transformations.SinkTransformation;
import org.apache.flink.streaming.api.transformations.SourceTransformation;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.runtime.operators.sink.constraint.ConstraintEnforcerExecutor;
import org.junit.jupiter.api.Test;

/** Has one test for each private field of Flink that the runner accesses through {@link Fields}. */
class FieldsTest {
  @Test
  void deliveryGuaranteeOfKafkaSinkIsRead() {
    var sink = find(SinkTransformation.class).getSink();
    assertEquals(DeliveryGuarantee.EXACTLY_ONCE, Fields.get(sink, "deliveryGuarantee"));
  }

  @Test
  void deserializationSchemaOfKafkaSourceIsReplaced() {
    var source = ((TopicSource<?>) find(SourceTransformation.class).getSource()).kafka();
    assertInstanceOf(CheckedDeserializer.class, Fields.get(source, "deserializationSchema"));
  }

  @Test
  void idlenessOfWatermarkStrategyMovesToTheSource() {
    var operator = find(SourceTransformation.class);
    assertEquals(30_000, ((TopicSource<?>) operator.getSource()).idleTimeoutMs());
    assertInstanceOf(RecordWatermarks.class, operator.getWatermarkStrategy());
  }

  @Test
  void propsOfKafkaSourceForbidAnOffsetReset() {
    var source = (TopicSource<?>) find(SourceTransformation.class).getSource();
    var settings = TopicSource.clientSettings(source.kafka());
    assertEquals("none", settings.get("auto.offset.reset"));
    assertEquals("10000", settings.get("partition.discovery.interval.ms"));
  }

  @Test
  void sinkOfSinkTransformationIsReplaced() {
    var sink = checkedSink("INSERT INTO totals SELECT id, amount FROM limits");
    assertEquals("900000", ((CheckedSink<?>) sink).clientSettings().get("transaction.timeout.ms"));
  }

  @Test
  void wrappedSinkOfReducingUpsertSinkIsReplaced() {
    var sink =
        checkedSink(
            """
            ALTER TABLE totals
            SET ('sink.buffer-flush.max-rows' = '9', 'sink.buffer-flush.interval' = '1s');
            INSERT INTO totals SELECT id, amount FROM limits
            """);
    assertInstanceOf(CheckedSink.class, Fields.get(sink, "wrappedSink"));
  }

  @Test
  void executorOfConstraintEnforcerEndsTheJobOnANullKey() {
    var step =
        (OneInputTransformation<?, ?>)
            Plans.operators(
                    "INSERT INTO totals SELECT amount, COUNT(*) FROM orders GROUP BY amount")
                .filter(operator -> OperatorIds.kind(operator).equals("ConstraintEnforcer"))
                .findFirst()
                .orElseThrow();
    var executor = (ConstraintEnforcerExecutor) Fields.get(step.getOperator(), "executor");
    var error =
        assertThrows(
            SuppressRestartsException.class, () -> executor.enforce(GenericRowData.of(null, 1L)));
    assertTrue(UserError.describe(error).contains("Column 'id' is NOT NULL"));
  }

  private static Object checkedSink(String script) {
    Session.Plan plan = Plans.plan(script);
    CheckedSink.install(plan, new Path("unused"));
    return ((SinkTransformation<?, ?>) plan.sinks().getFirst()).getSink();
  }

  @Test
  void noMoreNewPartitionSplitsOfKafkaSourceEnumeratorEndsARestoredSource() throws Exception {
    var source = (TopicSource<?>) find(SourceTransformation.class, "--bounded").getSource();
    assertEquals(List.of(0), readersEndedAfterRestore(source));
    assertEquals(
        List.of(), readersEndedAfterRestore(source.kafka()), "the workaround is no longer needed");
  }

  @Test
  void restoredSourceWaitsForThePartitionsOfARecreatedTopic() throws Exception {
    var source = (TopicSource<?>) find(SourceTransformation.class, "--bounded").getSource();
    var obsolete = new ObsoleteSplit(new KafkaPartitionSplit(FakeBrokers.FIRST, 7));
    assertEquals(List.of(), readersEndedAfterRestore(source, obsolete));
  }

  /** Plans a job that copies a topic, and returns its operator of the given type. */
  private static <T> T find(Class<T> type, String... options) {
    var operators = Plans.operators("INSERT INTO copies SELECT id, amount FROM orders", options);
    return type.cast(operators.filter(type::isInstance).findFirst().orElseThrow());
  }

  /** Restores a source with one reader, and returns the readers that receive "no more splits". */
  @SuppressWarnings("unchecked")
  private static List<Object> readersEndedAfterRestore(
      Source<?, KafkaPartitionSplit, KafkaSourceEnumState> source, KafkaPartitionSplit... assigned)
      throws Exception {
    List<Object> ended = new ArrayList<>();
    InvocationHandler fake =
        (_, method, arguments) ->
            switch (method.getName()) {
              case "currentParallelism" -> 1;
              case "registeredReaders" -> Map.of(0, new ReaderInfo(0, "localhost"));
              case "signalNoMoreSplits" -> ended.add(arguments[0]);
              default -> throw new UnsupportedOperationException(method.getName());
            };
    Class<?>[] interfaces = {SplitEnumeratorContext.class};
    var context =
        (SplitEnumeratorContext<KafkaPartitionSplit>)
            Proxy.newProxyInstance(FieldsTest.class.getClassLoader(), interfaces, fake);
    try (var enumerator =
        source.restoreEnumerator(
            context, new KafkaSourceEnumState(List.of(assigned), List.of(), true))) {
      enumerator.addReader(0);
    }
    return ended;
  }
}

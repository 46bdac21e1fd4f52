package dev.millrace.sql.plan;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.api.connector.source.ReaderInfo;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.source.enumerator.KafkaSourceEnumState;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.streaming.api.transformations.SinkTransformation;
import org.apache.flink.streaming.api.transformations.SourceTransformation;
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
    var source = find(SourceTransformation.class).getSource();
    assertInstanceOf(CheckedDeserializer.class, Fields.get(source, "deserializationSchema"));
  }

  @Test
  void sourceOfSourceTransformationIsReplaced() {
    assertInstanceOf(
        BoundedSource.class, find(SourceTransformation.class, "--bounded").getSource());
  }

  @Test
  void noMoreNewPartitionSplitsOfKafkaSourceEnumeratorEndsARestoredSource() throws Exception {
    var source = (BoundedSource<?>) find(SourceTransformation.class, "--bounded").getSource();
    assertEquals(List.of(0), readersEndedAfterRestore(source));
    assertEquals(
        List.of(), readersEndedAfterRestore(source.kafka()), "BoundedSource is no longer needed");
  }

  /** Plans a job that copies a topic, and returns its operator of the given type. */
  private static <T> T find(Class<T> type, String... options) {
    var operators = Plans.operators("INSERT INTO copies SELECT id, amount FROM orders", options);
    return type.cast(operators.filter(type::isInstance).findFirst().orElseThrow());
  }

  /** Restores a source with one reader, and returns the readers that receive "no more splits". */
  @SuppressWarnings("unchecked")
  private static List<Object> readersEndedAfterRestore(
      Source<?, KafkaPartitionSplit, KafkaSourceEnumState> source) throws Exception {
    List<Object> ended = new ArrayList<>();
    InvocationHandler fake =
        (proxy, method, arguments) ->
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
        source.restoreEnumerator(context, new KafkaSourceEnumState(Set.of(), true))) {
      enumerator.addReader(0);
    }
    return ended;
  }
}

package dev.millrace.sql.plan;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.DescribeTopicsResult;
import org.apache.kafka.clients.admin.ListOffsetsResult;
import org.apache.kafka.clients.admin.ListOffsetsResult.ListOffsetsResultInfo;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.internals.KafkaFutureImpl;

/**
 * Answers the admin requests of a {@link GapProbe}. The topic {@code orders} has three partitions.
 * The last one has no leader, and requests for any other topic time out.
 */
final class FakeBrokers {
  static final Uuid TOPIC_ID = new Uuid(1, 1);
  static final long HIGH_WATERMARK = 5;
  static final TopicPartition FIRST = new TopicPartition("orders", 0);
  static final TopicPartition SECOND = new TopicPartition("orders", 1);
  static final TopicPartition LEADERLESS = new TopicPartition("orders", 2);

  private FakeBrokers() {}

  @SuppressWarnings("unchecked")
  static GapProbe probe() {
    InvocationHandler admin =
        (_, method, arguments) ->
            switch (method.getName()) {
              case "describeTopics" -> describe((Collection<String>) arguments[0]);
              case "listOffsets" -> listOffsets(((Map<TopicPartition, ?>) arguments[0]).keySet());
              case "close" -> null;
              default -> throw new UnsupportedOperationException(method.getName());
            };
    var probe = new GapProbe(new Properties());
    Fields.set(probe, "admin", fake(Admin.class, admin));
    return probe;
  }

  static <T> T fake(Class<T> type, InvocationHandler handler) {
    return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
  }

  private static DescribeTopicsResult describe(Collection<String> topics) {
    var partitions = Collections.nCopies(3, new TopicPartitionInfo(0, null, List.of(), List.of()));
    var orders = new TopicDescription("orders", false, partitions, Set.of(), TOPIC_ID);
    Map<String, KafkaFuture<TopicDescription>> results = new HashMap<>();
    topics.forEach(topic -> results.put(topic, resultOrTimeout(orders, topic.equals("orders"))));
    return new DescribeTopicsResult(null, results) {};
  }

  private static ListOffsetsResult listOffsets(Set<TopicPartition> partitions) {
    var end = new ListOffsetsResultInfo(HIGH_WATERMARK, 0, Optional.empty());
    Map<TopicPartition, KafkaFuture<ListOffsetsResultInfo>> results = new HashMap<>();
    for (TopicPartition partition : partitions) {
      results.put(partition, resultOrTimeout(end, !partition.equals(LEADERLESS)));
    }
    return new ListOffsetsResult(results);
  }

  private static <T> KafkaFuture<T> resultOrTimeout(T result, boolean succeeds) {
    var future = new KafkaFutureImpl<T>();
    if (succeeds) {
      future.complete(result);
    } else {
      future.completeExceptionally(new TimeoutException("no response"));
    }
    return future;
  }
}

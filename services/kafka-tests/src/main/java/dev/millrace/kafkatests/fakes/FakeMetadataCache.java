package dev.millrace.kafkatests.fakes;

import dev.millrace.kafkatests.cluster.Node;
import dev.millrace.kafkatests.cluster.Wait;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.DescribeConfigsRequest;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.mockito.invocation.InvocationOnMock;

/** Imitates a broker's metadata cache with Metadata and DescribeConfigs requests. */
public record FakeMetadataCache(Node node) {
  public KRaftMetadataCache build() {
    return Fake.of(KRaftMetadataCache.class)
        .on("contains", call -> contains(call.getArgument(0)))
        .on("getAllTopics", _ -> node.client().topicIds().keySet())
        .on("topicNamesToIds", _ -> node.client().topicIds())
        .on("getTopicId", call -> topicId(call.getArgument(0)))
        .on("topicConfig", call -> topicConfig(call.getArgument(0)))
        .on("numPartitions", call -> partitionCount(call.getArgument(0)))
        .on("getLeaderAndIsr", call -> partition(call).map(FakeMetadataCache::leaderAndIsr))
        .on("getPartitionLeaderEndpoint", this::leaderEndpoint)
        .on("hasAliveBroker", call -> isAlive(call.getArgument(0)))
        .on("getAliveBrokerNode", call -> aliveBroker(call.getArgument(0), call.getArgument(1)))
        .on("getAliveBrokerNodes", call -> aliveBrokers(call.getArgument(0)))
        .build();
  }

  private boolean contains(Object topicOrPartition) {
    if (topicOrPartition instanceof TopicPartition partition) {
      return node.client().partition(partition).isPresent();
    }
    return !node.client().partitions((String) topicOrPartition).isEmpty();
  }

  private Uuid topicId(String topic) {
    return node.client().topicIds().getOrDefault(topic, Uuid.ZERO_UUID);
  }

  private Properties topicConfig(String topic) {
    var resource =
        new DescribeConfigsRequestData.DescribeConfigsResource()
            .setResourceType(ConfigResource.Type.TOPIC.id())
            .setResourceName(topic)
            .setConfigurationKeys(null);
    var request =
        new DescribeConfigsRequest.Builder(
            new DescribeConfigsRequestData().setResources(List.of(resource)));
    var response = node.client().send(request, DescribeConfigsResponseData.class);

    var overrides = new Properties();
    for (var config : response.results().getFirst().configs()) {
      if (config.configSource() == DescribeConfigsResponse.ConfigSource.TOPIC_CONFIG.id()) {
        overrides.put(config.name(), config.value());
      }
    }
    return overrides;
  }

  /**
   * Tests call this to wait for a new topic. In Kafka its partitions then have leaders, while in
   * Millrace they elect them a moment later.
   */
  private Optional<Integer> partitionCount(String topic) throws InterruptedException {
    int count = node.client().partitions(topic).size();
    if (count == 0) {
      return Optional.empty();
    }

    Wait.until(
        Wait.PROPAGATION,
        () ->
            node.client().partitions(topic).stream()
                .allMatch(partition -> partition.leaderId() >= 0));
    return Optional.of(count);
  }

  /** Looks up the partition that the first two arguments name. */
  private Optional<MetadataResponsePartition> partition(InvocationOnMock call) {
    return node.client().partition(new TopicPartition(call.getArgument(0), call.getArgument(1)));
  }

  private static LeaderAndIsr leaderAndIsr(MetadataResponsePartition partition) {
    return new LeaderAndIsr(
        partition.leaderId(),
        partition.leaderEpoch(),
        partition.isrNodes(),
        LeaderRecoveryState.RECOVERED,
        0);
  }

  private Optional<?> leaderEndpoint(InvocationOnMock call) {
    return partition(call).map(partition -> endpoint(partition.leaderId(), call.getArgument(2)));
  }

  private boolean isAlive(int brokerId) {
    return node.client().brokerIds().contains(brokerId);
  }

  private Optional<?> aliveBroker(int brokerId, ListenerName listener) {
    return isAlive(brokerId) ? Optional.of(endpoint(brokerId, listener)) : Optional.empty();
  }

  private List<?> aliveBrokers(ListenerName listener) {
    return node.client().brokerIds().stream().map(id -> endpoint(id, listener)).toList();
  }

  private org.apache.kafka.common.Node endpoint(int brokerId, ListenerName listener) {
    if (brokerId < 0) {
      return org.apache.kafka.common.Node.noNode();
    }
    int port = node.cluster().port(brokerId, listener.value());
    return new org.apache.kafka.common.Node(brokerId, "localhost", port);
  }
}

package dev.millrace.kafkatests.fakes;

import static org.apache.kafka.common.IsolationLevel.READ_COMMITTED;
import static org.apache.kafka.common.IsolationLevel.READ_UNCOMMITTED;
import static org.apache.kafka.common.requests.ListOffsetsRequest.EARLIEST_TIMESTAMP;
import static org.apache.kafka.common.requests.ListOffsetsRequest.LATEST_TIMESTAMP;

import dev.millrace.kafkatests.cluster.Node;
import java.io.File;
import java.util.List;
import java.util.Optional;
import kafka.cluster.Partition;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.DescribeLogDirsRequestData;
import org.apache.kafka.common.message.DescribeLogDirsResponseData;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.message.ListOffsetsResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.requests.DescribeLogDirsRequest;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;

/**
 * Imitates the objects of one replica on a broker. The offsets come from the leader, even for a
 * follower's log.
 */
public record FakeReplica(Node node, TopicPartition id) {
  /** Returns nothing if the broker has no such replica. */
  public Option<UnifiedLog> log() {
    if (!exists()) {
      return Option.empty();
    }
    return Option.apply(
        Fake.of(UnifiedLog.class)
            .on("dir", _ -> directory())
            .on("logStartOffset", _ -> offset(EARLIEST_TIMESTAMP, READ_UNCOMMITTED))
            .on("logEndOffset", _ -> offset(LATEST_TIMESTAMP, READ_UNCOMMITTED))
            .on("highWatermark", _ -> offset(LATEST_TIMESTAMP, READ_UNCOMMITTED))
            .on("lastStableOffset", _ -> offset(LATEST_TIMESTAMP, READ_COMMITTED))
            .build());
  }

  /** Returns nothing if the broker has no such replica. */
  public Option<Partition> partition() {
    if (!exists()) {
      return Option.empty();
    }
    return Option.apply(
        Fake.of(Partition.class)
            .on("isLeader", _ -> isLeader())
            .on("leaderLogIfLocal", _ -> isLeader() ? log() : Option.empty())
            .on("leaderIdIfLocal", _ -> Option.when(isLeader(), node::id))
            .on("leaderReplicaIdOpt", _ -> Option.apply(leaderId()).filter(leader -> leader >= 0))
            .on("getLeaderEpoch", _ -> metadata().orElseThrow().leaderEpoch())
            .build());
  }

  private Optional<MetadataResponsePartition> metadata() {
    return node.client().partition(id);
  }

  private boolean exists() {
    return metadata().filter(partition -> partition.replicaNodes().contains(node.id())).isPresent();
  }

  private int leaderId() {
    return metadata().map(MetadataResponsePartition::leaderId).orElse(-1);
  }

  private boolean isLeader() {
    return leaderId() == node.id();
  }

  /** Returns the path that the replica would have in Kafka. Only its parent exists. */
  private File directory() {
    var topics = new DescribeLogDirsRequestData();
    topics
        .topics()
        .add(
            new DescribeLogDirsRequestData.DescribableLogDirTopic()
                .setTopic(id.topic())
                .setPartitions(List.of(id.partition())));
    var response =
        node.client()
            .send(new DescribeLogDirsRequest.Builder(topics), DescribeLogDirsResponseData.class);

    for (var directory : response.results()) {
      if (directory.topics().stream()
          .flatMap(topic -> topic.partitions().stream())
          .anyMatch(replica -> !replica.isFutureKey())) {
        return new File(directory.logDir(), id.toString());
      }
    }
    throw new IllegalStateException("no log directory of node " + node.id() + " has " + id);
  }

  private long offset(long timestamp, IsolationLevel isolation) {
    var partition =
        new ListOffsetsRequestData.ListOffsetsPartition()
            .setPartitionIndex(id.partition())
            .setTimestamp(timestamp);
    var topic =
        new ListOffsetsRequestData.ListOffsetsTopic()
            .setName(id.topic())
            .setPartitions(List.of(partition));
    var request =
        ListOffsetsRequest.Builder.forConsumer(true, isolation).setTargetTimes(List.of(topic));

    var response = node.cluster().client(leaderId()).send(request, ListOffsetsResponseData.class);
    return response.topics().getFirst().partitions().getFirst().offset();
  }
}

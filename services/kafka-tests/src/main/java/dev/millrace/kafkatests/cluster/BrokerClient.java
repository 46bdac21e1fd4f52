package dev.millrace.kafkatests.cluster;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.ApiVersionsRequest;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.utils.Utils;

/**
 * Sends the adapter's own requests to one broker. It has its own listener and is a super user, so
 * that a test's security settings do not affect it.
 */
public final class BrokerClient {
  static final String LISTENER = "ADAPTER";
  static final String USER = "adapter";

  private final int port;
  private final boolean needsLogin;
  private Connection connection;

  BrokerClient(int port, boolean needsLogin) {
    this.port = port;
    this.needsLogin = needsLogin;
  }

  public synchronized <T> T send(AbstractRequest.Builder<?> request, Class<T> responseType) {
    try {
      if (connection == null) {
        connection = new Connection(port);

        // A broker that has shut down is unlisted at once only for a client that reports its name.
        connection.send(new ApiVersionsRequest.Builder());
        if (needsLogin) {
          connection.logIn(USER);
        }
      }
      return responseType.cast(connection.send(request).data());
    } catch (IOException error) {
      disconnect();
      throw new UncheckedIOException(error);
    }
  }

  synchronized void disconnect() {
    Utils.closeQuietly(connection, "connection");
    connection = null;
  }

  boolean knowsController() {
    return metadata(List.of()).controllerId() >= 0;
  }

  public List<Integer> brokerIds() {
    return metadata(List.of()).brokers().stream().map(broker -> broker.nodeId()).toList();
  }

  public Collection<MetadataResponseTopic> topics() {
    return metadata(null).topics();
  }

  public Map<String, Uuid> topicIds() {
    return topics().stream()
        .collect(Collectors.toMap(MetadataResponseTopic::name, MetadataResponseTopic::topicId));
  }

  /** Returns an empty list if the topic does not exist. */
  public List<MetadataResponsePartition> partitions(String topic) {
    return metadata(List.of(topic)).topics().find(topic).partitions();
  }

  public Optional<MetadataResponsePartition> partition(TopicPartition wanted) {
    return partitions(wanted.topic()).stream()
        .filter(partition -> partition.partitionIndex() == wanted.partition())
        .findAny();
  }

  private MetadataResponseData metadata(List<String> topics) {
    return send(new MetadataRequest.Builder(topics, false), MetadataResponseData.class);
  }
}

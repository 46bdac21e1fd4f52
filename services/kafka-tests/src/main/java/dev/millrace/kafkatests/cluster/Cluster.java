package dev.millrace.kafkatests.cluster;

import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;
import org.apache.kafka.server.common.MetadataVersion;

/** The Millrace processes that stand in for one Kafka cluster of a test. */
public final class Cluster {
  private static final int FIRST_CONTROLLER_ID = 3000;
  private static final int BROKER_ID_LIMIT = 1000;
  private static final int CONTROLLER_TIMEOUT_S = 60;

  private final String id;
  private final Path directory;
  private final Ports ports = new Ports();
  private final Map<Object, Node> nodesByServer = new ConcurrentHashMap<>();
  private final Set<Integer> formattedNodes = ConcurrentHashMap.newKeySet();
  private final CompletableFuture<BootstrapMetadata> bootstrap = new CompletableFuture<>();
  private String voters;

  Cluster(String id, Path directory) {
    this.id = id;
    this.directory = directory;
  }

  public static Node nodeOf(BrokerServer server) {
    Cluster cluster = Scope.current().cluster(server.sharedServer().clusterId());
    return cluster.nodesByServer.computeIfAbsent(
        server, _ -> new Node(cluster, server.config(), Node.Role.BROKER));
  }

  public static Node nodeOf(ControllerServer server) {
    Cluster cluster = Scope.current().cluster(server.sharedServer().clusterId());
    return cluster.nodesByServer.computeIfAbsent(
        server, _ -> new Node(cluster, server.config(), Node.Role.CONTROLLER));
  }

  /**
   * Tests stop the broker of a combined node and expect its controller to continue. Each controller
   * therefore gets its own process, and an ID that no broker has.
   */
  static int controllerId(int kafkaId) {
    return kafkaId < BROKER_ID_LIMIT ? FIRST_CONTROLLER_ID + kafkaId : kafkaId;
  }

  public String id() {
    return id;
  }

  Path directory() {
    return directory;
  }

  /** Returns a listener's port, which stays the same across restarts. */
  public int port(int nodeId, String listener) {
    return ports.get(nodeId + "/" + listener);
  }

  /** Returns controller.quorum.voters. The first node's settings decide it for all nodes. */
  synchronized String voters(KafkaConfig config) {
    if (voters == null) {
      List<Integer> configured =
          config.quorumConfig().voters().stream()
              .map(voter -> controllerId(Integer.parseInt(voter.split("@")[0])))
              .toList();
      List<Integer> ids = configured.isEmpty() ? List.of(FIRST_CONTROLLER_ID) : configured;
      voters =
          ids.stream()
              .map(voter -> voter + "@" + Ports.HOST + ":" + port(voter, Node.PEER_PORT))
              .collect(Collectors.joining(","));
    }
    return voters;
  }

  /** Returns true only for the first call with each ID. */
  boolean claimFormatting(int nodeId) {
    return formattedNodes.add(nodeId);
  }

  /**
   * Starts a controller. The brokers, which Kafka's harness starts at once, wait for the result.
   */
  public void startController(Node controller, BootstrapMetadata metadata) throws Exception {
    try {
      if (metadata.metadataVersion().isLessThan(MetadataVersion.latestProduction())) {
        throw new UnsupportedOperationException("an old metadata.version");
      }
      controller.start(metadata);
      bootstrap.complete(metadata);
    } catch (Exception error) {
      bootstrap.completeExceptionally(error);
      throw error;
    }
  }

  /** Waits until a controller has started, and returns the cluster's initial feature levels. */
  public BootstrapMetadata bootstrapMetadata() throws Exception {
    return bootstrap.get(CONTROLLER_TIMEOUT_S, TimeUnit.SECONDS);
  }

  public List<Node> servingBrokers() {
    return nodesByServer.values().stream()
        .filter(Node::isServingBroker)
        .sorted(Comparator.comparingInt(Node::id))
        .toList();
  }

  /** Returns a client of the given node, or of any broker if that node serves no clients. */
  public BrokerClient client(int preferredId) {
    List<Node> brokers = servingBrokers();
    if (brokers.isEmpty()) {
      throw new IllegalStateException("no broker is running");
    }
    return brokers.stream()
        .filter(broker -> broker.id() == preferredId)
        .findAny()
        .orElse(brokers.getFirst())
        .ownClient();
  }

  void close() {
    nodesByServer.values().forEach(Node::close);
    ports.close();
  }
}

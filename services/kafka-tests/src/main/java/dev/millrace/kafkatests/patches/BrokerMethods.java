package dev.millrace.kafkatests.patches;

import static dev.millrace.kafkatests.cluster.Cluster.nodeOf;
import static java.util.concurrent.CompletableFuture.completedFuture;

import dev.millrace.kafkatests.cluster.Cluster;
import dev.millrace.kafkatests.cluster.Node;
import dev.millrace.kafkatests.cluster.Wait;
import dev.millrace.kafkatests.fakes.Fake;
import dev.millrace.kafkatests.fakes.FakeAuthorizer;
import dev.millrace.kafkatests.fakes.FakeCredentials;
import dev.millrace.kafkatests.fakes.FakeMetadataCache;
import dev.millrace.kafkatests.fakes.FakeReplica;
import java.time.Duration;
import java.util.Map;
import kafka.log.LogManager;
import kafka.network.SocketServer;
import kafka.server.BrokerServer;
import kafka.server.KafkaApis;
import kafka.server.ReplicaManager;
import net.bytebuddy.implementation.bind.annotation.AllArguments;
import net.bytebuddy.implementation.bind.annotation.Argument;
import net.bytebuddy.implementation.bind.annotation.This;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.BrokerLifecycleManager;
import org.apache.kafka.server.authorizer.Authorizer;
import org.mockito.invocation.InvocationOnMock;
import scala.Option;

/** Replacements for the methods of Kafka's BrokerServer. */
public final class BrokerMethods {
  private BrokerMethods() {}

  public static void startup(@This BrokerServer server) throws Exception {
    Node node = nodeOf(server);
    Cluster cluster = node.cluster();
    node.start(cluster.bootstrapMetadata());

    // Tests assume that the other brokers know a broker as soon as it has started.
    Wait.until(
        Wait.PROPAGATION,
        () ->
            cluster.servingBrokers().stream()
                .allMatch(other -> other.client().brokerIds().contains(node.id())));
  }

  /** Tests simulate a crash with a timeout of zero. */
  public static void shutdown(@This BrokerServer server, @AllArguments Duration[] timeout) {
    if (timeout.length == 1 && timeout[0].isZero()) {
      nodeOf(server).kill();
    } else {
      nodeOf(server).stop();
    }
  }

  /** The process has already exited when {@link #shutdown} returns. */
  public static void awaitShutdown() {}

  public static boolean isShutdown(@This BrokerServer server) {
    return brokerState(server) != BrokerState.RUNNING;
  }

  public static BrokerState brokerState(@This BrokerServer server) {
    return nodeOf(server).state();
  }

  public static int boundPort(@This BrokerServer server, @Argument(0) ListenerName listener) {
    return nodeOf(server).port(listener.value());
  }

  public static SocketServer socketServer(@This BrokerServer server) {
    return Fake.of(SocketServer.class)
        .on("boundPort", call -> boundPort(server, call.getArgument(0)))
        .on("config", _ -> server.config())
        .build();
  }

  public static BrokerLifecycleManager lifecycleManager() {
    return Fake.of(BrokerLifecycleManager.class)
        .on("initialUnfenceFuture", _ -> completedFuture(null))
        .build();
  }

  public static KRaftMetadataCache metadataCache(@This BrokerServer server) {
    return new FakeMetadataCache(nodeOf(server)).build();
  }

  public static Option<Plugin<Authorizer>> authorizerPlugin(@This BrokerServer server) {
    return new FakeAuthorizer(nodeOf(server)).build();
  }

  public static CredentialProvider credentialProvider(@This BrokerServer server) {
    return new FakeCredentials(nodeOf(server)).provider();
  }

  public static DelegationTokenCache tokenCache(@This BrokerServer server) {
    return new FakeCredentials(nodeOf(server)).tokenCache();
  }

  /** Tests use the coordinator's topic settings to create the offsets topic themselves. */
  public static GroupCoordinator groupCoordinator() {
    return Fake.of(GroupCoordinator.class)
        .on(
            "groupMetadataTopicConfigs",
            _ -> Utils.mkProperties(Map.of("cleanup.policy", "compact")))
        .build();
  }

  public static KafkaApis dataPlaneRequestProcessor(@This BrokerServer server) {
    Node node = nodeOf(server);
    return Fake.of(KafkaApis.class)
        .on("brokerId", _ -> node.id())
        .on("clusterId", _ -> node.cluster().id())
        .on("metadataCache", _ -> metadataCache(server))
        .on("authorizerPlugin", _ -> authorizerPlugin(server))
        .on("isConsumerGroupProtocolEnabled", _ -> hasConsumerProtocol(node))
        .build();
  }

  public static LogManager logManager(@This BrokerServer server) {
    return Fake.of(LogManager.class).on("getLog", call -> replica(server, call).log()).build();
  }

  public static ReplicaManager replicaManager(@This BrokerServer server) {
    return Fake.of(ReplicaManager.class)
        .on("getLog", call -> replica(server, call).log())
        .on("localLog", call -> replica(server, call).log())
        .on("localLogOrException", call -> replica(server, call).log().get())
        .on("onlinePartition", call -> replica(server, call).partition())
        .on("logManager", _ -> logManager(server))
        .build();
  }

  private static FakeReplica replica(BrokerServer server, InvocationOnMock call) {
    return new FakeReplica(nodeOf(server), call.getArgument(0));
  }

  private static boolean hasConsumerProtocol(Node node) throws Exception {
    return node.cluster().bootstrapMetadata().featureLevel("group.version") > 0
        && node.config().getList("group.coordinator.rebalance.protocols").contains("consumer");
  }
}

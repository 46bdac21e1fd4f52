package dev.millrace.kafkatests.patches;

import dev.millrace.kafkatests.cluster.BrokerClient;
import dev.millrace.kafkatests.cluster.Node;
import dev.millrace.kafkatests.cluster.Scope;
import dev.millrace.kafkatests.cluster.Wait;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.stream.Stream;
import net.bytebuddy.implementation.bind.annotation.SuperCall;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;

/** Replacements for the test helpers that depend on Kafka's disk layout or its metadata log. */
public final class HarnessMethods {
  static final List<String> TARGETS =
      List.of(
          "kafka.server.KafkaConfig",
          "kafka.utils.TestUtils$",
          "org.apache.kafka.common.test.ClusterInstance",
          "org.apache.kafka.common.test.KafkaClusterTestKit",
          "org.apache.kafka.common.test.junit.ClusterTestExtensions");

  private static final Duration DELETION_TIMEOUT = Duration.ofSeconds(15);
  private static final long SETTINGS_DELAY_MS = 100;

  private record Placement(String topic, int partition, int leader, List<Integer> replicas) {}

  private HarnessMethods() {}

  /** Both cluster types become the same Millrace cluster, so a test runs with only one. */
  public static Stream<TestTemplateInvocationContext> provideTestTemplateInvocationContexts(
      @SuperCall Callable<Stream<TestTemplateInvocationContext>> original) throws Exception {
    var all = original.call().toList();
    var isolated =
        all.stream().filter(test -> test.getDisplayName(1).contains("Raft-Isolated")).toList();
    return (isolated.isEmpty() ? all : isolated).stream();
  }

  /** The tests would otherwise send request versions that no release of Kafka offers. */
  public static boolean unstableApiVersionsEnabled() {
    return false;
  }

  /** Waits until the brokers agree. If they never do, the test's own assertions decide. */
  public static void ensureConsistentMetadata() throws InterruptedException {
    // Metadata responses do not show whether a broker has applied a change of settings.
    Thread.sleep(SETTINGS_DELAY_MS);
    Wait.until(
        Wait.PROPAGATION, () -> brokers().map(HarnessMethods::placements).distinct().count() <= 1);
  }

  public static void ensureConsistentKRaftMetadata() throws InterruptedException {
    ensureConsistentMetadata();
  }

  public static void waitTopicDeletion(String topic) throws InterruptedException {
    if (!Wait.until(
        DELETION_TIMEOUT, () -> brokers().allMatch(broker -> broker.partitions(topic).isEmpty()))) {
      throw new AssertionError("topic " + topic + " was not deleted");
    }
  }

  public static void verifyTopicDeletion(String topic) throws InterruptedException {
    waitTopicDeletion(topic);
  }

  private static Stream<BrokerClient> brokers() {
    return Scope.current().newestCluster().servingBrokers().stream().map(Node::client);
  }

  private static Set<Placement> placements(BrokerClient broker) {
    Set<Placement> placements = new HashSet<>();
    for (var topic : broker.topics()) {
      for (var partition : topic.partitions()) {
        placements.add(
            new Placement(
                topic.name(),
                partition.partitionIndex(),
                partition.leaderId(),
                partition.replicaNodes()));
      }
    }
    return placements;
  }
}

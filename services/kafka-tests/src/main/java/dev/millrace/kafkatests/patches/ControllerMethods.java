package dev.millrace.kafkatests.patches;

import static dev.millrace.kafkatests.cluster.Cluster.nodeOf;
import static java.util.concurrent.CompletableFuture.completedFuture;

import dev.millrace.kafkatests.cluster.Node;
import dev.millrace.kafkatests.fakes.Fake;
import dev.millrace.kafkatests.fakes.FakeAuthorizer;
import java.util.Map;
import java.util.stream.Collectors;
import kafka.network.SocketServer;
import kafka.server.ControllerServer;
import net.bytebuddy.implementation.bind.annotation.This;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;

/**
 * Replacements for the methods of Kafka's ControllerServer. A broker answers for the controller.
 */
public final class ControllerMethods {
  private ControllerMethods() {}

  public static void startup(@This ControllerServer server) throws Exception {
    Node node = nodeOf(server);
    node.cluster().startController(node, server.bootstrapMetadata());
    server.socketServerFirstBoundPortFuture().complete(node.port(Node.PEER_PORT));
  }

  public static void shutdown(@This ControllerServer server) {
    nodeOf(server).stop();
  }

  /** The process has already exited when {@link #shutdown} returns. */
  public static void awaitShutdown() {}

  public static Option<Plugin<Authorizer>> authorizerPlugin(@This ControllerServer server) {
    return new FakeAuthorizer(nodeOf(server)).build();
  }

  public static SocketServer socketServer(@This ControllerServer server) {
    return Fake.of(SocketServer.class).on("boundPort", _ -> nodeOf(server).adminPort()).build();
  }

  public static Controller controller(@This ControllerServer server) {
    Node node = nodeOf(server);
    return Fake.of(Controller.class)
        .on("isActive", _ -> true)
        .on("waitForReadyBrokers", _ -> completedFuture(null))
        .on("findAllTopicIds", _ -> completedFuture(node.client().topicIds()))
        .on("findTopicIds", _ -> completedFuture(topicIdResults(node)))
        .build();
  }

  private static Map<String, ResultOrError<Uuid>> topicIdResults(Node node) {
    return node.client().topics().stream()
        .collect(
            Collectors.toMap(topic -> topic.name(), topic -> ResultOrError.of(topic.topicId())));
  }
}

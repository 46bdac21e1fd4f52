package dev.millrace.kafkatests.patches;

import static net.bytebuddy.matcher.ElementMatchers.isDeclaredBy;
import static net.bytebuddy.matcher.ElementMatchers.named;
import static net.bytebuddy.matcher.ElementMatchers.namedOneOf;

import dev.millrace.kafkatests.fakes.Fake;
import java.io.File;
import java.io.IOException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import net.bytebuddy.ByteBuddy;
import net.bytebuddy.description.type.TypeDescription;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.dynamic.DynamicType;
import net.bytebuddy.implementation.MethodDelegation;
import net.bytebuddy.implementation.bind.annotation.Origin;
import net.bytebuddy.implementation.bind.annotation.RuntimeType;
import net.bytebuddy.pool.TypePool;

/**
 * Writes patched copies of a few classes to the directory in its argument. With that directory
 * first on the class path the tests run against Millrace, and without it against Apache Kafka.
 *
 * <p>Kafka has three test harnesses: ClusterInstance, QuorumTestHarness and EmbeddedKafkaCluster.
 * All of them create a BrokerServer or a ControllerServer for each node, so those are replaced.
 */
public final class Patcher {
  /** Methods that fail with a clear error unless they have a replacement. */
  private static final String[] INTERNALS = {
    "brokerTopicStats",
    "clientMetricsManager",
    "clientToControllerChannelManager",
    "controllerApis",
    "credentialProvider",
    "dataPlaneRequestHandlerPool",
    "groupConfigManager",
    "kafkaScheduler",
    "logDirFailureChannel",
    "metadataCache",
    "metrics",
    "quotaManagers",
    "raftManager",
    "registrationsPublisher",
    "socketServer",
    "tokenCache",
    "transactionCoordinator"
  };

  private final TypePool types = TypePool.Default.ofSystemLoader();
  private final File directory;

  private Patcher(File directory) {
    this.directory = directory;
  }

  public static void main(String[] arguments) throws IOException {
    var patcher = new Patcher(new File(arguments[0]));
    patcher.patch("kafka.server.BrokerServer", BrokerMethods.class);
    patcher.patch("kafka.server.ControllerServer", ControllerMethods.class);
    patcher.patch("org.junit.jupiter.api.AssertionUtils", LenientEquality.class);
    patcher.patch("kafka.api.EndToEndAuthorizationTest", LoginTestMethods.class);
    patcher.patch("org.apache.kafka.clients.consumer.ShareConsumerTest", ShareTestMethods.class);
    for (String name : HarnessMethods.TARGETS) {
      patcher.patch(name, HarnessMethods.class);
    }
  }

  /** Each public method of {@code replacements} replaces the class's methods of the same name. */
  private void patch(String className, Class<?> replacements) throws IOException {
    TypeDescription type = types.describe(className).resolve();
    DynamicType.Builder<?> builder =
        new ByteBuddy()
            .rebase(type, ClassFileLocator.ForClassLoader.ofSystemLoader())
            .method(isDeclaredBy(type).and(namedOneOf(INTERNALS)))
            .intercept(callTo(Patcher.class, "notImitated"));

    // In Byte Buddy, a later rule takes precedence.
    for (Method method : replacements.getDeclaredMethods()) {
      if (Modifier.isPublic(method.getModifiers())) {
        String name = method.getName();
        builder =
            builder
                .method(isDeclaredBy(type).and(named(name)))
                .intercept(callTo(replacements, name));
      }
    }
    builder.make().saveIn(directory);
  }

  private static MethodDelegation callTo(Class<?> owner, String method) {
    return MethodDelegation.withDefaultConfiguration().filter(named(method)).to(owner);
  }

  @RuntimeType
  public static Object notImitated(@Origin Method method) {
    throw Fake.notImitated(method);
  }
}

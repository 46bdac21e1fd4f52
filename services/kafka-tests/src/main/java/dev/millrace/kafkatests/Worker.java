package dev.millrace.kafkatests;

import java.io.BufferedReader;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs test classes for e2e/compatibility/kafka_tests, which judges the results. One JVM runs many
 * classes, because loading Kafka takes longer than most tests.
 *
 * <p>Requests and replies are lines of tab-separated fields on standard input and output. An empty
 * line ends each reply, and a field with several names separates them with commas.
 *
 * <pre>
 * list CLASS                                   a line for each test method
 * run CLASS DIRECTORY METHODS SKIPPED LENIENT  a line for each test, from {@link Reporter}
 * leaks                                        a line for each client thread that is still running
 * </pre>
 */
public final class Worker {
  private static final Map<String, String> JUNIT_SETTINGS =
      Map.of(
          "junit.jupiter.extensions.autodetection.enabled", "true",
          "junit.jupiter.execution.timeout.default", "5m",
          // Kafka's harness reads the group protocol from a test's display name.
          "junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}");

  private static final Pattern CLIENT_THREAD =
      Pattern.compile("kafka-|consumer_background|StreamThread|event-handler|executor-");

  // Kafka's own filter would hide the tests that it has marked as flaky.
  private final Launcher launcher =
      LauncherFactory.create(
          LauncherConfig.builder().enablePostDiscoveryFilterAutoRegistration(false).build());
  private final PrintStream replies = System.out;

  public static void main(String[] arguments) {
    var worker = new Worker();
    var requests = new BufferedReader(new InputStreamReader(System.in));

    // The tests must not read the requests or write among the replies.
    System.setIn(InputStream.nullInputStream());
    System.setOut(System.err);

    try {
      requests.lines().forEach(worker::handle);
    } catch (RuntimeException | Error error) {
      error.printStackTrace();
    } finally {
      // Threads that a test has leaked would keep the JVM alive.
      ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly);
      Runtime.getRuntime().halt(0);
    }
  }

  private void handle(String request) {
    String[] fields = request.split("\t", -1);
    switch (fields[0]) {
      case "list" -> listMethods(fields[1]);
      case "run" -> {
        WorkerExtension.skip(names(fields[4]));
        var reporter = new Reporter(replies, Path.of(fields[2]), names(fields[5]));
        launcher.execute(select(fields[1], names(fields[3])::contains), reporter);
      }
      case "leaks" ->
          Thread.getAllStackTraces().keySet().stream()
              .map(Thread::getName)
              .filter(CLIENT_THREAD.asPredicate())
              .forEach(replies::println);
      default -> throw new IllegalArgumentException("unknown request: " + request);
    }
    replies.println();
  }

  private void listMethods(String testClass) {
    TestPlan plan = launcher.discover(select(testClass, _ -> true));
    plan.getRoots().stream()
        .flatMap(root -> plan.getDescendants(root).stream())
        .flatMap(test -> TestName.methodOf(test.getSource()).stream())
        .distinct()
        .forEach(replies::println);
  }

  private static LauncherDiscoveryRequest select(String testClass, Predicate<String> methods) {
    PostDiscoveryFilter filter =
        test ->
            FilterResult.includedIf(
                TestName.methodOf(test.getSource()).map(methods::test).orElse(true));
    return LauncherDiscoveryRequestBuilder.request()
        .selectors(DiscoverySelectors.selectClass(testClass))
        .filters(filter)
        .configurationParameters(JUNIT_SETTINGS)
        .build();
  }

  private static List<String> names(String field) {
    return List.of(field.split(","));
  }
}

package dev.millrace.kafkatests.patches;

import dev.millrace.kafkatests.cluster.Node;
import dev.millrace.kafkatests.cluster.Scope;
import java.io.IOException;
import java.util.List;

/** Replaces the check of JMX metrics in EndToEndAuthorizationTest with one of Millrace's. */
public final class LoginTestMethods {
  private static final List<String> FAILURE_COUNTERS =
      List.of("millrace_connections_expired_total", "millrace_logins_failed_total");

  private LoginTestMethods() {}

  public static void confirmReauthenticationMetrics() throws IOException {
    for (Node node : Scope.current().newestCluster().servingBrokers()) {
      String metrics = node.metrics();
      for (String name : FAILURE_COUNTERS) {
        var samples = metrics.lines().filter(line -> line.startsWith(name)).toList();
        if (samples.isEmpty() || !samples.stream().allMatch(line -> line.endsWith(" 0"))) {
          throw new AssertionError(name + " is not 0 on broker " + node.id() + ": " + samples);
        }
      }
    }
  }
}

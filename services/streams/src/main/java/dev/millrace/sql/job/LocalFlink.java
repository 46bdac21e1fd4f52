package dev.millrace.sql.job;

import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;

/** Runs a job on a Flink cluster within this process. */
final class LocalFlink {
  private static final Map<String, String> SETTINGS =
      Map.of(
          "jobmanager.bind-host", "127.0.0.1",
          "taskmanager.bind-host", "127.0.0.1",
          "rest.bind-address", "127.0.0.1",
          "rest.bind-port", "0",
          "metrics.reporter.millrace.factory.class", JobMetrics.Reporter.class.getName(),
          // A laptop that wakes from sleep must not take its own threads for lost.
          "heartbeat.timeout", "365d");

  private LocalFlink() {}

  static MiniCluster run(JobGraph graph, Configuration jobSettings) throws Exception {
    Configuration settings = Configuration.fromMap(SETTINGS);
    settings.addAll(jobSettings);
    settings.setString(RestBlocker.SETTING, "true");
    MiniCluster flink =
        new MiniCluster(
            new MiniClusterConfiguration.Builder()
                .setConfiguration(settings)
                .setNumSlotsPerTaskManager(graph.getMaximumParallelism())
                .build());
    try {
      flink.start();
      flink.submitJob(graph).get();
      return flink;
    } catch (Exception error) {
      flink.close();
      throw error;
    }
  }
}

package dev.millrace.sql.kubernetes;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.apache.flink.configuration.JobManagerOptions;
import org.junit.jupiter.api.Test;

class ApplicationClusterTest {
  /** The constructor needs a pod's environment and certificates, so this reads the defaults. */
  @Test
  void failureRestartsAllTasks() throws Exception {
    var field = ApplicationCluster.class.getDeclaredField("SETTINGS");
    field.setAccessible(true);
    var settings = (Map<?, ?>) field.get(null);
    assertEquals("full", settings.get(JobManagerOptions.EXECUTION_FAILOVER_STRATEGY.key()));
  }
}

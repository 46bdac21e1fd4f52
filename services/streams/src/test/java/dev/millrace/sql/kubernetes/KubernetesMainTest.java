package dev.millrace.sql.kubernetes;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.millrace.sql.UserError;
import java.io.IOException;
import java.nio.file.Path;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.common.errors.TimeoutException;
import org.junit.jupiter.api.Test;

class KubernetesMainTest {
  /** A process that fails as a pod does. Its argument selects the cause. */
  static final class FailingPod {
    public static void main(String[] arguments) throws IOException {
      Throwable cause = arguments[0].equals("timeout") ? new TimeoutException() : new IOException();
      // Reporting the error then fails before it creates a termination log in the host's /dev.
      System.setErr(null);
      KubernetesMain.fail(new UserError("cannot list the topics").causedBy(cause));
    }
  }

  private static int exitCodeFor(String cause) throws Exception {
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    String classPath = System.getProperty("java.class.path");
    Process pod =
        new ProcessBuilder(java, "-cp", classPath, FailingPod.class.getName(), cause).start();
    try {
      assertTrue(pod.waitFor(60, TimeUnit.SECONDS), "timed out waiting for the process to exit");
      return pod.exitValue();
    } finally {
      pod.destroyForcibly();
    }
  }

  @Test
  void onlyTimeoutExitsWithTheCodeThatTheOperatorRetries() throws Exception {
    assertEquals(75, exitCodeFor("timeout"));
    assertEquals(1, exitCodeFor("other"));
  }
}

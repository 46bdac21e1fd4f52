package dev.millrace.kafkatests.cluster;

import java.time.Duration;

/** How a node is shut down and restarted. A few tests depend on how a Kafka broker does that. */
public enum ShutdownMode {
  GRACEFUL(Duration.ZERO),

  /**
   * Imitates controlled.shutdown.enable=false, which Millrace ignores. After a controlled shutdown,
   * a pending fetch names the new leader. The consumer then commits nothing until a poll has
   * validated its position, with Kafka too. Most tests that have this setting only want to save
   * time, so the setting does not select this mode.
   */
  KILL(Duration.ZERO),

  /**
   * Lets the clients' reconnect backoff of about a second pass after a restart. During the backoff,
   * a share consumer fails its acknowledgements without sending them. Kafka needs no pause, because
   * it accepts connections for many seconds before its startup ends.
   */
  GRACEFUL_WITH_RECONNECT_PAUSE(Duration.ofMillis(1500));

  private final Duration pauseAfterRestart;

  ShutdownMode(Duration pauseAfterRestart) {
    this.pauseAfterRestart = pauseAfterRestart;
  }

  /** Returns the mode for a test, which is named as CLASS.METHOD. */
  public static ShutdownMode forTest(String test) {
    if (test.equals("ConsumerBounceTest.testAsyncClose")) {
      return KILL;
    }
    if (test.startsWith("ShareConsumerTest.testLeaderRestartWithoutLeadershipChange")) {
      return GRACEFUL_WITH_RECONNECT_PAUSE;
    }
    return GRACEFUL;
  }

  /** Returns how long the test waits once a restarted node is ready. */
  Duration pauseAfterRestart() {
    return pauseAfterRestart;
  }
}

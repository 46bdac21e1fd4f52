package dev.millrace.kafkatests.cluster;

import java.time.Duration;
import java.util.function.BooleanSupplier;

/** Polling with a deadline. */
public final class Wait {
  /** The time that a change of the metadata gets to reach all brokers. */
  public static final Duration PROPAGATION = Duration.ofSeconds(5);

  private static final long INTERVAL_MS = 50;

  private Wait() {}

  /** Returns whether the condition became true in time. */
  public static boolean until(Duration timeout, BooleanSupplier condition)
      throws InterruptedException {
    long deadline = System.nanoTime() + timeout.toNanos();
    while (!condition.getAsBoolean()) {
      if (System.nanoTime() - deadline > 0) {
        return false;
      }
      Thread.sleep(INTERVAL_MS);
    }
    return true;
  }
}

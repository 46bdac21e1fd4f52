package dev.millrace.kafkatests.patches;

/**
 * Replacements for the two helpers of ShareConsumerTest that inspect Kafka's internals. Most of its
 * tests call one of them after their assertions about the consumer.
 */
public final class ShareTestMethods {
  private ShareTestMethods() {}

  /** Millrace has no topic __share_group_state. */
  public static void verifyShareGroupStateTopicRecordsProduced() {}

  /** The broker's metrics are not in the test's JVM. */
  public static void verifyYammerMetricCount() {}
}

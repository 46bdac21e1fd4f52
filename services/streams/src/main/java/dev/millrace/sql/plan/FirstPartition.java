package dev.millrace.sql.plan;

import org.apache.flink.connector.kafka.sink.KafkaPartitioner;

/**
 * Writes every record to partition 0. Without a primary key, the changes of a row cannot be routed
 * by key, so only a single partition keeps them in order.
 */
public final class FirstPartition<T> implements KafkaPartitioner<T> {
  private static final long serialVersionUID = 1;

  @Override
  public int partition(T row, byte[] key, byte[] value, String topic, int[] partitions) {
    return 0;
  }
}

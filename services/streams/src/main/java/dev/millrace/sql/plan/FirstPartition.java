package dev.millrace.sql.plan;

import org.apache.flink.connector.kafka.sink.KafkaPartitioner;

/**
 * Writes every record to partition 0. Without a primary key, nothing says which changes belong to
 * the same row, so only one partition keeps their order at any parallelism.
 */
public final class FirstPartition<T> implements KafkaPartitioner<T> {
  private static final long serialVersionUID = 1;

  @Override
  public int partition(T row, byte[] key, byte[] value, String topic, int[] partitions) {
    return 0;
  }
}

package dev.millrace.sql.plan;

import static dev.millrace.sql.plan.FakeBrokers.FIRST;
import static dev.millrace.sql.plan.FakeBrokers.HIGH_WATERMARK;
import static dev.millrace.sql.plan.FakeBrokers.LEADERLESS;
import static dev.millrace.sql.plan.FakeBrokers.SECOND;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.millrace.sql.plan.GapProbe.Gap;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.AbstractList;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.junit.jupiter.api.Test;

class GapProbeTest {
  private static final Gap AT_END = new Gap(HIGH_WATERMARK, HIGH_WATERMARK, false);

  /** Flink ends the whole process if the future that a reader waits for fails. */
  @Test
  void unexpectedErrorOnlyOmitsThePartition() throws Exception {
    var settings = new Properties();
    // Creating a client reads this list, and so fails as it does after its job has ended.
    settings.put(
        "bootstrap.servers",
        new AbstractList<String>() {
          @Override
          public String get(int index) {
            throw new IllegalStateException("the class loader is closed");
          }

          @Override
          public int size() {
            return 1;
          }
        });
    var probe = new GapProbe(settings);
    var gaps = Map.of(new TopicPartition("orders", 0), new Gap(0, 0, false));
    assertEquals(Map.of(), probe.extend(gaps).get(60, TimeUnit.SECONDS).gaps());
    probe.close();
  }

  @Test
  void threadUsesNeitherTheJobsClassLoaderNorFlinksFatalHandler() throws Exception {
    var probe = new GapProbe(new Properties());
    var executor = (ExecutorService) Fields.get(probe, "thread");
    // A new thread inherits the class loader of the thread that submits the first task.
    var submit = new FutureTask<>(() -> executor.submit(Thread::currentThread).get());
    var task = new Thread(submit);
    task.setContextClassLoader(new ClassLoader() {});
    task.start();
    Thread thread = submit.get(60, TimeUnit.SECONDS);
    assertSame(GapProbe.class.getClassLoader(), thread.getContextClassLoader());
    assertSame(thread.getThreadGroup(), thread.getUncaughtExceptionHandler());
    probe.close();
  }

  @Test
  void timeoutOmitsOnlyItsPartition() throws Exception {
    var other = new TopicPartition("other", 0);
    var gaps = Map.of(FIRST, AT_END, LEADERLESS, AT_END, other, AT_END);
    assertEquals(Set.of(FIRST), confirmed(FakeBrokers.probe(), gaps));
  }

  @Test
  void offsetOutOfRangeOmitsOnlyItsPartition() throws Exception {
    var probe = FakeBrokers.probe();
    var keys = new ByteArrayDeserializer();
    var consumer =
        new KafkaConsumer<>(Map.of("bootstrap.servers", "127.0.0.1:1"), keys, keys) {
          @Override
          public ConsumerRecords<byte[], byte[]> poll(Duration timeout) {
            if (assignment().contains(SECOND)) {
              throw new OffsetOutOfRangeException(Map.of(SECOND, 0L));
            }
            return ConsumerRecords.empty();
          }

          @Override
          public long position(TopicPartition partition, Duration timeout) {
            return HIGH_WATERMARK;
          }
        };
    Fields.set(probe, "consumer", consumer);
    var behind = new Gap(0, 0, false);
    assertEquals(Set.of(FIRST), confirmed(probe, Map.of(FIRST, behind, SECOND, behind)));
  }

  @Test
  void partitionThatKeepsFailingIsNamedInAWarning() throws Exception {
    var probe = FakeBrokers.probe();
    Fields.set(probe, "lastSuccessOrWarningMs", 0L);
    var messages = new ByteArrayOutputStream();
    PrintStream original = System.err;
    System.setErr(new PrintStream(messages, true));
    try {
      confirmed(probe, Map.of(LEADERLESS, AT_END));
    } finally {
      System.setErr(original);
    }
    assertTrue(messages.toString().contains("cannot check the partitions [orders-2]"));
  }

  /** Probes once, closes the probe, and returns the partitions that have a result. */
  private static Set<TopicPartition> confirmed(GapProbe probe, Map<TopicPartition, Gap> gaps)
      throws Exception {
    try {
      return probe.extend(gaps).get(60, TimeUnit.SECONDS).gaps().keySet();
    } finally {
      probe.close();
    }
  }
}

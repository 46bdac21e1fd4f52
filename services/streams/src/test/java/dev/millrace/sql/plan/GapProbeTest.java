package dev.millrace.sql.plan;

import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.millrace.sql.plan.GapProbe.Gap;
import java.util.AbstractList;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;

class GapProbeTest {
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
}

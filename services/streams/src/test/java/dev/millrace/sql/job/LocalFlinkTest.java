package dev.millrace.sql.job;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.Proxy;
import java.net.SocketException;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.junit.jupiter.api.Test;

class LocalFlinkTest {
  @Test
  void restApiIsClosed() throws Exception {
    var job = StreamExecutionEnvironment.createLocalEnvironment(1);
    job.fromSequence(0, 1).sinkTo(new DiscardingSink<>());
    try (var flink = LocalFlink.run(job.getStreamGraph().getJobGraph(), new Configuration())) {
      var url = flink.getRestAddress().get().resolve("/jobs").toURL();
      assertThrows(SocketException.class, url.openConnection(Proxy.NO_PROXY)::getInputStream);
    }
  }
}

package dev.millrace.connect;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.management.ManagementFactory;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import javax.management.JMException;
import javax.management.MBeanAttributeInfo;
import javax.management.MBeanServer;
import javax.management.ObjectName;

/** Serves the JMX metrics of Kafka Connect, MirrorMaker and Debezium in Prometheus' text format. */
final class Metrics {
  static final String PORT_SETTING = "prometheus.port";

  private static final String[] DOMAINS = {"kafka.connect*:*", "debezium*:*"};
  private static final MBeanServer BEANS = ManagementFactory.getPlatformMBeanServer();

  private Metrics() {}

  static void serve(int port) {
    try {
      HttpServer server = HttpServer.create(new InetSocketAddress(port), 0);
      server.createContext(
          "/metrics",
          exchange -> {
            try (exchange) {
              byte[] text = collect().getBytes(StandardCharsets.UTF_8);
              exchange.getResponseHeaders().set("Content-Type", "text/plain; version=0.0.4");
              exchange.sendResponseHeaders(200, text.length);
              exchange.getResponseBody().write(text);
            } catch (JMException error) {
              throw new IOException(error);
            }
          });
      server.start();
    } catch (IOException error) {
      throw new UncheckedIOException("cannot listen on " + PORT_SETTING + " " + port, error);
    }
  }

  private static String collect() throws JMException {
    // Sorting keeps the samples of each metric together.
    Set<String> lines = new TreeSet<>();
    for (String domain : DOMAINS) {
      for (ObjectName bean : BEANS.queryNames(new ObjectName(domain), null)) {
        try {
          collect(bean, lines);
        } catch (JMException | RuntimeException gone) {
          // The bean's task has stopped since the query.
        }
      }
    }
    return String.join("", lines);
  }

  private static void collect(ObjectName bean, Set<String> lines) throws JMException {
    Map<String, String> labels = new TreeMap<>(bean.getKeyPropertyList());
    String group = String.valueOf(labels.remove("type")).replaceAll("^connect-|-metrics$", "");
    for (MBeanAttributeInfo attribute : BEANS.getMBeanInfo(bean).getAttributes()) {
      Object value = BEANS.getAttribute(bean, attribute.getName());
      Map<String, String> all = new TreeMap<>(labels);
      if (value instanceof String state && attribute.getName().equals("status")) {
        all.put("status", state);
        value = 1;
      }
      if (value instanceof Number number && Double.isFinite(number.doubleValue())) {
        String name = sanitize(bean.getDomain() + "_" + group + "_" + attribute.getName());
        lines.add(name + "{" + format(all) + "} " + number + "\n");
      }
    }
  }

  private static String format(Map<String, String> labels) {
    var pairs =
        labels.entrySet().stream()
            .map(it ->
                sanitize(it.getKey()) + "=\"" + it.getValue().replaceAll("[\"\\\\\\n]", "") + "\"");
    return String.join(",", pairs.toList());
  }

  private static String sanitize(String name) {
    return name.replaceAll("\\W", "_");
  }
}

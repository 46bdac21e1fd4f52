package dev.millrace.sql.plan;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.table.operations.ModifyOperation;

/** Plans jobs for tests. All tables are declared, so planning sends no request to a broker. */
final class Plans {
  static final Cluster CLUSTER = new Cluster(new Options("--bootstrap-server=127.0.0.1:1"));
  private static final String TABLES =
      """
      CREATE TABLE orders (id BIGINT, amount BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
      CREATE TABLE limits (id BIGINT PRIMARY KEY NOT ENFORCED, amount BIGINT);
      CREATE TABLE copies (id BIGINT, amount BIGINT);
      CREATE TABLE totals (id BIGINT PRIMARY KEY NOT ENFORCED, amount BIGINT);
      CREATE TABLE others (id BIGINT PRIMARY KEY NOT ENFORCED, amount BIGINT);
      """;

  private Plans() {}

  /** Returns the operators of the job that a script defines, given these command-line options. */
  static Stream<Transformation<?>> operators(String script, String... options) {
    return plan(script, options).operators().stream();
  }

  static Session.Plan plan(String script, String... options) {
    return plan(CLUSTER, script, options);
  }

  static Session.Plan plan(Cluster cluster, String script, String... options) {
    var arguments = Stream.concat(Stream.of("--schema-registry-url="), Stream.of(options));
    Session session = new Session(cluster, new Options(arguments.toArray(String[]::new)));
    List<ModifyOperation> inserts = new ArrayList<>();
    for (Statement statement : Statement.split("test", TABLES + script)) {
      var operation = session.parse(statement);
      if (!inserts.addAll(session.inserts(operation))) {
        session.execute(operation);
      }
    }
    return session.plan("test", inserts);
  }

  /** Returns the sorted IDs of the stateful operators. */
  static List<String> ids(String script, String... options) {
    return operators(script, options)
        .map(Transformation::getUid)
        .filter(Objects::nonNull)
        .sorted()
        .toList();
  }
}

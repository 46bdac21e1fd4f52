package dev.millrace.sql.plan;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Collectors;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.streaming.api.lineage.LineageDataset;
import org.apache.flink.streaming.api.lineage.LineageVertexProvider;
import org.apache.flink.streaming.api.transformations.PhysicalTransformation;
import org.apache.flink.streaming.api.transformations.SinkTransformation;
import org.apache.flink.streaming.api.transformations.SourceTransformation;

/**
 * Gives each stateful operator an ID that describes its state. Flink's default IDs describe the
 * shape of the graph, so a new filter would lose all state, and a new aggregate would inherit the
 * old one's.
 *
 * <p>A source or a sink is identified by its topics. Any other operator is identified by what it
 * computes, by its input columns, and by the expressions and stateful operators before it. Filters
 * count only to tell apart operators that are otherwise the same.
 */
public final class OperatorIds {
  /** Part of the ID of every sink. */
  public static final String SINK = "sink ";

  private static final Set<String> STATELESS =
      Set.of(
          "Calc",
          "ConstraintEnforcer",
          "Correlate",
          "DropUpdateBefore",
          "Expand",
          "MiniBatchAssigner",
          "NotNullEnforcer",
          "StreamRecordTimestampInserter",
          "WatermarkAssigner");

  /** Describes an operator's output, without and with the details that leave state usable. */
  private record Origin(String essential, String exact) {}

  private final Map<Transformation<?>, Origin> origins = new IdentityHashMap<>();

  /** The stateful operators, by their essential origin. */
  private final Map<String, List<Transformation<?>>> stateful = new HashMap<>();

  private OperatorIds() {}

  static void assign(List<Transformation<?>> sinks) {
    OperatorIds ids = new OperatorIds();
    sinks.forEach(ids::visit);
    Map<String, Integer> occurrences = new HashMap<>();
    ids.stateful.forEach((essential, operators) -> {
      for (Transformation<?> operator : operators) {
        String suffix = operators.size() == 1 ? "" : " " + ids.origins.get(operator).exact();
        int occurrence = occurrences.merge(essential + suffix, 1, Integer::sum);
        operator.setUid(essential + suffix + (occurrence == 1 ? "" : " #" + occurrence));
      }
    });
  }

  /** Returns what the operator computes, such as {@code GroupAggregate(groupBy=[id], ...)}. */
  static String describe(Transformation<?> operator) {
    String text = Optional.ofNullable(operator.getDescription()).orElse(operator.getName());
    return text.replaceAll("^\\[\\d+]:|\\[\\d+]$", "");
  }

  static String kind(Transformation<?> operator) {
    return describe(operator).replaceFirst("(?s)\\W.*", "");
  }

  /** Returns the topics of a Kafka source or sink. */
  static Optional<String> topics(Object connector) {
    if (connector instanceof LineageVertexProvider provider) {
      return provider.getLineageVertex().datasets().stream().map(LineageDataset::name).findFirst();
    }
    return Optional.empty();
  }

  private Origin visit(Transformation<?> operator) {
    if (origins.containsKey(operator)) {
      return origins.get(operator);
    }
    List<Origin> inputs = operator.getInputs().stream().map(this::visit).toList();
    String essential = inputs.stream().map(Origin::essential).collect(Collectors.joining(","));
    String exact = inputs.stream().map(Origin::exact).collect(Collectors.joining(","));
    if (operator instanceof PhysicalTransformation) {
      exact = digest(describe(operator) + exact);
      String projection = describe(operator).replaceFirst("(?s)(, where=\\[.*)?\\)$", "");
      if (!STATELESS.contains(kind(operator))) {
        essential = identify(operator, essential);
        stateful.computeIfAbsent(essential, _ -> new ArrayList<>()).add(operator);
      } else if (projection.contains(" AS ")) {
        essential = digest(projection + essential);
      }
    }
    origins.put(operator, new Origin(essential, exact));
    return origins.get(operator);
  }

  private static String identify(Transformation<?> operator, String input) {
    if (operator instanceof SourceTransformation<?, ?, ?> source) {
      // The state of a bounded source includes the offsets at which it ends.
      String kind = source.getBoundedness() == Boundedness.BOUNDED ? "bounded source " : "source ";
      return kind + topics(source.getSource()).orElse(describe(source));
    } else if (operator instanceof SinkTransformation<?, ?> sink) {
      Object connector = CheckedSink.unwrap(sink);
      // Only an exactly-once sink commits the transactions in its state.
      boolean isTransactional =
          connector instanceof KafkaSink<?> kafka && CheckedSink.isTransactional(kafka);
      return (isTransactional ? "exactly-once " : "")
          + SINK
          + topics(connector).orElse(describe(sink));
    }
    var columns = operator.getInputs().stream().map(Transformation::getOutputType).toList();
    return kind(operator) + " " + digest(describe(operator) + columns + input);
  }

  private static String digest(String text) {
    return UUID.nameUUIDFromBytes(text.getBytes(StandardCharsets.UTF_8)).toString();
  }
}

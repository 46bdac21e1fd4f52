package dev.millrace.sql.plan;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.UserError;
import dev.millrace.sql.registry.RegistryFormat;
import dev.millrace.sql.registry.TopicSchemas;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.PipelineOptions;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.transformations.SinkTransformation;
import org.apache.flink.streaming.api.transformations.SourceTransformation;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.table.api.config.ExecutionConfigOptions;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.catalog.ObjectIdentifier;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.operations.CreateTableASOperation;
import org.apache.flink.table.operations.ModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.SinkModifyOperation;
import org.apache.flink.table.operations.StatementSetOperation;
import org.apache.flink.table.operations.command.ResetOperation;
import org.apache.flink.table.operations.command.SetOperation;

/** The tables and settings that statements have defined, and the planning of jobs from them. */
public final class Session {
  private static final Map<String, String> DEFAULTS =
      Map.ofEntries(
          Map.entry("execution.checkpointing.incremental", "true"),
          // Restart all tasks after a failure. A task that kept running would leave the
          // transaction of the aborted checkpoint open, where it could time out.
          Map.entry("jobmanager.execution.failover-strategy", "full"),
          Map.entry("pipeline.max-parallelism", "" + Options.MAX_PARALLELISM),
          Map.entry("pipeline.object-reuse", "true"),
          Map.entry("restart-strategy.type", "exponential-delay"),
          Map.entry("restart-strategy.exponential-delay.max-backoff", "30s"),
          Map.entry("state.backend.type", "rocksdb"),
          Map.entry("table.builtin-catalog-name", "flink"),
          Map.entry("table.column-expansion-strategy", "EXCLUDE_ALIASED_VIRTUAL_METADATA_COLUMNS"),
          // Without this, one quiet partition stops all windows.
          Map.entry("table.exec.source.idle-timeout", "30s"),
          Map.entry("table.local-time-zone", "UTC"),
          // A two-phase window counts late groups instead of late rows.
          Map.entry("table.optimizer.agg-phase-strategy", "ONE_PHASE"),
          Map.entry("taskmanager.memory.managed.size", "512m"));

  /** The operators that keep a row or an aggregate for every key that they have ever seen. */
  private static final Set<String> UNBOUNDED_OPERATORS =
      Set.of("Deduplicate", "GroupAggregate", "Join", "MultiJoin", "Rank");

  /** A job that is ready to run. */
  public record Plan(
      String name,
      List<Transformation<?>> sinks,
      Configuration configuration,
      boolean isBounded,
      Set<String> readTopics,
      Map<String, Boolean> writtenTopics,
      List<String> warnings) {
    public StreamGraph graph() {
      StreamGraph graph = new StreamExecutionEnvironment(configuration).generateStreamGraph(sinks);
      graph.setJobName(name);
      return graph;
    }

    /** Gives the sources that read from {@code cluster} the IDs of their topics, by name. */
    public void setTopicIds(Map<String, String> ids, Cluster cluster) {
      for (Transformation<?> operator : operators()) {
        if (operator instanceof SourceTransformation<?, ?, ?> source
            && source.getSource() instanceof TopicSource<?> topics
            && topics.readsFrom(cluster)) {
          topics.topicIds().putAll(ids);
        }
      }
    }

    Set<Transformation<?>> operators() {
      return Session.operators(sinks);
    }
  }

  private final Options options;
  private final Map<String, String> defaults = new HashMap<>(DEFAULTS);
  private final Set<ObjectIdentifier> derivedTables = new HashSet<>();
  private final TopicSchemas schemas;
  private final TopicTables topicTables;
  private final TableEnvironmentImpl tables;

  public Session(Cluster cluster, Options options) {
    this.options = options;
    defaults.put("parallelism.default", "" + options.parallelism());
    defaults.put("execution.checkpointing.interval", options.checkpointIntervalSeconds() + "s");
    var settings =
        EnvironmentSettings.newInstance().withConfiguration(Configuration.fromMap(defaults));
    tables = TableEnvironmentImpl.create(settings.build());
    schemas = new TopicSchemas(cluster, options);
    RegistryFormat.schemas = schemas;
    topicTables = new TopicTables(cluster, schemas, options);
    tables.loadModule("millrace", topicTables);
    tables.registerCatalog(TopicCatalog.NAME, new TopicCatalog(cluster, schemas));
    tables.useCatalog(TopicCatalog.NAME);
  }

  /** Makes the next statements use the latest schemas. */
  public void refreshSchemas() {
    schemas.refresh();
  }

  /** Names the job that the next statements belong to. Parsing already creates their sources. */
  public void setJob(String name) {
    if (name == null) {
      tables.getConfig().getConfiguration().removeConfig(PipelineOptions.NAME);
    } else {
      tables.getConfig().set(PipelineOptions.NAME, name);
    }
  }

  /** Returns the name of the first table that an operation writes, or null. */
  public static String target(Operation operation) {
    return switch (operation) {
      case CreateTableASOperation createAs ->
          createAs.getCreateTableOperation().getTableIdentifier().getObjectName();
      case StatementSetOperation set -> target(set.getOperations().getFirst());
      case SinkModifyOperation insert ->
          insert.getContextResolvedTable().getIdentifier().getObjectName();
      default -> null;
    };
  }

  public Operation parse(Statement statement) {
    return tables.getParser().parse(statement.sql()).getFirst();
  }

  /** Returns the INSERTs in an operation. CREATE TABLE AS also declares its table. */
  public List<ModifyOperation> inserts(Operation operation) {
    return switch (operation) {
      case CreateTableASOperation createAs -> {
        // The statement is entered again to resume its job, or to correct it.
        var table = createAs.getCreateTableOperation().getTableIdentifier();
        if (derivedTables.contains(table)) {
          tables.getCatalogManager().dropTable(table, true);
        }
        tables.executeInternal(createAs.getCreateTableOperation());
        derivedTables.add(table);
        yield List.of(createAs.toSinkModifyOperation(tables.getCatalogManager()));
      }
      case StatementSetOperation set ->
          set.getOperations().stream().flatMap(part -> inserts(part).stream()).toList();
      case SinkModifyOperation insert -> List.of(insert);
      case ModifyOperation _ ->
          throw new UserError(
              "this statement is not supported; use INSERT INTO or CREATE TABLE AS");
      default -> List.of();
    };
  }

  /** Executes a statement that runs no job. Returns null if it has no result. */
  public TableResult execute(Operation operation) {
    Configuration configuration = tables.getConfig().getConfiguration();
    if (operation instanceof SetOperation set && set.getKey().isPresent()) {
      configuration.setString(set.getKey().get(), set.getValue().orElseThrow());
    } else if (operation instanceof SetOperation) {
      new TreeMap<>(configuration.toMap()).forEach((k, v) -> System.out.println(k + " = " + v));
    } else if (operation instanceof ResetOperation reset) {
      for (String key : reset.getKey().map(Set::of).orElse(configuration.keySet())) {
        configuration.removeKey(key);
      }
      defaults.forEach(
          (key, value) -> configuration.setString(key, configuration.getString(key, value)));
    } else {
      return tables.executeInternal(operation);
    }
    return null;
  }

  /** Plans a SELECT, given as an INSERT into the sink that collects its rows. */
  public Plan planQuery(ModifyOperation insert, DynamicTableSink sink) {
    topicTables.querySink = sink;
    // A result may have several event-time columns, and needs no record timestamp.
    String inserter = "table.exec.sink.rowtime-inserter";
    Configuration configuration = tables.getConfig().getConfiguration();
    String before = configuration.getString(inserter, "ENABLED");
    configuration.setString(inserter, "DISABLED");
    try {
      return plan("query", List.of(insert));
    } finally {
      configuration.setString(inserter, before);
    }
  }

  public Plan plan(String name, List<ModifyOperation> inserts) {
    List<Transformation<?>> sinks = tables.getPlanner().translate(inserts);
    OperatorIds.assign(sinks);
    Configuration configuration = new Configuration(tables.getConfig().getConfiguration());
    Set<Transformation<?>> operators = operators(sinks);
    boolean isBounded = true;
    Set<String> read = new TreeSet<>();
    Map<String, Boolean> written = new TreeMap<>();
    for (Transformation<?> operator : operators) {
      CheckedConstraint.install(operator);
      if (operator instanceof SourceTransformation<?, ?, ?> source) {
        isBounded &= source.getBoundedness() == Boundedness.BOUNDED;
        read.addAll(prepare(source));
      } else if (operator instanceof SinkTransformation<?, ?> sink) {
        OperatorIds.topics(CheckedSink.unwrap(sink))
            .filter(topicTables.written::containsKey)
            .ifPresent(topic -> written.put(topic, topicTables.written.get(topic)));
      }
    }
    List<String> warnings = new ArrayList<>();
    if (!isBounded && configuration.get(ExecutionConfigOptions.IDLE_STATE_RETENTION).isZero()) {
      operators.stream()
          .map(OperatorIds::kind)
          .filter(UNBOUNDED_OPERATORS::contains)
          .findFirst()
          .map(
              ("the %s keeps state for every key forever; if the keys are unbounded, use a window "
                      + "or SET 'table.exec.state.ttl' = '7d'")
                  ::formatted)
          .ifPresent(warnings::add);
    }
    return new Plan(name, sinks, configuration, isBounded, read, written, warnings);
  }

  private static Set<Transformation<?>> operators(List<Transformation<?>> sinks) {
    Set<Transformation<?>> operators = new LinkedHashSet<>();
    sinks.forEach(sink -> operators.addAll(sink.getTransitivePredecessors()));
    return operators;
  }

  /** Adapts a Kafka source, and returns the topics of this cluster that it reads. */
  private List<String> prepare(SourceTransformation<?, ?, ?> source) {
    if (!(source.getSource() instanceof KafkaSource<?> kafka)) {
      return List.of();
    }
    List<String> topics = List.of(OperatorIds.topics(kafka).orElse("").split(","));
    Properties settings = TopicSource.clientSettings(kafka);
    Object table = settings.remove(TopicTables.TABLE_PROPERTY);
    CheckedDeserializer.install(
        kafka, options.skipsMalformed(), topicTables.requirements.get(table));
    if (table != null) {
      // The connector has replaced this setting with one that skips deleted records silently.
      settings.put("auto.offset.reset", settings.remove(TopicTables.OFFSET_RESET_PROPERTY));
    }
    TopicSource.install(source, kafka);
    return topics.stream().filter(topicTables.read::contains).toList();
  }
}

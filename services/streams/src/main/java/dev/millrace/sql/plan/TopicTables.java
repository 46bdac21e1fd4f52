package dev.millrace.sql.plan;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.registry.RegistryFormat;
import dev.millrace.sql.registry.TopicSchemas;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.PipelineOptions;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.factories.DynamicTableSinkFactory;
import org.apache.flink.table.factories.DynamicTableSourceFactory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.module.Module;

/**
 * Completes the options of a table that names no connector, so that it stands for the topic of the
 * same name, in the format of its schema or else JSON. A table with a primary key holds the latest
 * record for each key.
 */
public final class TopicTables
    implements Module, DynamicTableSourceFactory, DynamicTableSinkFactory {
  /** The connector of the table that a query inserts into. */
  public static final String QUERY_CONNECTOR = "millrace-query";

  /** The most that brokers allow by default. Flink's own default exceeds it. */
  private static final Duration TRANSACTION_TIMEOUT = Duration.ofMinutes(15);

  /** The rows of a new partition may be late until it is found. Flink's default is five minutes. */
  private static final String DISCOVERY_INTERVAL = "10s";

  // These client settings reach Session through the connector, and Session removes them.
  static final String TABLE_PROPERTY = "millrace.table";
  static final String OFFSET_RESET_PROPERTY = "millrace.auto.offset.reset";

  private static final Pattern CONVERTED_COLUMN = Pattern.compile("TO_TIMESTAMP\\w*\\(`([^`]+)`.*");

  /** What a topic's records must have. {@code timeField} may be null. */
  record Requirements(String timeField, boolean needsKey) {}

  /**
   * The requirements on the records of each table that a statement has read, by table name. Tables
   * on the same topic may have different requirements.
   */
  final Map<String, Requirements> requirements = new HashMap<>();

  /** The topics that statements have read. */
  final Set<String> read = new HashSet<>();

  /** For each topic that a statement has written, whether it may be compacted. */
  final Map<String, Boolean> written = new HashMap<>();

  /** The sink of the query that is being planned. */
  DynamicTableSink querySink;

  private final Cluster cluster;
  private final TopicSchemas schemas;
  private final Options options;

  TopicTables(Cluster cluster, TopicSchemas schemas, Options options) {
    this.cluster = cluster;
    this.schemas = schemas;
    this.options = options;
  }

  public static String transactionPrefix(String job) {
    return job + ".sql.";
  }

  @Override
  public DynamicTableSource createDynamicTableSource(Context context) {
    ResolvedCatalogTable table = context.getCatalogTable();
    if (!table.getOptions().containsKey("connector")) {
      Map<String, String> all = commonOptions(context, Map.of());
      if (all.get("connector").equals("kafka")) {
        all.putIfAbsent("scan.startup.mode", "earliest-offset");
      }
      if (options.has("bounded")) {
        all.putIfAbsent("scan.bounded.mode", "latest-offset");
      }
      all.putIfAbsent("scan.topic-partition-discovery.interval", DISCOVERY_INTERVAL);
      // Only the table's own option may skip deleted records, because --command-config is shared.
      // The exception is group-offsets, which needs the setting for a group without offsets.
      String reset = table.getOptions().getOrDefault("properties.auto.offset.reset", "none");
      boolean usesGroup = "group-offsets".equals(all.get("scan.startup.mode"));
      all.put(
          "properties." + OFFSET_RESET_PROPERTY,
          usesGroup ? all.getOrDefault("properties.auto.offset.reset", reset) : reset);
      // Checkpoints hold the positions. The group only makes the lag visible to Kafka's tools.
      var job = context.getConfiguration().getOptional(PipelineOptions.NAME);
      job.ifPresent(name -> all.putIfAbsent("properties.group.id", name));
      // Without a primary key, the registry's formats read a missing key as NULL columns.
      boolean needsKey =
          all.get("connector").equals("upsert-kafka")
              || (all.containsKey("key.format") && !usesRegistry(all.get("key.format")));
      String tableName = context.getObjectIdentifier().asSummaryString();
      all.put("properties." + TABLE_PROPERTY, tableName);
      requirements.put(
          tableName, new Requirements(timeField(table.getResolvedSchema()).orElse(null), needsKey));
      if (all.containsKey("topic")) {
        read.addAll(List.of(all.get("topic").split(";")));
      }
      table = table.copy(all);
    }
    var formats = new TableFormats(table);
    return formats.install(
        FactoryUtil.createDynamicTableSource(
            null,
            context.getObjectIdentifier(),
            formats.table(),
            context.getEnrichmentOptions(),
            context.getConfiguration(),
            context.getClassLoader(),
            context.isTemporary()));
  }

  @Override
  public DynamicTableSink createDynamicTableSink(Context context) {
    ResolvedCatalogTable table = context.getCatalogTable();
    if (QUERY_CONNECTOR.equals(table.getOptions().get("connector"))) {
      return querySink;
    } else if (!table.getOptions().containsKey("connector")) {
      Map<String, String> all = commonOptions(context, orderOptions(table));
      String job = context.getConfiguration().getOptional(PipelineOptions.NAME).orElse("explain");
      String prefix = transactionPrefix(job) + context.getObjectIdentifier().getObjectName() + ".";
      String guarantee = options.isExactlyOnce() ? "exactly-once" : "at-least-once";
      all.putIfAbsent("sink.delivery-guarantee", guarantee);
      all.putIfAbsent("sink.transactional-id-prefix", prefix + "tx");
      // The default strategy uses a new transactional ID for every checkpoint.
      all.putIfAbsent("sink.transaction-naming-strategy", "POOLING");
      all.putIfAbsent("properties.transaction.timeout.ms", "" + TRANSACTION_TIMEOUT.toMillis());
      if (all.containsKey("topic") && !all.get("topic").contains(";")) {
        written.put(all.get("topic"), all.get("connector").equals("upsert-kafka"));
      }
      table = table.copy(all);
    }
    var formats = new TableFormats(table);
    return formats.install(
        FactoryUtil.createDynamicTableSink(
            null,
            context.getObjectIdentifier(),
            formats.table(),
            context.getEnrichmentOptions(),
            context.getConfiguration(),
            context.getClassLoader(),
            context.isTemporary()));
  }

  /**
   * Returns the options that keep the changes of a row in one partition, for formats such as
   * debezium-json. The producer would spread records without a key, and so reorder the changes.
   */
  private static Map<String, String> orderOptions(ResolvedCatalogTable table) {
    Map<String, String> own = table.getOptions();
    String format = own.getOrDefault("format", own.getOrDefault("value.format", ""));
    if (!format.endsWith("-json") || own.containsKey("key.fields")) {
      return Map.of();
    }
    return table
        .getResolvedSchema()
        .getPrimaryKey()
        .map(key -> Map.of("key.fields", String.join(";", key.getColumns())))
        .orElse(Map.of("sink.partitioner", FirstPartition.class.getName()));
  }

  private Map<String, String> commonOptions(Context context, Map<String, String> defaults) {
    ResolvedCatalogTable table = context.getCatalogTable();
    Map<String, String> all = new HashMap<>(table.getOptions());
    defaults.forEach(all::putIfAbsent);
    cluster.settings().forEach((name, value) -> all.putIfAbsent("properties." + name, value));
    if (!all.containsKey("topic-pattern")) {
      all.putIfAbsent("topic", context.getObjectIdentifier().getObjectName());
    }
    String topic =
        all.getOrDefault("topic", context.getObjectIdentifier().getObjectName()).split(";")[0];
    // Flink accepts the options of `format` either without the prefix `value.` or with it.
    String format = all.containsKey("format") ? all.remove("format") : all.get("value.format");
    String valueFormat =
        all.computeIfAbsent(
            "value.format", _ -> format != null ? format : defaultFormat(topic + "-value"));
    for (String name : List.copyOf(all.keySet())) {
      if (name.startsWith(valueFormat + ".")) {
        all.put("value." + name, all.remove(name));
      }
    }
    // Formats such as debezium-json encode the changes themselves.
    boolean isUpsert =
        table.getResolvedSchema().getPrimaryKey().isPresent() && !valueFormat.endsWith("-json");
    all.put("connector", isUpsert ? "upsert-kafka" : "kafka");
    if (isUpsert || all.containsKey("key.fields")) {
      // A table that chooses a format without schemas does not depend on the registry.
      boolean isPlain = format != null && !usesRegistry(format);
      all.computeIfAbsent(
          "key.format",
          _ ->
              isPlain
                  ? "json"
                  : valueFormat.equals(RegistryFormat.AVRO_NAME)
                      ? valueFormat
                      : defaultFormat(topic + "-key"));
    }
    if (valueFormat.endsWith("json")) {
      // Decimals in keys keep Flink's shortest form (1E+2), because Kafka compares keys as bytes.
      all.putIfAbsent("value." + valueFormat + ".encode.decimal-as-plain-number", "true");
    }
    for (String part : List.of("key", "value")) {
      String partFormat = all.get(part + ".format");
      if ("json".equals(partFormat)) {
        all.putIfAbsent(part + ".json.timestamp-format.standard", "ISO-8601");
      } else if (usesRegistry(partFormat)) {
        all.putIfAbsent(part + "." + partFormat + ".subject", topic + "-" + part);
        all.put(part + "." + partFormat + ".is-key", "" + part.equals("key"));
      }
    }
    return all;
  }

  private String defaultFormat(String subject) {
    return schemas.exists(subject) ? RegistryFormat.NAME : "json";
  }

  private static boolean usesRegistry(String format) {
    return RegistryFormat.NAME.equals(format) || RegistryFormat.AVRO_NAME.equals(format);
  }

  private static Optional<String> timeField(ResolvedSchema schema) {
    return schema.getWatermarkSpecs().stream()
        .findFirst()
        .flatMap(watermark -> schema.getColumn(watermark.getRowtimeAttribute()))
        .map(column -> {
          if (column instanceof Column.ComputedColumn computed) {
            Matcher call = CONVERTED_COLUMN.matcher(computed.getExpression().asSummaryString());
            return call.matches() ? call.group(1) : null;
          }
          return column.getName();
        });
  }

  @Override
  public Optional<DynamicTableSourceFactory> getTableSourceFactory() {
    return Optional.of(this);
  }

  @Override
  public Optional<DynamicTableSinkFactory> getTableSinkFactory() {
    return Optional.of(this);
  }

  @Override
  public String factoryIdentifier() {
    return "millrace";
  }

  @Override
  public Set<ConfigOption<?>> requiredOptions() {
    return Set.of();
  }

  @Override
  public Set<ConfigOption<?>> optionalOptions() {
    return Set.of();
  }
}

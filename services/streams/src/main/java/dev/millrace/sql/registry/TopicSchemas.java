package dev.millrace.sql.registry;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Codec;
import dev.millrace.sql.codec.Columns;
import dev.millrace.sql.codec.json.ColumnInference;
import dev.millrace.sql.codec.protobuf.ProtobufCodec;
import java.io.IOException;
import java.io.Serializable;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import org.apache.flink.table.catalog.CatalogTable;
import org.apache.flink.table.types.DataType;

/** The latest schemas of topics, under the subjects TOPIC-key and TOPIC-value, as tables. */
public final class TopicSchemas {
  /** The columns for a key and for a value that has no fields. */
  static final String KEY_COLUMN = "record_key";

  static final String VALUE_COLUMN = "record_value";

  private static final String KEY_PREFIX = "key_";

  /** A subject's schema ID, and for Protobuf the name of a message, or null for the first. */
  record Version(String subject, int id, String message) implements Serializable {
    Codec codec(RegistryClient registry) {
      Codec codec = registry.codec(subject, id);
      return message != null && codec instanceof ProtobufCodec file
          ? file.withMessage(message)
          : codec;
    }
  }

  private final Cluster cluster;
  private final Options options;
  private final Map<String, Optional<Version>> latest = new HashMap<>();
  private Optional<RegistryClient> registry = Optional.empty();
  private boolean isSearched;

  public TopicSchemas(Cluster cluster, Options options) {
    this.cluster = cluster;
    this.options = options;
  }

  /** Between two calls, all statements see the same version of a subject. */
  public void refresh() {
    latest.clear();
    // A local registry may have started since.
    isSearched = registry.isPresent();
  }

  RegistryClient registry() {
    return findRegistry()
        .orElseThrow(() ->
            new UserError(
                "this format needs a schema registry; %s",
                UserError.remedy("pass --schema-registry-url", "the cluster has none")));
  }

  public boolean exists(String subject) {
    return latest(subject, null).isPresent();
  }

  /** Without a {@code message}, a Protobuf schema stands for the message that its topic holds. */
  Optional<Version> latest(String subject, String message) {
    return latest
        .computeIfAbsent(subject, this::lookUp)
        .map(version -> message == null ? version : new Version(subject, version.id(), message));
  }

  /** Returns the table of a topic whose values have a schema. */
  public Optional<CatalogTable> table(String topic) {
    if (!topic.matches("[\\w.-]+") || !exists(topic + "-value")) {
      return Optional.empty();
    }
    Map<String, DataType> values = columns(topic + "-value", VALUE_COLUMN);
    Map<String, DataType> columns = new LinkedHashMap<>();
    Map<String, String> settings = new HashMap<>(Map.of("value.format", RegistryFormat.NAME));
    if (exists(topic + "-key")) {
      Map<String, DataType> keys = columns(topic + "-key", KEY_COLUMN);
      boolean isRepeated = values.entrySet().containsAll(keys.entrySet());
      String prefix = isRepeated || keys.containsKey(KEY_COLUMN) ? "" : KEY_PREFIX;
      List<String> names = keys.keySet().stream().map(name -> prefix + name).toList();
      settings.put("key.fields", String.join(";", names));
      if (!isRepeated) {
        keys.forEach((name, type) -> columns.put(prefix + name, type));
        settings.put("value.fields-include", "EXCEPT_KEY");
        if (!prefix.isEmpty()) {
          settings.put("key.fields-prefix", prefix);
        }
        if (names.stream().anyMatch(values::containsKey)) {
          throw new UserError(
              "the values of topic %s have a field named like one of its key columns %s; "
                  + "declare the columns with CREATE TABLE",
              topic, names);
        }
      }
    }
    columns.putAll(values);
    var schema = ColumnInference.withRecordTime(columns);
    return Optional.of(CatalogTable.newBuilder().schema(schema).options(settings).build());
  }

  private Map<String, DataType> columns(String subject, String wholeColumn) {
    DataType type = latest(subject, null).orElseThrow().codec(registry()).type();
    if (!Columns.isRow(type)) {
      return Map.of(wholeColumn, type);
    }
    Map<String, DataType> columns = new LinkedHashMap<>();
    DataType.getFields(type).forEach(field -> columns.put(field.getName(), field.getDataType()));
    return columns;
  }

  private Optional<RegistryClient> findRegistry() {
    if (!isSearched) {
      registry = RegistrySettings.find(options, cluster).map(RegistryClient::new);
      isSearched = true;
    }
    return registry;
  }

  private Optional<Version> lookUp(String subject) {
    return findRegistry()
        .flatMap(it -> it.latestId(subject))
        .map(id -> new Version(subject, id, message(subject, id)));
  }

  /** Returns the Protobuf message of the first record of a subject's topic, or null. */
  private String message(String subject, int id) {
    String topic = subject.replaceFirst("-(key|value)$", "");
    if (!(registry().codec(subject, id) instanceof ProtobufCodec file)
        || file.messageNames().size() == 1
        || !cluster.topics().contains(topic)) {
      return null;
    }
    return cluster.sample(topic).stream()
        .map(record -> subject.endsWith("-key") ? record.key() : record.value())
        .filter(Objects::nonNull)
        .flatMap(data -> messageOf(subject, ByteBuffer.wrap(data), file).stream())
        .findFirst()
        .orElse(null);
  }

  private Optional<String> messageOf(String subject, ByteBuffer data, ProtobufCodec reader) {
    try {
      Codec writer = registry().find(subject, RegistrySerde.readHeader(data)).orElse(null);
      return writer instanceof ProtobufCodec file
          ? reader.messageName(data, file)
          : Optional.empty();
    } catch (IOException malformed) {
      // The query reports this record when it reads it.
      return Optional.empty();
    }
  }
}

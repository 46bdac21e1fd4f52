package dev.millrace.sql.registry;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Codec;
import dev.millrace.sql.codec.Columns;
import dev.millrace.sql.codec.avro.AvroDerivation;
import dev.millrace.sql.codec.json.JsonCodec;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.format.DecodingFormat;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.DeserializationFormatFactory;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.factories.SerializationFormatFactory;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.RowType;

/**
 * The format {@code registry}, which reads any schema of the registry and writes the latest version
 * of its subject. {@link DerivedAvro} instead writes a schema that it derives from the columns.
 */
public class RegistryFormat implements DeserializationFormatFactory, SerializationFormatFactory {
  public static final String NAME = "registry";
  public static final String AVRO_NAME = "avro-confluent";

  /** The Kafka connector adds the fallback key to every sink with the format avro-confluent. */
  private static final ConfigOption<String> SUBJECT =
      ConfigOptions.key("subject")
          .stringType()
          .noDefaultValue()
          .withFallbackKeys("schema-registry.subject");

  private static final ConfigOption<String> MESSAGE =
      ConfigOptions.key("message").stringType().noDefaultValue();
  private static final ConfigOption<Boolean> IS_KEY =
      ConfigOptions.key("is-key").booleanType().defaultValue(false);

  /** Those of the process's only session. Flink creates format factories without arguments. */
  public static TopicSchemas schemas;

  /** The format {@code avro-confluent}. */
  public static final class DerivedAvro extends RegistryFormat {
    @Override
    public String factoryIdentifier() {
      return AVRO_NAME;
    }
  }

  @Override
  public DecodingFormat<DeserializationSchema<RowData>> createDecodingFormat(
      DynamicTableFactory.Context context, ReadableConfig options) {
    FactoryUtil.validateFactoryOptions(this, options);
    String subject = options.get(SUBJECT);
    var version = schemas.latest(subject, options.get(MESSAGE)).orElse(null);
    RegistryClient registry = schemas.registry();
    return new DecodingFormat<>() {
      @Override
      public RegistrySerde createRuntimeDecoder(DynamicTableSource.Context context, DataType type) {
        RowType row = (RowType) type.getLogicalType();
        boolean isWhole = version != null && isWhole(subject, version.codec(registry), row);
        return new RegistrySerde(
            registry, subject, options.get(IS_KEY), row, version, null, isWhole);
      }

      @Override
      public ChangelogMode getChangelogMode() {
        return ChangelogMode.insertOnly();
      }
    };
  }

  @Override
  public EncodingFormat<SerializationSchema<RowData>> createEncodingFormat(
      DynamicTableFactory.Context context, ReadableConfig options) {
    FactoryUtil.validateFactoryOptions(this, options);
    return new EncodingFormat<>() {
      @Override
      public RegistrySerde createRuntimeEncoder(DynamicTableSink.Context context, DataType type) {
        RowType row = (RowType) type.getLogicalType();
        return factoryIdentifier().equals(AVRO_NAME)
            ? derivedWriter(options, row)
            : latestWriter(options, row);
      }

      @Override
      public ChangelogMode getChangelogMode() {
        return ChangelogMode.insertOnly();
      }
    };
  }

  private static RegistrySerde derivedWriter(ReadableConfig options, RowType row) {
    String subject = options.get(SUBJECT);
    String name = subject.replaceAll("\\W", "_").replaceFirst("^(?=\\d)", "_");
    String schema = AvroDerivation.schema(row.copy(false), name).toString();
    return new RegistrySerde(
        schemas.registry(), subject, options.get(IS_KEY), row, null, schema, false);
  }

  private static RegistrySerde latestWriter(ReadableConfig options, RowType row) {
    String subject = options.get(SUBJECT);
    RegistryClient registry = schemas.registry();
    var version =
        schemas
            .latest(subject, options.get(MESSAGE))
            .orElseThrow(() ->
                new UserError(
                    "subject %s does not exist; register a schema, or set 'format' = '%s'",
                    subject, AVRO_NAME));
    Codec codec = version.codec(registry);
    List<String> fields = DataType.getFieldNames(codec.type());
    List<String> unknown = new ArrayList<>(row.getFieldNames());
    unknown.removeAll(fields);
    // A JSON Schema may allow other properties, which its validator decides.
    if (Columns.isRow(codec.type()) && !(codec instanceof JsonCodec) && !unknown.isEmpty()) {
      throw new UserError("subject %s has no fields %s, only %s", subject, unknown, fields);
    }
    return new RegistrySerde(
        registry, subject, options.get(IS_KEY), row, version, null, isWhole(subject, codec, row));
  }

  private static boolean isWhole(String subject, Codec codec, RowType row) {
    if (codec.hasFields()) {
      // The schema may not list the fields, and then a table has either one column or its own.
      return !Columns.isRow(codec.type())
          && row.getFieldCount() == 1
          && List.of(TopicSchemas.KEY_COLUMN, TopicSchemas.VALUE_COLUMN)
              .contains(row.getFieldNames().getFirst());
    } else if (row.getFieldCount() != 1) {
      throw new UserError(
          "subject %s holds a single %s, but the table has the columns %s for it",
          subject, codec.type(), row.getFieldNames());
    }
    return true;
  }

  @Override
  public String factoryIdentifier() {
    return NAME;
  }

  @Override
  public Set<ConfigOption<?>> requiredOptions() {
    return Set.of(SUBJECT);
  }

  @Override
  public Set<ConfigOption<?>> optionalOptions() {
    return Set.of(MESSAGE, IS_KEY);
  }
}

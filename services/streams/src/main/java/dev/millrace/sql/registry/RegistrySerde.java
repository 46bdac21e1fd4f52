package dev.millrace.sql.registry;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Codec;
import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.codec.RowReader;
import dev.millrace.sql.codec.Rows;
import dev.millrace.sql.codec.Values;
import dev.millrace.sql.codec.json.JsonCodec;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;
import org.apache.flink.table.types.logical.RowType;

/** Reads and writes keys or values in Confluent's framing: a zero byte, a schema ID, a payload. */
public final class RegistrySerde
    implements DeserializationSchema<RowData>, SerializationSchema<RowData> {
  private static final long serialVersionUID = 1;
  private static final int HEADER_BYTES = 5;

  private final RegistryClient registry;
  private final String subject;
  private final boolean isKey;
  private final RowType rowType;

  /** Null if the subject had no version when the job was planned, or if the job registers one. */
  private final TopicSchemas.Version version;

  /** The Avro schema to register, or null. */
  private final String derivedSchema;

  /** Whether the only column holds the whole key or value, and not one of its fields. */
  private final boolean isWhole;

  private Losses losses = Losses.NONE;

  /** The columns that the INSERT does not name. They are NULL, and their fields get the default. */
  private List<String> omittedColumns = List.of();

  private transient Codec codec;
  private transient byte[] header;

  RegistrySerde(
      RegistryClient registry,
      String subject,
      boolean isKey,
      RowType rowType,
      TopicSchemas.Version version,
      String derivedSchema,
      boolean isWhole) {
    this.registry = registry;
    this.subject = subject;
    this.isKey = isKey;
    this.rowType = rowType;
    this.version = version;
    this.derivedSchema = derivedSchema;
    this.isWhole = isWhole;
  }

  /** Adds the settings that come from the table and the statement, and not from the format. */
  public RegistrySerde configure(Losses losses, List<String> omittedColumns) {
    this.losses = losses;
    this.omittedColumns = omittedColumns;
    return this;
  }

  /** Returns the schema ID, and leaves the buffer at the payload. */
  static int readHeader(ByteBuffer data) throws IOException {
    if (data.remaining() < HEADER_BYTES || data.get() != 0) {
      throw new IOException("it does not start with a zero byte and a schema ID");
    }
    return data.getInt();
  }

  @Override
  public void open(DeserializationSchema.InitializationContext context) {
    codec = version == null ? null : version.codec(registry);
  }

  @Override
  public RowData deserialize(byte[] data) throws IOException {
    if (data == null) {
      // The connector drops a record whose key yields no row.
      return isKey ? new GenericRowData(rowType.getFieldCount()) : null;
    }
    ByteBuffer buffer = ByteBuffer.wrap(data);
    int id = readHeader(buffer);
    Codec writer =
        registry
            .find(subject, id)
            .orElseThrow(() -> new IOException("its schema ID " + id + " is not in the registry"));
    try {
      Object value = writer.decode(buffer, codec);
      Map<?, ?> record =
          isWhole
              ? Collections.singletonMap(rowType.getFieldNames().getFirst(), value)
              : Values.map(value);
      return new RowReader(rowType, losses, false).row(record);
    } catch (EOFException _) {
      throw new IOException("it ends before the end of schema " + id);
    } catch (StackOverflowError _) {
      throw new IOException("it is nested too deeply");
    }
  }

  /** Registers here because the topic exists by now, so its ACLs apply to the subject. */
  @Override
  public void open(SerializationSchema.InitializationContext context) {
    var target =
        derivedSchema == null
            ? version
            : new TopicSchemas.Version(subject, registry.register(subject, derivedSchema), null);
    codec = target.codec(registry);
    header = ByteBuffer.allocate(HEADER_BYTES).put((byte) 0).putInt(target.id()).array();
  }

  @Override
  public byte[] serialize(RowData row) {
    try {
      Map<String, Object> record = Rows.fromRow(row, rowType);
      if (isKey && derivedSchema == null && record.values().stream().allMatch(Objects::isNull)) {
        return null;
      }
      // Removing an omitted column gives its field the default. JSON keeps the null, because a JSON
      // Schema may require the property, and its defaults are only annotations.
      if (!isWhole && !(codec instanceof JsonCodec)) {
        omittedColumns.forEach(name -> record.remove(name, null));
      }
      var out = new ByteArrayOutputStream();
      out.write(header);
      codec.encode(isWhole ? record.values().iterator().next() : record, losses, out);
      return out.toByteArray();
    } catch (IOException | RuntimeException error) {
      // A restart would only fail at the same row.
      throw new SuppressRestartsException(
          new UserError("a row does not fit subject %s: %s", subject, UserError.describe(error)));
    }
  }

  @Override
  public boolean isEndOfStream(RowData row) {
    return false;
  }

  @Override
  public TypeInformation<RowData> getProducedType() {
    return InternalTypeInfo.of(rowType);
  }
}

package dev.millrace.sql.codec.avro;

import dev.millrace.sql.codec.Codec;
import dev.millrace.sql.codec.Columns;
import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.codec.Values;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.util.Map;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.Schema.Type;
import org.apache.avro.SystemLimitException;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.Decoder;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.avro.util.Utf8;
import org.apache.flink.table.types.DataType;

/** Avro's binary encoding. */
public record AvroCodec(Schema schema, GenericDatumReader<Object> datumReader) implements Codec {
  static {
    // Avro allocates what a length prefix claims, so a few corrupt bytes could exhaust the memory.
    var limits = System.getProperties();
    limits.putIfAbsent(SystemLimitException.MAX_BYTES_LENGTH_PROPERTY, "" + (64 << 20));
    limits.putIfAbsent(SystemLimitException.MAX_STRING_LENGTH_PROPERTY, "" + (64 << 20));
    limits.putIfAbsent(SystemLimitException.MAX_COLLECTION_LENGTH_PROPERTY, "" + (4 << 20));
  }

  public static AvroCodec parse(String text, Map<String, String> references) {
    var parser = new Schema.Parser(NameValidator.NO_VALIDATION).setValidateDefaults(false);
    references.values().stream().distinct().forEach(parser::parse);
    Schema schema = parser.parse(text);
    // The fast reader instantiates the classes that a schema names in `java-class`.
    GenericData data = new GenericData().setFastReaderEnabled(false);
    return new AvroCodec(schema, new StrictReader(schema, data));
  }

  /**
   * A reader that rejects invalid UTF-8 and repeated map keys. Avro's own reader replaces the
   * invalid bytes, and keeps the last entry of a key.
   */
  private static final class StrictReader extends GenericDatumReader<Object> {
    StrictReader(Schema schema, GenericData data) {
      super(schema, schema, data);
    }

    @Override
    protected Object readString(Object old, Schema expected, Decoder in) throws IOException {
      Utf8 text = in.readString(null);
      return Values.utf8(ByteBuffer.wrap(text.getBytes(), 0, text.getByteLength()));
    }

    @Override
    @SuppressWarnings("unchecked")
    protected void addToMap(Object map, Object key, Object value) {
      Values.putOnce((Map<Object, Object>) map, key, value);
    }
  }

  @Override
  public DataType type() {
    return AvroTypes.type(schema, new Columns());
  }

  @Override
  public Object decode(ByteBuffer payload, Codec reader) throws IOException {
    var decoder =
        DecoderFactory.get()
            .binaryDecoder(payload.array(), payload.position(), payload.remaining(), null);
    // Confluent's serializers write a schema of plain bytes without Avro's length prefix.
    Object datum = schema.getType() == Type.BYTES ? payload : datumReader.read(null, decoder);
    if (schema.getType() != Type.BYTES && !decoder.isEnd()) {
      throw new IOException("it has more bytes than its schema describes");
    }
    return AvroReader.read(datum, schema, reader instanceof AvroCodec avro ? avro.schema : schema);
  }

  @Override
  public void encode(Object value, Losses losses, OutputStream payload) throws IOException {
    Object datum = new AvroWriter(losses).write(value, schema);
    if (schema.getType() == Type.BYTES) {
      payload.write(AvroReader.bytes(datum));
    } else {
      var encoder = EncoderFactory.get().directBinaryEncoder(payload, null);
      new GenericDatumWriter<>(schema).write(datum, encoder);
    }
  }
}

package dev.millrace.sql.codec.avro;

import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Values;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.Schema.Type;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericFixed;
import org.apache.avro.generic.GenericRecord;

/**
 * Turns Avro data into {@link Values}. It follows Avro's schema resolution, but also accepts
 * versions that are newer than the table's: a removed field without a default is NULL, and a new
 * enum symbol keeps its name.
 */
final class AvroReader {
  /** A number can be promoted to any later type of this list. */
  private static final List<Type> NUMBERS = List.of(Type.INT, Type.LONG, Type.FLOAT, Type.DOUBLE);

  private static final List<Type> TEXTS = List.of(Type.STRING, Type.BYTES);

  private AvroReader() {}

  static Object read(Object datum, Schema writer, Schema reader) {
    if (datum == null) {
      return null;
    } else if (writer.isUnion()) {
      return read(
          datum, writer.getTypes().get(GenericData.get().resolveUnion(writer, datum)), reader);
    } else if (reader.isUnion()) {
      List<Schema> branches = AvroTypes.branches(reader);
      Schema branch = branches.size() == 1 ? branches.getFirst() : match(writer, branches);
      Object value = read(datum, writer, branch);
      return branches.size() == 1
          ? value
          : Collections.singletonMap(AvroTypes.branchName(branch, branches), value);
    } else if (AvroTypes.logical(reader) != null) {
      // The writer knows the unit or the scale, unless it predates the logical type.
      Schema source = AvroTypes.logical(writer) != null ? writer : reader;
      return AvroTypes.logical(source).read().apply(datum);
    }
    Schema target = reader.getType() == writer.getType() ? reader : writer;
    return switch (writer.getType()) {
      case RECORD -> readRecord((GenericRecord) datum, writer, target);
      case ARRAY ->
          Values.list(datum).stream()
              .map(it -> read(it, writer.getElementType(), target.getElementType()))
              .toList();
      case MAP -> {
        Map<String, Object> map = new LinkedHashMap<>();
        Values.map(datum)
            .forEach(
                (k, v) -> map.put("" + k, read(v, writer.getValueType(), target.getValueType())));
        yield map;
      }
      case STRING, ENUM ->
          reader.getType() == Type.BYTES
              ? datum.toString().getBytes(StandardCharsets.UTF_8)
              : datum.toString();
      case BYTES, FIXED ->
          reader.getType() == Type.STRING
              ? Values.utf8(ByteBuffer.wrap(bytes(datum)))
              : bytes(datum);
      default -> datum;
    };
  }

  private static Map<String, Object> readRecord(GenericRecord datum, Schema writer, Schema reader) {
    Map<String, Object> record = new LinkedHashMap<>();
    for (Schema.Field field : reader.getFields()) {
      Schema.Field source = find(field, writer);
      if (source != null) {
        record.put(field.name(), read(datum.get(source.pos()), source.schema(), field.schema()));
      } else if (field.hasDefaultValue()) {
        Object fallback = GenericData.get().getDefaultValue(field);
        record.put(field.name(), read(fallback, field.schema(), field.schema()));
      }
    }
    // A declared table may have columns for the fields of other versions.
    for (Schema.Field field : writer.getFields()) {
      if (!record.containsKey(field.name())) {
        record.put(field.name(), read(datum.get(field.pos()), field.schema(), field.schema()));
      }
    }
    return record;
  }

  /** Returns the writer's field for one of the reader's, or null. Either may have renamed it. */
  private static Schema.Field find(Schema.Field field, Schema writer) {
    if (writer.getField(field.name()) != null) {
      return writer.getField(field.name());
    }
    return writer.getFields().stream()
        .filter(it -> field.aliases().contains(it.name()) || it.aliases().contains(field.name()))
        .findFirst()
        .orElse(null);
  }

  /** Returns the branch of the same type, or else the first to which that type can be promoted. */
  private static Schema match(Schema writer, List<Schema> branches) {
    for (Schema branch : branches) {
      if (branch.getFullName().equals(writer.getFullName())) {
        return branch;
      }
    }
    int rank = NUMBERS.indexOf(writer.getType());
    for (Schema branch : branches) {
      // Only named types can have the same type but different names.
      boolean isRenamed =
          branch.getType() == writer.getType()
              && (branch.getName().equals(writer.getName())
                  || branch.getAliases().contains(writer.getFullName())
                  || writer.getAliases().contains(branch.getFullName()));
      if (isRenamed
          || (rank >= 0 && rank < NUMBERS.indexOf(branch.getType()))
          || (TEXTS.contains(writer.getType()) && TEXTS.contains(branch.getType()))) {
        return branch;
      }
    }
    throw new UserError("the table's schema has no branch %s in its union", writer.getFullName());
  }

  static byte[] bytes(Object datum) {
    if (datum instanceof GenericFixed fixed) {
      return fixed.bytes();
    }
    byte[] bytes = new byte[((ByteBuffer) datum).remaining()];
    ((ByteBuffer) datum).duplicate().get(bytes);
    return bytes;
  }
}

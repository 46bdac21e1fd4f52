package dev.millrace.sql.codec.protobuf;

import com.google.protobuf.ByteString;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.EnumValueDescriptor;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Descriptors.FieldDescriptor.JavaType;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.Message;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Numbers;
import dev.millrace.sql.codec.Values;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.time.temporal.ChronoField;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Turns Protobuf messages into {@link Values}. Fields of different schema versions are matched by
 * number.
 */
final class ProtobufReader {
  private ProtobufReader() {}

  static Object read(Message message, Descriptor reader) {
    Descriptor writer = message.getDescriptorForType();
    List<FieldDescriptor> fields = writer.getFields();
    // The parser stores a value of the wrong wire type, or an unknown symbol of a closed enum, as
    // an unknown field. The declared field would then seem to be unset.
    for (FieldDescriptor field : fields) {
      if (message.getUnknownFields().hasField(field.getNumber())) {
        throw new UserError(
            "field `%s` has a value that its schema does not allow", field.getName());
      }
    }
    return switch (ProtobufTypes.shape(writer)) {
      case TIMESTAMP ->
          Instant.ofEpochSecond(
              (long) message.getField(fields.get(0)),
              ChronoField.NANO_OF_SECOND.checkValidValue((int) message.getField(fields.get(1))));
      case WRAPPER -> readField(message, fields.get(0), fields.get(0));
      case OPAQUE -> message.toByteArray();
      case ROW -> readRecord(message, writer, reader);
    };
  }

  private static Map<String, Object> readRecord(
      Message message, Descriptor writer, Descriptor reader) {
    Map<String, Object> record = new LinkedHashMap<>();
    for (FieldDescriptor field : reader.getFields()) {
      FieldDescriptor source = writer.findFieldByNumber(field.getNumber());
      record.put(
          field.getName(),
          source == null
              ? readField(DynamicMessage.getDefaultInstance(reader), field, field)
              : readField(message, source, field));
    }
    // A declared table may have columns for the fields of other versions.
    for (FieldDescriptor field : writer.getFields()) {
      if (!record.containsKey(field.getName())) {
        record.put(field.getName(), readField(message, field, field));
      }
    }
    return record;
  }

  private static Object readField(Message message, FieldDescriptor writer, FieldDescriptor reader) {
    if (writer.hasPresence() && !message.hasField(writer) && !writer.hasDefaultValue()) {
      // A reader without presence cannot tell an unset field from its zero value.
      return reader.hasPresence()
          ? null
          : readField(
              DynamicMessage.getDefaultInstance(reader.getContainingType()), reader, reader);
    }
    Object data = message.getField(writer);
    if (writer.isMapField()) {
      var source = writer.getMessageType().getFields();
      var target = reader.isMapField() ? reader.getMessageType().getFields() : source;
      Map<Object, Object> map = new LinkedHashMap<>();
      for (Object entry : (List<?>) data) {
        map.put(
            readElement(((Message) entry).getField(source.get(0)), source.get(0), target.get(0)),
            readElement(((Message) entry).getField(source.get(1)), source.get(1), target.get(1)));
      }
      return map;
    } else if (writer.isRepeated()) {
      return ((List<?>) data).stream().map(it -> readElement(it, writer, reader)).toList();
    }
    Object value = readElement(data, writer, reader);
    boolean isSet = !reader.isRepeated() || message.hasField(writer);
    return !reader.isRepeated() ? value : isSet ? List.of(value) : List.of();
  }

  /** Also applies the changes of type that leave the wire format as it is. */
  private static Object readElement(Object data, FieldDescriptor writer, FieldDescriptor reader) {
    JavaType wanted = reader.getJavaType();
    Object value =
        switch (writer.getType()) {
          case UINT32, FIXED32 -> Integer.toUnsignedLong((int) data);
          case UINT64, FIXED64 -> new BigDecimal(Long.toUnsignedString((long) data));
          case BOOL -> wanted == JavaType.BOOLEAN ? data : (Object) ((boolean) data ? 1 : 0);
          case ENUM -> {
            EnumValueDescriptor symbol = (EnumValueDescriptor) data;
            boolean isNamed = wanted == JavaType.ENUM && symbol.getIndex() >= 0;
            boolean isKnown =
                isNamed && reader.getEnumType().findValueByNumber(symbol.getNumber()) != null;
            yield isNamed && !isKnown ? symbol.getName() : (Object) symbol.getNumber();
          }
          case STRING ->
              wanted == JavaType.BYTE_STRING
                  ? ByteString.copyFromUtf8((String) data).toByteArray()
                  : data;
          case BYTES ->
              wanted == JavaType.STRING
                  ? Values.utf8(ByteBuffer.wrap(((ByteString) data).toByteArray()))
                  : ((ByteString) data).toByteArray();
          case MESSAGE, GROUP ->
              read((Message) data, (wanted == JavaType.MESSAGE ? reader : writer).getMessageType());
          default -> data;
        };
    if (value instanceof Number number && wanted == JavaType.ENUM) {
      int code = (int) Numbers.integer(number, Integer.SIZE, false);
      EnumValueDescriptor symbol = reader.getEnumType().findValueByNumber(code);
      return symbol == null ? number.toString() : symbol.getName();
    }
    return value instanceof Number number && wanted == JavaType.BOOLEAN
        ? Numbers.unsigned(number, 1, false) == 1
        : value;
  }
}

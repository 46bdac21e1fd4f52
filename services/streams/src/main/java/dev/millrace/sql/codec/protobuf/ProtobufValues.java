package dev.millrace.sql.codec.protobuf;

import com.google.protobuf.ByteString;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.EnumValueDescriptor;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Descriptors.FieldDescriptor.JavaType;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.Message;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Values;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Converts between Protobuf messages and {@link Values}. Versions match fields by number. */
final class ProtobufValues {
  private ProtobufValues() {}

  static Object read(Message message, Descriptor reader) {
    Descriptor writer = message.getDescriptorForType();
    List<FieldDescriptor> fields = writer.getFields();
    return switch (ProtobufTypes.shape(writer)) {
      case TIMESTAMP ->
          Instant.ofEpochSecond(
              (long) message.getField(fields.get(0)), (int) message.getField(fields.get(1)));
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
                  ? ((ByteString) data).toStringUtf8()
                  : ((ByteString) data).toByteArray();
          case MESSAGE, GROUP ->
              read((Message) data, (wanted == JavaType.MESSAGE ? reader : writer).getMessageType());
          default -> data;
        };
    if (value instanceof Number number && wanted == JavaType.ENUM) {
      EnumValueDescriptor symbol = reader.getEnumType().findValueByNumber(number.intValue());
      return symbol == null ? number.toString() : symbol.getName();
    }
    return value instanceof Number number && wanted == JavaType.BOOLEAN
        ? number.longValue() != 0
        : value;
  }

  static Message write(Object value, Descriptor type) {
    DynamicMessage.Builder message = DynamicMessage.newBuilder(type);
    List<FieldDescriptor> fields = type.getFields();
    switch (ProtobufTypes.shape(type)) {
      case TIMESTAMP -> {
        message.setField(fields.get(0), Values.instant(value).getEpochSecond());
        message.setField(fields.get(1), Values.instant(value).getNano());
      }
      case WRAPPER -> writeField(message, fields.get(0), value);
      case OPAQUE -> {
        try {
          message.mergeFrom(Values.bytes(value));
        } catch (InvalidProtocolBufferException error) {
          throw Values.mismatch(value, "a serialized " + type.getFullName());
        }
      }
      case ROW -> {
        Map<?, ?> record = Values.map(value);
        Values.checkFields(record, name -> type.findFieldByName(name) != null);
        for (FieldDescriptor field : fields) {
          Values.inField(
              field.getName(), () -> writeField(message, field, record.get(field.getName())));
        }
      }
    }
    return message.build();
  }

  private static Message.Builder writeField(
      Message.Builder message, FieldDescriptor field, Object value) {
    if (value == null) {
      return message;
    } else if (field.isMapField()) {
      for (var it : Values.map(value).entrySet()) {
        var entry = DynamicMessage.newBuilder(field.getMessageType());
        var parts = field.getMessageType().getFields();
        // JSON text has only strings as keys.
        boolean isQuoted =
            it.getKey() instanceof String && parts.get(0).getJavaType() != JavaType.STRING;
        Object key = isQuoted ? Values.parse((String) it.getKey()) : it.getKey();
        entry.setField(parts.get(0), writeElement(key, parts.get(0)));
        entry.setField(parts.get(1), writeElement(it.getValue(), parts.get(1)));
        message.addRepeatedField(field, entry.build());
      }
      return message;
    } else if (field.isRepeated()) {
      Values.list(value).forEach(it -> message.addRepeatedField(field, writeElement(it, field)));
      return message;
    } else if (field.getContainingOneof() != null && message.hasOneof(field.getContainingOneof())) {
      throw new UserError(
          "only one field of `%s` may be set", field.getContainingOneof().getName());
    }
    return message.setField(field, writeElement(value, field));
  }

  private static Object writeElement(Object value, FieldDescriptor field) {
    if (value == null) {
      throw new UserError("an array or a map holds NULL, which Protobuf cannot express");
    }
    return switch (field.getType()) {
      case BOOL -> Values.bool(value);
      case INT32, SINT32, SFIXED32 -> (int) Values.integer(value, Integer.SIZE);
      case INT64, SINT64, SFIXED64 -> Values.integer(value, Long.SIZE);
      case UINT32, FIXED32 -> (int) Values.unsigned(value, Integer.SIZE);
      case UINT64, FIXED64 -> Values.unsigned(value, Long.SIZE);
      case FLOAT -> Values.number(value).floatValue();
      case DOUBLE -> Values.number(value).doubleValue();
      case STRING -> Values.text(value);
      case BYTES -> ByteString.copyFrom(Values.bytes(value));
      case MESSAGE, GROUP -> write(value, field.getMessageType());
      case ENUM -> {
        String name = Values.text(value);
        EnumValueDescriptor symbol =
            name.matches("-?\\d{1,9}") && !field.getEnumType().isClosed()
                ? field.getEnumType().findValueByNumberCreatingIfUnknown(Integer.parseInt(name))
                : field.getEnumType().findValueByName(name);
        if (symbol == null) {
          throw Values.mismatch(value, "one of " + field.getEnumType().getValues());
        }
        yield symbol;
      }
    };
  }
}

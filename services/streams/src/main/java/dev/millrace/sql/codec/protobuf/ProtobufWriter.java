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
import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.codec.Numbers;
import dev.millrace.sql.codec.Times;
import dev.millrace.sql.codec.Values;
import java.time.Instant;
import java.util.List;
import java.util.Map;

/** Turns {@link Values} into Protobuf messages, and rejects what the schema cannot hold. */
record ProtobufWriter(Losses losses) {
  /** The range of google.protobuf.Timestamp. */
  private static final Instant MIN_TIME = Instant.parse("0001-01-01T00:00:00Z");

  private static final Instant MAX_TIME = Instant.parse("9999-12-31T23:59:59.999999999Z");

  Message write(Object value, Descriptor type) {
    DynamicMessage.Builder message = DynamicMessage.newBuilder(type);
    List<FieldDescriptor> fields = type.getFields();
    switch (ProtobufTypes.shape(type)) {
      case TIMESTAMP -> {
        Instant time = Times.instant(value, 9, false);
        if (time.isBefore(MIN_TIME) || time.isAfter(MAX_TIME)) {
          throw Values.mismatch(value, "a timestamp in the years 1 to 9999");
        }
        message.setField(fields.get(0), time.getEpochSecond());
        message.setField(fields.get(1), time.getNano());
      }
      case WRAPPER -> writeField(message, fields.get(0), value);
      case OPAQUE -> {
        try {
          message.mergeFrom(Values.bytes(value));
        } catch (InvalidProtocolBufferException _) {
          throw Values.mismatch(value, "a serialized " + type.getFullName());
        }
      }
      case ROW -> {
        Map<?, ?> record = Values.map(value);
        Values.checkFields(record, name -> type.findFieldByName(name) != null);
        for (FieldDescriptor field : fields) {
          String name = field.getName();
          if (record.containsKey(name)) {
            Values.inField(name, () -> writeField(message, field, record.get(name)));
          }
        }
      }
    }
    return message.build();
  }

  private Message.Builder writeField(Message.Builder message, FieldDescriptor field, Object value) {
    if (value == null) {
      // If left unset, these fields are read as zero, empty or their declared default, not NULL.
      if (!field.hasPresence() || field.hasDefaultValue()) {
        losses.checkDefault();
      }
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

  private Object writeElement(Object value, FieldDescriptor field) {
    if (value == null) {
      throw new UserError("an array or a map holds NULL, which Protobuf cannot express");
    }
    boolean rounds = losses.allowsRounding();
    return switch (field.getType()) {
      case BOOL -> Values.bool(value);
      case INT32, SINT32, SFIXED32 -> (int) Numbers.integer(value, Integer.SIZE, rounds);
      case INT64, SINT64, SFIXED64 -> Numbers.integer(value, Long.SIZE, rounds);
      case UINT32, FIXED32 -> (int) Numbers.unsigned(value, Integer.SIZE, rounds);
      case UINT64, FIXED64 -> Numbers.unsigned(value, Long.SIZE, rounds);
      case FLOAT -> Numbers.toFloat(value, rounds);
      case DOUBLE -> Numbers.toDouble(value, rounds);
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

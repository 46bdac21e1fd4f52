package dev.millrace.sql.codec.protobuf;

import com.google.protobuf.CodedInputStream;
import com.google.protobuf.CodedOutputStream;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import dev.millrace.sql.UserError;
import dev.millrace.sql.codec.Codec;
import dev.millrace.sql.codec.Columns;
import dev.millrace.sql.codec.Losses;
import dev.millrace.sql.codec.Values;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.table.types.DataType;

/**
 * One message of a Protobuf file. A payload starts with the path of its message within the file: a
 * count and that many indexes, all zigzag varints. A count of zero stands for the first message.
 *
 * <p>Indexes do not count the entries of {@code map<>} fields. The registry puts those last in the
 * descriptors that it serves, so an index is a position in the descriptor.
 */
public record ProtobufCodec(Descriptor message) implements Codec {
  /** Returns the codec of the file's first message. */
  public static ProtobufCodec parse(String text, Map<String, String> references)
      throws IOException {
    FileDescriptor file = ProtobufFiles.link(text, references);
    return new ProtobufCodec(at(file.getMessageTypes(), 0));
  }

  /** Returns the full names of all messages in the file. */
  public List<String> messageNames() {
    return all(message.getFile().getMessageTypes()).map(Descriptor::getFullName).toList();
  }

  public ProtobufCodec withMessage(String name) {
    return all(message.getFile().getMessageTypes())
        .filter(it -> it.getFullName().equals(name))
        .findFirst()
        .map(ProtobufCodec::new)
        .orElseThrow(
            () -> new UserError("the schema has no message %s, only %s", name, messageNames()));
  }

  /** Returns this file's full name for the message of a payload that {@code writer} wrote. */
  public Optional<String> messageName(ByteBuffer payload, ProtobufCodec writer) throws IOException {
    String written = nameInPackage(writer.readPath(CodedInputStream.newInstance(payload)));
    return all(message.getFile().getMessageTypes())
        .filter(candidate -> nameInPackage(candidate).equals(written))
        .findFirst()
        .map(Descriptor::getFullName);
  }

  @Override
  public DataType type() {
    return ProtobufTypes.type(message, new Columns());
  }

  @Override
  public Object decode(ByteBuffer payload, Codec reader) throws IOException {
    CodedInputStream in = CodedInputStream.newInstance(payload);
    Descriptor written = readPath(in);
    Descriptor expected = reader instanceof ProtobufCodec protobuf ? protobuf.message : written;
    if (!nameInPackage(written).equals(nameInPackage(expected))) {
      throw Values.mismatch(written.getFullName(), "the message " + expected.getFullName());
    }
    return ProtobufReader.read(DynamicMessage.parseFrom(written, in), expected);
  }

  @Override
  public void encode(Object value, Losses losses, OutputStream payload) throws IOException {
    List<Integer> path = new ArrayList<>();
    for (Descriptor it = message; it != null; it = it.getContainingType()) {
      path.add(0, it.getIndex());
    }
    if (path.equals(List.of(0))) {
      path.clear();
    }
    path.add(0, path.size());
    for (int number : path) {
      byte[] varint = new byte[CodedOutputStream.computeSInt32SizeNoTag(number)];
      CodedOutputStream.newInstance(varint).writeSInt32NoTag(number);
      payload.write(varint);
    }
    payload.write(new ProtobufWriter(losses).write(value, message).toByteArray());
  }

  private Descriptor readPath(CodedInputStream in) throws IOException {
    int count = in.readSInt32();
    Descriptor found = at(message.getFile().getMessageTypes(), count == 0 ? 0 : in.readSInt32());
    for (int level = 1; level < count; level++) {
      found = nested(found, in.readSInt32());
    }
    return found;
  }

  /**
   * No record has a map entry as its type, so the index of an entry shows that the serializer
   * counted differently than the schema's text. It is accepted if it can mean only one message.
   */
  private static Descriptor nested(Descriptor parent, int index) throws IOException {
    Descriptor child = at(parent.getNestedTypes(), index);
    if (!child.getOptions().getMapEntry()) {
      return child;
    }
    List<Descriptor> messages =
        parent.getNestedTypes().stream().filter(type -> !type.getOptions().getMapEntry()).toList();
    return at(messages, messages.size() == 1 ? 0 : index);
  }

  /** Versions of a subject may have different packages. */
  private static String nameInPackage(Descriptor type) {
    String prefix = type.getFile().getPackage();
    return type.getFullName().substring(prefix.isEmpty() ? 0 : prefix.length() + 1);
  }

  private static Descriptor at(List<Descriptor> messages, int index) throws IOException {
    if (index < 0 || index >= messages.size()) {
      throw new IOException("the schema has no message with the index " + index);
    }
    return messages.get(index);
  }

  private static Stream<Descriptor> all(List<Descriptor> messages) {
    return messages.stream()
        .filter(it -> !it.getOptions().getMapEntry())
        .flatMap(it -> Stream.concat(Stream.of(it), all(it.getNestedTypes())));
  }
}

package dev.millrace.sql.codec.protobuf;

import com.google.protobuf.AnyProto;
import com.google.protobuf.ApiProto;
import com.google.protobuf.DescriptorProtos;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors.DescriptorValidationException;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DurationProto;
import com.google.protobuf.EmptyProto;
import com.google.protobuf.FieldMaskProto;
import com.google.protobuf.SourceContextProto;
import com.google.protobuf.StructProto;
import com.google.protobuf.TimestampProto;
import com.google.protobuf.TypeProto;
import com.google.protobuf.WrappersProto;
import java.io.IOException;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Links the file descriptors that the registry returns for {@code format=serialized}. */
final class ProtobufFiles {
  /** Clients import these files without registering them. */
  private static final List<FileDescriptor> BUILT_IN =
      List.of(
          AnyProto.getDescriptor(),
          ApiProto.getDescriptor(),
          DescriptorProtos.getDescriptor(),
          DurationProto.getDescriptor(),
          EmptyProto.getDescriptor(),
          FieldMaskProto.getDescriptor(),
          SourceContextProto.getDescriptor(),
          StructProto.getDescriptor(),
          TimestampProto.getDescriptor(),
          TypeProto.getDescriptor(),
          WrappersProto.getDescriptor());

  private ProtobufFiles() {}

  static FileDescriptor link(String text, Map<String, String> references) throws IOException {
    Map<String, FileDescriptor> files = new HashMap<>();
    BUILT_IN.forEach(file -> files.put(file.getName(), file));
    for (var reference : references.entrySet()) {
      files.put(reference.getKey(), build(reference.getKey(), reference.getValue(), files));
    }
    return build("schema", text, files);
  }

  private static FileDescriptor build(String name, String text, Map<String, FileDescriptor> files)
      throws IOException {
    var proto = FileDescriptorProto.parseFrom(Base64.getDecoder().decode(text));
    var imports = proto.getDependencyList().stream().filter(files::containsKey).map(files::get);
    var file = proto.toBuilder().setName(name);
    // Without this option, the parser silently replaces invalid UTF-8 in a proto2 string.
    file.getOptionsBuilder().setJavaStringCheckUtf8(true);
    try {
      // A message from any other import, such as google/type/date.proto, becomes a placeholder.
      return FileDescriptor.buildFrom(file.build(), imports.toArray(FileDescriptor[]::new), true);
    } catch (DescriptorValidationException error) {
      throw new IOException(error);
    }
  }
}

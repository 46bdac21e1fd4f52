package dev.millrace.sql;

import java.io.DataInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.Path;

/** Reads and writes the one-line files that a job keeps beside its checkpoints. */
public final class StateFiles {
  private StateFiles() {}

  /** Returns an empty string if the file is missing, or if a crash has left it empty. */
  public static String read(Path file) throws IOException {
    FileSystem storage = file.getFileSystem();
    if (!storage.exists(file)) {
      return "";
    }
    byte[] text = new byte[(int) storage.getFileStatus(file).getLen()];
    try (var in = new DataInputStream(storage.open(file))) {
      in.readFully(text);
    }
    return new String(text, StandardCharsets.UTF_8).strip();
  }

  public static void write(Path file, String text) throws IOException {
    FileSystem storage = file.getFileSystem();
    try (var out = storage.create(file, FileSystem.WriteMode.OVERWRITE)) {
      out.write(text.getBytes(StandardCharsets.UTF_8));
      // An object in S3 is durable once it is closed.
      if (!storage.isDistributedFS()) {
        out.sync();
      }
    }
  }
}

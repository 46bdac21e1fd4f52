package dev.millrace.sql;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.nio.file.Files;
import org.apache.flink.core.fs.FSDataOutputStream;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.Path;
import org.apache.flink.core.fs.local.LocalDataOutputStream;
import org.apache.flink.core.fs.local.LocalFileSystem;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class StateFilesTest {
  /** Local files, with a copy of what the last synced file would hold after a power failure. */
  private static final class SyncRecorder extends LocalFileSystem {
    String durableText = "";

    @Override
    public FSDataOutputStream create(Path path, WriteMode mode) throws IOException {
      return new LocalDataOutputStream(pathToFile(path)) {
        @Override
        public void sync() throws IOException {
          durableText = Files.readString(pathToFile(path).toPath());
        }
      };
    }
  }

  @Test
  void localFileIsSyncedWithItsText(@TempDir java.nio.file.Path root) throws IOException {
    var storage = new SyncRecorder();
    Path file =
        new Path(root.resolve("receipt").toUri()) {
          @Override
          public FileSystem getFileSystem() {
            return storage;
          }
        };
    StateFiles.write(file, "42");
    assertEquals("42", storage.durableText);
  }
}

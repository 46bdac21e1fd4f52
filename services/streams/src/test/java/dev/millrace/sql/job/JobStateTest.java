package dev.millrace.sql.job;

import static org.junit.jupiter.api.Assertions.assertFalse;

import dev.millrace.sql.Options;
import dev.millrace.sql.UserError;
import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.FileSystemFactory;
import org.apache.flink.core.fs.Path;
import org.apache.flink.core.fs.local.LocalFileSystem;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class JobStateTest {
  /**
   * Local files under the scheme {@code shallow}, which is registered in META-INF/services. A
   * recursive deletion skips a directory that has entries, as it can in SeaweedFS.
   */
  public static final class ShallowFileSystem extends LocalFileSystem implements FileSystemFactory {
    @Override
    public String getScheme() {
      return "shallow";
    }

    @Override
    public URI getUri() {
      return URI.create("shallow:///");
    }

    @Override
    public FileSystem create(URI uri) {
      return this;
    }

    @Override
    public boolean delete(Path path, boolean isRecursive) {
      return pathToFile(path).delete();
    }
  }

  @AfterEach
  void resetMode() {
    UserError.isResource = false;
  }

  @Test
  void deletionDoesNotRelyOnARecursiveDelete(@TempDir java.nio.file.Path root) throws IOException {
    var checkpoint = Files.createDirectories(root.resolve("job/" + InsertJob.JOB_ID + "/chk-2"));
    Files.createFile(checkpoint.resolve("_metadata"));
    // Only a KafkaStream may keep its state in another file system.
    UserError.isResource = true;
    new JobState(new Options("--checkpoint-dir=shallow:" + root), "job").delete();
    assertFalse(Files.exists(root.resolve("job")));
  }
}

package dev.millrace.connect;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.zip.GZIPInputStream;
import org.apache.commons.compress.archivers.ArchiveEntry;
import org.apache.commons.compress.archivers.tar.TarArchiveEntry;
import org.apache.commons.compress.archivers.tar.TarArchiveInputStream;
import org.apache.commons.compress.archivers.zip.ZipArchiveEntry;
import org.apache.commons.compress.archivers.zip.ZipFile;

/** Unpacks one artifact. It creates only files and directories, and only within its directory. */
final class Unpacker {
  private static final long MAX_BYTES = 4L << 30;

  /** Absolute and normalized. */
  private final Path directory;

  private long writtenBytes;

  Unpacker(Path directory) {
    this.directory = directory;
  }

  /** The ending of {@code name} determines the format. */
  void unpack(Path file, String name) throws IOException {
    if (name.endsWith(".jar")) {
      try (InputStream in = Files.newInputStream(file)) {
        write(in, directory.resolve(name));
      }
    } else if (name.endsWith(".zip")) {
      try (ZipFile zip = ZipFile.builder().setPath(file).get()) {
        for (ZipArchiveEntry entry : Collections.list(zip.getEntries())) {
          try (InputStream in = zip.getInputStream(entry)) {
            extract(entry, entry.isUnixSymlink(), in);
          }
        }
      }
    } else {
      try (var tar = new TarArchiveInputStream(new GZIPInputStream(Files.newInputStream(file)))) {
        for (TarArchiveEntry entry; (entry = tar.getNextEntry()) != null; ) {
          extract(entry, entry.isSymbolicLink() || entry.isLink(), tar);
        }
      }
    }
  }

  private void extract(ArchiveEntry entry, boolean isLink, InputStream in) throws IOException {
    Path path = directory.resolve(entry.getName()).normalize();
    if (!path.startsWith(directory)) {
      throw new IOException("the entry " + entry.getName() + " is outside the plugin's directory");
    }
    if (isLink) {
      throw new IOException("the entry " + entry.getName() + " is a link, which is not allowed");
    }
    if (!entry.isDirectory()) {
      Files.createDirectories(path.getParent());
      write(in, path);
    }
  }

  private void write(InputStream in, Path path) throws IOException {
    try (OutputStream out = Files.newOutputStream(path)) {
      for (byte[] chunk; (chunk = in.readNBytes(1 << 16)).length > 0; ) {
        writtenBytes += chunk.length;
        if (writtenBytes > MAX_BYTES) {
          throw new IOException("the unpacked files are larger than " + MAX_BYTES + " bytes");
        }
        out.write(chunk);
      }
    }
  }
}

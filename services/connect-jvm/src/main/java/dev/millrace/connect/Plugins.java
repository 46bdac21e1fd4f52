package dev.millrace.connect;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.stream.Stream;

/**
 * Installs plugins. It runs as an init container, and so may run again after any failure.
 *
 * <p>Usage: {@code Plugins TARGET_DIR [NAME URL SHA256]...}. All artifacts with the same name go to
 * TARGET_DIR/NAME, and so share a class loader.
 */
public final class Plugins {
  /** Kubernetes shows the content of this file in the pod's status. */
  private static final Path TERMINATION_LOG = Path.of("/dev/termination-log");

  private record Artifact(String plugin, URI url, String sha256) {}

  public static void main(String[] args) {
    try {
      List<Artifact> artifacts = parse(args);
      Path target = Path.of(args[0]).toAbsolutePath().normalize();
      for (Artifact artifact : artifacts) {
        delete(target.resolve(artifact.plugin));
      }
      for (Artifact artifact : artifacts) {
        install(artifact, target.resolve(artifact.plugin));
      }
    } catch (IOException | URISyntaxException | RuntimeException error) {
      report(describe(error).replaceAll("\\s+", " "));
      System.exit(1);
    }
  }

  /** The message of a subclass is often only a path or a host name. */
  static String describe(Exception error) {
    return error.getClass() == IOException.class ? error.getMessage() : error.toString();
  }

  private static List<Artifact> parse(String[] args) throws IOException, URISyntaxException {
    if (args.length % 3 != 1) {
      throw new IOException("usage: Plugins TARGET_DIR [NAME URL SHA256]...");
    }
    List<Artifact> artifacts = new ArrayList<>();
    for (int index = 1; index < args.length; index += 3) {
      String name = args[index];
      if (!name.matches("[a-zA-Z0-9][-._a-zA-Z0-9]*")) {
        throw new IOException(
            "the plugin name \"%s\" is invalid; use letters, digits and -._".formatted(name));
      }
      String sha256 = args[index + 2].toLowerCase(Locale.ROOT);
      artifacts.add(new Artifact(name, new URI(args[index + 1]), sha256));
    }
    return artifacts;
  }

  private static void install(Artifact artifact, Path directory) throws IOException {
    // The target volume has room for the download, which /tmp may not.
    Path file = Files.createTempFile(Files.createDirectories(directory), ".download", "");
    try {
      String path = String.valueOf(artifact.url.getPath());
      String name = path.substring(path.lastIndexOf('/') + 1);
      if (!name.matches(".+\\.(jar|zip|tgz|tar\\.gz)")) {
        throw new IOException("the path must end with .jar, .zip, .tgz or .tar.gz");
      }
      String actual = Download.fetch(artifact.url, file);
      if (!actual.equals(artifact.sha256)) {
        throw new IOException("its SHA-256 is " + actual + " instead of " + artifact.sha256);
      }
      new Unpacker(directory).unpack(file, name);
      System.out.printf("plugin %s: installed %s%n", artifact.plugin, name);
    } catch (IOException | RuntimeException error) {
      throw new IOException(
          "plugin %s: %s: %s".formatted(artifact.plugin, artifact.url, describe(error)));
    } finally {
      Files.delete(file);
    }
  }

  private static void delete(Path directory) throws IOException {
    if (Files.exists(directory)) {
      try (Stream<Path> paths = Files.walk(directory)) {
        for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
          Files.delete(path);
        }
      }
    }
  }

  private static void report(String message) {
    System.err.println("error: " + message);
    try {
      if (Files.exists(TERMINATION_LOG)) {
        Files.writeString(TERMINATION_LOG, message);
      }
    } catch (IOException _) {
      // The message is already in the container's log.
    }
  }
}

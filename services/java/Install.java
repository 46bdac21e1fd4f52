import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.RandomAccessFile;
import java.net.URI;
import java.net.URLConnection;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.MessageDigest;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.stream.Stream;
import javax.tools.ToolProvider;

/**
 * Downloads the jars in a service's lock files and compiles its sources.
 *
 * <p>Usage: {@code java Install.java TITLE SOURCE_DIR JAR_DIR BUILD_DIR LOCK_FILE...}. The last
 * step writes the class path to {@code BUILD_DIR/arguments}, so that file marks a complete
 * installation.
 */
public class Install {
  static final String REPOSITORY =
      System.getenv().getOrDefault("MAVEN_REPOSITORY", "https://repo.maven.apache.org/maven2");
  static final int ATTEMPTS = 3;
  static final int TIMEOUT_MS = 120_000;
  static final int BAR_WIDTH = 30;

  record Jar(String sha256, long bytes, String path) {}

  public static void main(String[] args) throws Exception {
    Path source = Path.of(args[1]).toAbsolutePath();
    Path jarDirectory = Files.createDirectories(Path.of(args[2]).toAbsolutePath());
    Path build = Files.createDirectories(Path.of(args[3]).toAbsolutePath());
    // Another process may be installing at the same time.
    try (var file = new RandomAccessFile(jarDirectory.resolve("lock").toFile(), "rw")) {
      file.getChannel().lock();
      if (!Files.exists(build.resolve("arguments"))) {
        List<String> lines = new ArrayList<>();
        for (String name : List.of(args).subList(4, args.length)) {
          lines.addAll(Files.readAllLines(source.resolve(name)));
        }
        compile(source, download(args[0], lines, jarDirectory), build);
      }
    } catch (IOException error) {
      System.err.println("\nerror: " + error.getMessage());
      System.exit(1);
    }
  }

  /** Returns the paths of all jars. */
  static List<String> download(String title, List<String> lines, Path directory) throws Exception {
    List<Jar> jars =
        lines.stream()
            .filter(line -> !line.startsWith("#"))
            .map(line -> line.split(" "))
            .map(fields -> new Jar(fields[0], Long.parseLong(fields[1]), fields[2]))
            .toList();
    List<Jar> missing =
        jars.stream().filter(jar -> !Files.exists(directory.resolve(jar.path))).toList();
    long total = missing.stream().mapToLong(Jar::bytes).sum();
    long done = 0;
    if (total > 0) {
      System.err.printf("Installing %s (%d MB) in %s%n", title, total / 1_000_000, directory);
    }
    for (Jar jar : missing) {
      for (int attempt = 1; ; attempt++) {
        try {
          fetch(jar, directory.resolve(jar.path), done, total);
          break;
        } catch (IOException error) {
          if (attempt == ATTEMPTS) {
            throw new IOException(
                "cannot download %s/%s (%s); set MAVEN_REPOSITORY to use a mirror"
                    .formatted(REPOSITORY, jar.path, error));
          }
        }
      }
      done += jar.bytes;
    }
    if (total > 0 && System.console() != null) {
      System.err.println();
    }
    return jars.stream().map(jar -> directory.resolve(jar.path).toString()).toList();
  }

  static void fetch(Jar jar, Path target, long done, long total) throws Exception {
    URLConnection connection = URI.create(REPOSITORY + "/" + jar.path).toURL().openConnection();
    connection.setConnectTimeout(TIMEOUT_MS);
    connection.setReadTimeout(TIMEOUT_MS);
    Path partial = Files.createDirectories(target.getParent()).resolve("partial");
    MessageDigest digest = MessageDigest.getInstance("SHA-256");
    try (InputStream in = connection.getInputStream();
        OutputStream out = Files.newOutputStream(partial)) {
      long received = 0;
      for (byte[] chunk; received <= jar.bytes && (chunk = in.readNBytes(1 << 18)).length > 0; ) {
        out.write(chunk);
        digest.update(chunk);
        received += chunk.length;
        showProgress(Math.min(done + received, total), total);
      }
    }
    String actual = HexFormat.of().formatHex(digest.digest());
    if (!actual.equals(jar.sha256)) {
      Files.delete(partial);
      throw new IOException("its SHA-256 is " + actual + " instead of " + jar.sha256);
    }
    Files.move(partial, target, StandardCopyOption.ATOMIC_MOVE);
  }

  static void showProgress(long done, long total) {
    if (System.console() != null) {
      int filled = (int) (done * BAR_WIDTH / total);
      String bar = "#".repeat(filled) + "-".repeat(BAR_WIDTH - filled);
      System.err.printf("\r[%s] %d of %d MB", bar, done / 1_000_000, total / 1_000_000);
    }
  }

  static void compile(Path source, List<String> jars, Path build) throws IOException {
    String libraries = String.join(File.pathSeparator, jars);
    Path classes = build.resolve("classes");
    List<String> arguments = new ArrayList<>(List.of("-proc:none", "-encoding", "UTF-8"));
    arguments.addAll(List.of("-cp", libraries, "-d", classes.toString(), "-nowarn"));
    try (Stream<Path> files = Files.walk(source.resolve("src/main/java"))) {
      files.map(Path::toString).filter(name -> name.endsWith(".java")).forEach(arguments::add);
    }
    var compiler = ToolProvider.getSystemJavaCompiler();
    var messages = new ByteArrayOutputStream();
    if (compiler.run(null, messages, messages, arguments.toArray(String[]::new)) != 0) {
      throw new IOException("cannot compile " + source + ":\n" + messages);
    }
    Path resources = source.resolve("src/main/resources");
    try (Stream<Path> files = Files.walk(resources)) {
      for (Path file : files.filter(Files::isRegularFile).toList()) {
        Path target = classes.resolve(resources.relativize(file).toString());
        Files.createDirectories(target.getParent());
        Files.copy(file, target, StandardCopyOption.REPLACE_EXISTING);
      }
    }
    String classPath = classes + File.pathSeparator + libraries;
    Path partial = Files.writeString(build.resolve("partial"), "-cp \"" + classPath + "\"\n");
    Files.move(partial, build.resolve("arguments"), StandardCopyOption.ATOMIC_MOVE);
  }
}

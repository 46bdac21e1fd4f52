import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.RandomAccessFile;
import java.net.URI;
import java.net.URL;
import java.net.URLClassLoader;
import java.net.URLConnection;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.util.HexFormat;
import java.util.zip.ZipEntry;
import java.util.zip.ZipInputStream;

/**
 * Downloads and verifies Maven on first use, and runs it in this JVM. Apache's wrapper does not
 * serialize concurrent runs, and without unzip it downloads an archive with another checksum.
 */
public class MavenWrapper {
  static final String VERSION = "3.10.3";
  static final String SHA256 = "2de8fb0ea3128cf57d070602a2aa05821647943e1e09bd36f29eb1f7b2bd935d";
  static final String CENTRAL = "https://repo.maven.apache.org/maven2";
  static final int MIN_JAVA_VERSION = 25;
  static final int ATTEMPTS = 3;
  static final int TIMEOUT_MS = 120_000;
  static final int MAX_ARCHIVE_BYTES = 32 << 20;

  public static void main(String[] arguments) throws Exception {
    // This file avoids newer syntax, so that an older JDK gets as far as this message.
    if (Runtime.version().feature() < MIN_JAVA_VERSION) {
      System.err.printf(
          "error: install a JDK, version %d or newer, such as Eclipse Temurin"
              + " (https://adoptium.net)%n",
          MIN_JAVA_VERSION);
      System.exit(1);
    }

    Path cache = Path.of(System.getProperty("millrace.cache"));
    Path home = cache.resolve("apache-maven-" + VERSION);
    // The lock also protects the local repository. It is released even if this process is killed.
    try (var lock = new RandomAccessFile(cache.resolve("lock").toFile(), "rw")) {
      lock.getChannel().lock();
      if (!Files.exists(home)) {
        unpack(download(), home);
      }
      run(home, arguments);
    } catch (IOException error) {
      System.err.println("error: " + error.getMessage());
      System.exit(1);
    }
  }

  static byte[] download() throws Exception {
    String mirror = System.getenv().getOrDefault("MAVEN_REPOSITORY", "");
    String url =
        "%s/org/apache/maven/apache-maven/%s/apache-maven-%2$s-bin.zip"
            .formatted(mirror.isEmpty() ? CENTRAL : mirror, VERSION);
    for (int attempt = 1; ; attempt++) {
      URLConnection connection = URI.create(url).toURL().openConnection();
      connection.setConnectTimeout(TIMEOUT_MS);
      connection.setReadTimeout(TIMEOUT_MS);
      try (InputStream in = connection.getInputStream()) {
        byte[] zip = in.readNBytes(MAX_ARCHIVE_BYTES);
        String actual = HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(zip));
        if (!actual.equals(SHA256)) {
          throw new IOException("its SHA-256 is " + actual + " instead of " + SHA256);
        }
        return zip;
      } catch (IOException error) {
        if (attempt == ATTEMPTS) {
          throw new IOException(
              "cannot download %s (%s); set MAVEN_REPOSITORY to use a mirror"
                  .formatted(url, error));
        }
      }
    }
  }

  /** Creates {@code home} by a rename, so an interrupted installation is never used. */
  static void unpack(byte[] zip, Path home) throws IOException {
    Path staged = home.resolveSibling("staged");
    try (var in = new ZipInputStream(new ByteArrayInputStream(zip))) {
      for (ZipEntry entry; (entry = in.getNextEntry()) != null; ) {
        if (!entry.isDirectory()) {
          Path file = staged.resolve(entry.getName());
          Files.createDirectories(file.getParent());
          Files.write(file, in.readAllBytes());
        }
      }
    }
    Files.move(staged.resolve(home.getFileName()), home);
  }

  /** Starts Maven as its script bin/mvn does. Maven then exits the JVM. */
  static void run(Path home, String[] arguments) throws Exception {
    System.setProperty("maven.home", home.toString());
    System.setProperty("classworlds.conf", home.resolve("bin/m2.conf").toString());
    try (var jars = Files.newDirectoryStream(home.resolve("boot"), "*.jar")) {
      var loader = new URLClassLoader(new URL[] {jars.iterator().next().toUri().toURL()});
      Thread.currentThread().setContextClassLoader(loader);
      loader
          .loadClass("org.codehaus.plexus.classworlds.launcher.Launcher")
          .getMethod("main", String[].class)
          .invoke(null, (Object) arguments);
    }
  }
}

package dev.millrace.connect;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.time.Duration;
import java.util.HexFormat;
import org.apache.commons.codec.digest.DigestUtils;
import org.apache.kafka.common.utils.Utils;

/** Downloads a file over HTTP or HTTPS. */
final class Download {
  private static final int ATTEMPTS = 3;
  private static final int MAX_REDIRECTS = 10;
  private static final long MAX_BYTES = 2L << 30;
  private static final int IDLE_TIMEOUT_MS = 60_000;
  private static final Duration ATTEMPT_TIMEOUT = Duration.ofMinutes(20);
  private static final long BACKOFF_MS = 1000;

  /** Returns the SHA-256 of the file. */
  static String fetch(URI url, Path file) throws IOException {
    for (int attempt = 1; ; attempt++) {
      try {
        return save(open(url), file);
      } catch (IOException error) {
        if (attempt == ATTEMPTS) {
          throw error;
        }
        Utils.sleep(BACKOFF_MS * attempt);
      }
    }
  }

  /** HttpURLConnection itself follows no redirect between HTTP and HTTPS. */
  private static HttpURLConnection open(URI url) throws IOException {
    for (int redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
      if (!String.valueOf(url.getScheme()).matches("(?i)https?")) {
        throw new IOException(url + " is not an http or https URL");
      }
      var connection = (HttpURLConnection) url.toURL().openConnection();
      connection.setInstanceFollowRedirects(false);
      connection.setConnectTimeout(IDLE_TIMEOUT_MS);
      connection.setReadTimeout(IDLE_TIMEOUT_MS);
      connection.setRequestProperty("Accept", "*/*");
      int status = connection.getResponseCode();
      if (status == HttpURLConnection.HTTP_OK) {
        return connection;
      }
      String location = connection.getHeaderField("Location");
      connection.disconnect();
      if (status / 100 != 3 || location == null) {
        throw new IOException("the server responded with status " + status);
      }
      url = url.resolve(location);
    }
    throw new IOException("there are more than " + MAX_REDIRECTS + " redirects");
  }

  private static String save(HttpURLConnection connection, Path file) throws IOException {
    long start = System.nanoTime();
    long received = 0;
    MessageDigest digest = DigestUtils.getSha256Digest();
    byte[] buffer = new byte[1 << 16];
    try (InputStream in = connection.getInputStream();
        OutputStream out = Files.newOutputStream(file)) {
      for (int count; (count = in.read(buffer)) >= 0; ) {
        received += count;
        if (received > MAX_BYTES) {
          throw new IOException("the file is larger than " + MAX_BYTES + " bytes");
        }
        if (System.nanoTime() - start > ATTEMPT_TIMEOUT.toNanos()) {
          throw new IOException("timed out after " + ATTEMPT_TIMEOUT.toMinutes() + " minutes");
        }
        out.write(buffer, 0, count);
        digest.update(buffer, 0, count);
      }
    }
    if (received < connection.getContentLengthLong()) {
      throw new IOException("the connection closed after " + received + " bytes");
    }
    return HexFormat.of().formatHex(digest.digest());
  }
}

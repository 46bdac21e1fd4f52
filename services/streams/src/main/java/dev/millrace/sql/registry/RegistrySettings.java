package dev.millrace.sql.registry;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.UserError;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.Serializable;
import java.net.HttpURLConnection;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;

/**
 * The schema registry's URLs, and the file of {@code --command-config}, which may be null. Every
 * request reads its credentials from that file, which keeps them out of plans, logs and state.
 */
record RegistrySettings(List<String> urls, String file) implements Serializable {
  private static final String PREFIX = Cluster.REGISTRY_PREFIX;
  static final String LOCAL_URL = "http://localhost:8081";

  private static final String USER_INFO = "basic.auth.user.info";
  private static final String TRUSTSTORE = "ssl.truststore.";
  private static final String LOCAL_BROKER = "(localhost|127\\.0\\.0\\.1|\\[::1]):\\d+";

  /** Returns nothing if no registry is configured, and none belongs to the local brokers. */
  static Optional<RegistrySettings> find(Options options, Cluster cluster) {
    String file = options.get("command-config");
    file = file == null ? null : Path.of(file).toAbsolutePath().toString();
    Map<String, String> settings = read(file);
    String urls = options.get("schema-registry-url");
    urls = urls == null ? settings.get("url") : urls;
    if (urls == null && !settings.isEmpty()) {
      throw new UserError("%s has %s* settings, but no %surl", file, PREFIX, PREFIX);
    } else if (urls == null) {
      // Without its topic, a server on that port is not the registry of these brokers.
      boolean isLocal =
          split(cluster.settings().get("bootstrap.servers")).stream()
              .allMatch(server -> server.matches(LOCAL_BROKER));
      urls = isLocal && cluster.topics().contains("_schemas") ? LOCAL_URL : "";
    }
    // The message leaves out the URL, which may hold a password.
    if (!split(urls).stream().allMatch(url -> url.matches("https?://[^@\\s?#]+"))) {
      throw new UserError(
          "the schema registry's URL must look like https://HOST:PORT; credentials belong in %s",
          PREFIX + USER_INFO);
    }
    return urls.isBlank() ? Optional.empty() : Optional.of(new RegistrySettings(split(urls), file));
  }

  /** Adds the credentials and the trusted certificates. */
  void apply(HttpURLConnection connection) {
    Map<String, String> settings = read(file);
    if (settings.containsKey(USER_INFO)) {
      byte[] login = settings.get(USER_INFO).strip().getBytes(StandardCharsets.UTF_8);
      String header = "Basic " + Base64.getEncoder().encodeToString(login);
      connection.setRequestProperty("Authorization", header);
    }
    if (connection instanceof HttpsURLConnection https
        && settings.keySet().stream().anyMatch(name -> name.startsWith(TRUSTSTORE))) {
      try {
        var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(trustStore(settings));
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        https.setSSLSocketFactory(context.getSocketFactory());
      } catch (IOException | GeneralSecurityException error) {
        throw new UserError("cannot load %s*: %s", PREFIX + TRUSTSTORE, error);
      }
    }
  }

  private static KeyStore trustStore(Map<String, String> settings)
      throws IOException, GeneralSecurityException {
    String location = settings.get(TRUSTSTORE + "location");
    String inline = settings.getOrDefault(TRUSTSTORE + "certificates", "");
    var content =
        new ByteArrayInputStream(
            location == null
                ? inline.getBytes(StandardCharsets.UTF_8)
                : Files.readAllBytes(Path.of(location)));
    String type = settings.getOrDefault(TRUSTSTORE + "type", "PEM");
    KeyStore store = KeyStore.getInstance(type.equals("PEM") ? "PKCS12" : type);
    if (type.equals("PEM")) {
      store.load(null, null);
      for (var it : CertificateFactory.getInstance("X.509").generateCertificates(content)) {
        store.setCertificateEntry("ca-" + store.size(), it);
      }
    } else {
      String password = settings.get(TRUSTSTORE + "password");
      store.load(content, password == null ? null : password.toCharArray());
    }
    if (store.size() == 0) {
      throw new IOException("it holds no certificate");
    }
    return store;
  }

  /** Returns the settings without their prefix, resolved by the file's {@code config.providers}. */
  private static Map<String, String> read(String file) {
    Map<String, String> settings = new HashMap<>();
    if (file != null) {
      new AbstractConfig(new ConfigDef(), Cluster.read(Path.of(file)), false)
          .originalsWithPrefix(PREFIX)
          .forEach((name, value) -> settings.put(name, value.toString()));
    }
    return settings;
  }

  private static List<String> split(String list) {
    return Arrays.stream(list.split(","))
        .map(item -> item.strip().replaceFirst("/$", ""))
        .filter(item -> !item.isEmpty())
        .toList();
  }
}

package dev.millrace.connect;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.kafka.common.config.ConfigData;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.config.provider.ConfigProvider;
import org.apache.kafka.common.errors.InterruptException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Resolves {@code ${secret:VERSION:KEY}} to the content of the file KEY in a mounted Secret.
 *
 * <p>The kubelet updates a mounted Secret with a delay, so the provider first waits until the file
 * KEY.version contains VERSION. After the timeout it uses the file's current content.
 */
public final class SecretConfigProvider implements ConfigProvider {
  private static final Logger LOG = LoggerFactory.getLogger(SecretConfigProvider.class);
  private static final Pattern KEY = Pattern.compile("[-_a-zA-Z0-9][-._a-zA-Z0-9]*");
  private static final Duration POLL_INTERVAL = Duration.ofMillis(200);
  private static final Duration TIMEOUT = Duration.ofSeconds(20);

  private Path directory;

  @Override
  public void configure(Map<String, ?> parameters) {
    Object value = parameters.get("directory");
    if (value == null) {
      throw new ConfigException("SecretConfigProvider needs the parameter \"directory\"");
    }
    directory = Path.of(value.toString());
  }

  @Override
  public ConfigData get(String version) {
    throw new ConfigException("a reference to a secret must name a key");
  }

  @Override
  public ConfigData get(String version, Set<String> keys) {
    long deadline = System.nanoTime() + TIMEOUT.toNanos();
    Map<String, String> values = new HashMap<>();
    for (String key : keys) {
      if (!KEY.matcher(key).matches()) {
        throw new ConfigException("the secret key \"%s\" must match %s".formatted(key, KEY));
      }
      waitForVersion(key, version, deadline);
      String value = read(key);
      if (value == null) {
        throw new ConfigException("the secret key %s is not in %s".formatted(key, directory));
      }
      values.put(key, value);
    }
    return new ConfigData(values);
  }

  @Override
  public void close() {}

  private void waitForVersion(String key, String version, long deadline) {
    while (true) {
      String found = read(key + ".version");
      if (found != null && found.strip().equals(version)) {
        return;
      }
      if (System.nanoTime() - deadline >= 0) {
        LOG.warn("the secret key {} has version {} instead of {}", key, found, version);
        return;
      }
      try {
        Thread.sleep(POLL_INTERVAL.toMillis());
      } catch (InterruptedException error) {
        throw new InterruptException(error);
      }
    }
  }

  /** Returns null if the file does not exist. */
  private String read(String name) {
    try {
      return Files.readString(directory.resolve(name));
    } catch (NoSuchFileException _) {
      return null;
    } catch (IOException error) {
      throw new ConfigException("cannot read the secret key %s: %s".formatted(name, error));
    }
  }
}

package dev.millrace.connect;

import jakarta.ws.rs.container.ContainerRequestContext;
import jakarta.ws.rs.container.ContainerRequestFilter;
import jakarta.ws.rs.ext.ReaderInterceptor;
import jakarta.ws.rs.ext.ReaderInterceptorContext;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.runtime.rest.entities.CreateConnectorRequest;
import org.apache.kafka.connect.runtime.rest.errors.BadRequestException;

/**
 * Confines the built-in file connectors that are created or changed through the REST API to the
 * directories in rest.allowed.paths. It inspects a body after Kafka Connect has parsed it.
 */
public record FileConnectorFilter(List<String> directories)
    implements ContainerRequestFilter, ReaderInterceptor {
  private static final String IS_PATCH = "millrace.patch";

  @Override
  public void filter(ContainerRequestContext request) {
    request.setProperty(IS_PATCH, request.getMethod().equals("PATCH"));
  }

  @Override
  public Object aroundReadFrom(ReaderInterceptorContext context) throws IOException {
    Object body = context.proceed();
    Object settings = body instanceof CreateConnectorRequest request ? request.config() : body;
    if (settings instanceof Map<?, ?> map) {
      check(map, Boolean.TRUE.equals(context.getProperty(IS_PATCH)));
    }
    return body;
  }

  private void check(Map<?, ?> settings, boolean isPatch) {
    // The class is unknown if a patch omits it, or if it comes from a config provider.
    if (settings.get("connector.class") instanceof String type) {
      if (!type.contains("FileStream") && !type.contains("${")) {
        return;
      }
      if (isPatch && !settings.containsKey("file")) {
        throw new BadRequestException("file: a patch that selects a file connector must set this");
      }
    }
    if (settings.get("file") instanceof String file
        && !file.isEmpty()
        && (file.contains("${")
            || directories.stream().noneMatch(directory -> contains(directory, file.trim())))) {
      throw new BadRequestException(
          "file: a connector from the REST API may use only the directories in the worker's "
              + "rest.allowed.paths");
    }
  }

  private static boolean contains(String directory, String file) {
    try {
      Path path = Path.of(file).toAbsolutePath();
      Path existing = Files.exists(path, LinkOption.NOFOLLOW_LINKS) ? path : path.getParent();
      return existing.toRealPath().startsWith(Path.of(directory).toRealPath());
    } catch (IOException | InvalidPathException unresolvable) {
      return false;
    }
  }
}

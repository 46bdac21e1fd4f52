package dev.millrace.connect;

import jakarta.annotation.Priority;
import jakarta.ws.rs.Priorities;
import jakarta.ws.rs.container.ContainerRequestContext;
import jakarta.ws.rs.container.ContainerRequestFilter;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.internals.AppInfoParser;
import org.apache.kafka.connect.rest.ConnectRestExtension;
import org.apache.kafka.connect.rest.ConnectRestExtensionContext;
import org.apache.kafka.connect.runtime.rest.errors.ConnectRestException;

/**
 * Protects the REST API from DNS rebinding and cross-site requests, with the rules of
 * libs/http/src/guard.rs, and installs the {@link FileConnectorFilter}.
 */
public final class RestGuardExtension implements ConnectRestExtension {
  private static final String ADDRESS = "(?i)localhost|\\d+(\\.\\d+){3}|\\[.*]";
  private static final String LOOPBACK = "(?i)localhost|127(\\.\\d+){3}|\\[::1]";
  private static final String PRIVATE_NAME = "[^.]+|.*\\.(svc|cluster\\.local|internal)\\.?";

  private Map<String, ?> settings;

  @Override
  public void configure(Map<String, ?> settings) {
    this.settings = settings;
  }

  @Override
  public void register(ConnectRestExtensionContext context) {
    List<String> listeners =
        list("listeners").stream().map(url -> withoutPort(authority(url))).toList();
    boolean isLoopback =
        !listeners.isEmpty() && listeners.stream().allMatch(host -> host.matches(LOOPBACK));
    List<String> hosts = new ArrayList<>(list("rest.allowed.hosts"));
    // A browser does not send the API's password to the attacker's host name.
    if (hosts.isEmpty() && !isLoopback && settings.containsKey(BasicAuthExtension.FILE_SETTING)) {
      hosts.add("*");
    }
    hosts.addAll(listeners);
    hosts.addAll(list("rest.advertised.host.name"));
    context
        .configurable()
        .register(new SiteFilter(hosts, !isLoopback, list("access.control.allow.origin")));
    context.configurable().register(new FileConnectorFilter(list("rest.allowed.paths")));
  }

  private List<String> list(String name) {
    String[] items = Objects.toString(settings.get(name), "").split(",");
    return Stream.of(items).map(String::trim).filter(item -> !item.isEmpty()).toList();
  }

  private static String authority(String url) {
    return url.replaceFirst("^[^/]*//", "").replaceFirst("/.*", "");
  }

  private static String withoutPort(String authority) {
    return authority.replaceFirst(":\\d*$", "");
  }

  @Override
  public void close() {}

  @Override
  public String version() {
    return AppInfoParser.getVersion();
  }

  /** {@code origins} are the other sites that the worker's CORS setting admits. */
  @Priority(Priorities.AUTHENTICATION - 1)
  public record SiteFilter(List<String> hosts, boolean allowsPrivateNames, List<String> origins)
      implements ContainerRequestFilter {
    @Override
    public void filter(ContainerRequestContext request) {
      if (request.getUriInfo().getPath().matches("/?health")) {
        return;
      }
      String name = withoutPort(header(request, "Host").orElse("localhost"));
      if (!name.matches(ADDRESS)
          && !(allowsPrivateNames && name.matches(PRIVATE_NAME))
          && !includes(hosts, name)) {
        throw new ConnectRestException(403, "Host: " + name + " is not in rest.allowed.hosts");
      }
      if (!isSameOrigin(request) && !includes(origins, request.getHeaderString("Origin"))) {
        throw new ConnectRestException(403, "cross-site requests are not allowed");
      }
    }

    private static boolean isSameOrigin(ContainerRequestContext request) {
      String host =
          header(request, "X-Forwarded-Host", "Host").orElse("localhost").split(",", 2)[0];
      Optional<String> origin = header(request, "Origin", "Referer");
      return header(request, "Sec-Fetch-Site")
          .map(site -> site.matches("same-origin|none"))
          .orElse(origin.isEmpty() || authority(origin.get()).equalsIgnoreCase(host));
    }

    private static boolean includes(List<String> allowed, String value) {
      return allowed.stream().anyMatch(item -> item.equals("*") || item.equalsIgnoreCase(value));
    }

    private static Optional<String> header(ContainerRequestContext request, String... names) {
      return Stream.of(names).map(request::getHeaderString).filter(Objects::nonNull).findFirst();
    }
  }
}

package dev.millrace.connect;

import jakarta.annotation.Priority;
import jakarta.ws.rs.Priorities;
import jakarta.ws.rs.container.ContainerRequestContext;
import java.io.IOException;
import java.util.Map;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import javax.security.auth.login.Configuration;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.common.utils.internals.AppInfoParser;
import org.apache.kafka.connect.rest.ConnectRestExtension;
import org.apache.kafka.connect.rest.ConnectRestExtensionContext;
import org.apache.kafka.connect.rest.basic.auth.extension.JaasBasicAuthFilter;
import org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule;

/**
 * Protects the REST API with the filter of Apache's BasicAuthSecurityRestExtension. Unlike that
 * extension, this one needs no global JAAS configuration, and leaves /health open for probes.
 *
 * <p>A worker forwards a request with the client's Authorization header, so all workers need the
 * same users. The filter skips the two internal requests, which a session key signs (KIP-507).
 */
public final class BasicAuthExtension implements ConnectRestExtension {
  static final String FILE_SETTING = "rest.basic.auth.file";

  private String file;

  @Override
  public void configure(Map<String, ?> settings) {
    file = String.valueOf(settings.get(FILE_SETTING)).trim();
    try {
      // Apache's login module accepts every request if the file has no users.
      if (Utils.loadProps(file).isEmpty()) {
        throw new ConfigException(FILE_SETTING, file, "the file needs a line USER=PASSWORD");
      }
    } catch (IOException error) {
      throw new ConfigException(FILE_SETTING, file, "cannot read the file: " + error);
    }
  }

  @Override
  public void register(ConnectRestExtensionContext context) {
    var entry =
        new AppConfigurationEntry(
            PropertyFileLoginModule.class.getName(),
            LoginModuleControlFlag.REQUIRED,
            Map.of("file", file));
    var jaas =
        new Configuration() {
          @Override
          public AppConfigurationEntry[] getAppConfigurationEntry(String name) {
            return new AppConfigurationEntry[] {entry};
          }
        };
    context.configurable().register(new Filter(jaas));
  }

  @Override
  public String version() {
    return AppInfoParser.getVersion();
  }

  @Override
  public void close() {}

  @Priority(Priorities.AUTHENTICATION)
  public static final class Filter extends JaasBasicAuthFilter {
    Filter(Configuration jaas) {
      super(jaas);
    }

    @Override
    public void filter(ContainerRequestContext request) {
      if (!request.getUriInfo().getPath().matches("/?health")) {
        super.filter(request);
      }
    }
  }
}

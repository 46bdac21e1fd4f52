package dev.millrace.kafkatests.cluster;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.security.auth.login.Configuration;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import scala.jdk.javaapi.CollectionConverters;

/** Translates the KafkaConfig that a test has given a node into Millrace's settings file. */
final class NodeSettings {
  private static final Set<String> KNOWN = readKnownNames();

  /** Settings for the wiring of Kafka's own nodes, which the adapter replaces. */
  private static final Pattern WIRING =
      Pattern.compile(
          String.join(
              "|",
              "broker\\.id",
              "controller\\.quorum\\..*",
              "early\\.start\\.listeners",
              "inter\\.broker\\.listener\\.name",
              "(metadata\\.)?log\\.dir",
              "sasl\\.mechanism\\.(inter\\.broker|controller)\\.protocol",
              "security\\.inter\\.broker\\.protocol",
              "unstable\\..*"));

  private static final Pattern FOR_CLIENT_LISTENERS =
      Pattern.compile("(listener\\.name|ssl|sasl)\\..*");
  private static final String PLAIN_MODULE = PlainLoginModule.class.getName();
  private static final String PRINCIPAL_BUILDER = "principal.builder.class";

  private final Node node;
  private final Map<String, String> values = new TreeMap<>();
  private final List<LoginRelay.Route> routes = new ArrayList<>();

  NodeSettings(Node node) throws IOException, ReflectiveOperationException {
    this.node = node;
    copyTestSettings();

    values.put("node.id", String.valueOf(node.id()));
    values.put("process.roles", node.isBroker() ? "broker" : "controller");
    values.put("log.dirs", String.join(",", logDirectories()));
    values.put("millrace.metrics.listener", Ports.HOST + ":" + node.port("metrics"));
    values.put("millrace.control.listener", "");
    // The tests expect replicas to stay where they were placed.
    values.put("millrace.balancer.enabled", "false");
    if (node.hasAuthorizer()) {
      append("super.users", ";", "User:" + BrokerClient.USER);
    }

    if (node.isBroker()) {
      for (Endpoint listener : CollectionConverters.asJava(node.config().dataPlaneListeners())) {
        addTestListener(listener.listener(), listener.securityProtocol());
      }
      addAdapterListener();
    } else {
      values.keySet().removeIf(FOR_CLIENT_LISTENERS.asMatchPredicate());
    }
    addPeerListener();
  }

  List<String> logDirectories() {
    return node.isBroker()
        ? node.config().logDirs()
        : List.of(node.controllerDirectory().toString());
  }

  /** Returns the relays that must run in front of the listeners. */
  List<LoginRelay.Route> routes() {
    return routes;
  }

  void write(Path file) throws IOException {
    List<String> lines = new ArrayList<>();
    values.forEach(
        (name, value) -> lines.add(name + "=" + value.replace("\\", "\\\\").replace("\n", "\\n")));
    Files.write(file, lines);
  }

  /** Unknown names are left out: Kafka ignores them, but Millrace would refuse to start. */
  private void copyTestSettings() {
    node.config()
        .originals()
        .forEach((name, value) -> {
          boolean isKnown = KNOWN.contains(name) || name.startsWith("listener.name.");
          if (isKnown && value != null && !WIRING.matcher(name).matches()) {
            values.put(name, toText(value));
          }
        });
    List.of(
            "listeners",
            "advertised.listeners",
            "listener.security.protocol.map",
            PRINCIPAL_BUILDER)
        .forEach(values::remove);
  }

  private void addTestListener(String name, SecurityProtocol protocol)
      throws ReflectiveOperationException {
    advertise(name);
    Class<?> builder = node.config().getClass(PRINCIPAL_BUILDER);
    if (builder == DefaultKafkaPrincipalBuilder.class) {
      listen(name, node.port(name), protocol);
      if (protocol.name.startsWith("SASL")) {
        copyJaasUsers(name);
      }
      return;
    }

    String user = LoginRelay.userOf(builder, name, protocol);
    int brokerPort = node.port(name + " behind its relay");
    listenWithLogin(name, brokerPort, user);
    routes.add(new LoginRelay.Route(node.port(name), brokerPort, user));
  }

  private void addAdapterListener() {
    String name = BrokerClient.LISTENER;
    advertise(name);
    if (node.needsLogin()) {
      listenWithLogin(name, node.port(name), BrokerClient.USER);
    } else {
      listen(name, node.port(name), SecurityProtocol.PLAINTEXT);
    }
  }

  private void addPeerListener() throws IOException {
    Cluster cluster = node.cluster();
    Path secret = cluster.directory().resolve("node-" + node.id() + ".secret");
    Files.writeString(secret, cluster.id().repeat(2));

    // With ACLs, a controller serves only clients that log in, which those of the tests do not.
    int port = node.port(Node.PEER_PORT);
    String name = node.config().getList("controller.listener.names").getFirst();
    if (!node.isBroker() && node.hasAuthorizer()) {
      listenWithLogin(name, port, BrokerClient.USER);
      routes.add(new LoginRelay.Route(node.adminPort(), port, BrokerClient.USER));
      String relay = Ports.HOST + ":" + node.adminPort();
      values.put("advertised.listeners", name + "://" + relay);
    } else {
      listen(name, port, SecurityProtocol.PLAINTEXT);
    }

    values.put("millrace.controller.admin.enabled", "true");
    values.put("controller.listener.names", name);
    values.put("controller.quorum.voters", cluster.voters(node.config()));
    values.put("millrace.peer.secret.files", secret.toString());
  }

  private void advertise(String listener) {
    append("advertised.listeners", ",", listener + "://localhost:" + node.port(listener));
  }

  private void listen(String listener, int port, SecurityProtocol protocol) {
    append("listeners", ",", listener + "://" + Ports.HOST + ":" + port);
    append("listener.security.protocol.map", ",", listener + ":" + protocol.name);
  }

  private void listenWithLogin(String listener, int port, String user) {
    listen(listener, port, SecurityProtocol.SASL_PLAINTEXT);
    values.put(new ListenerName(listener).configPrefix() + "sasl.enabled.mechanisms", "PLAIN");
    setPlainUsers(listener, Map.of("user_" + user, Connection.PASSWORD));

    // The adapter's connections do not re-authenticate.
    values.put(new ListenerName(listener).configPrefix() + "connections.max.reauth.ms", "0");
  }

  /** The JAAS configuration belongs to the test's JVM, so its PLAIN users become a setting. */
  private void copyJaasUsers(String listener) {
    Stream.of(listener.toLowerCase(Locale.ROOT) + ".KafkaServer", "KafkaServer")
        .map(Configuration.getConfiguration()::getAppConfigurationEntry)
        .filter(Objects::nonNull)
        .flatMap(Arrays::stream)
        .filter(entry -> entry.getLoginModuleName().equals(PLAIN_MODULE))
        .findFirst()
        .ifPresent(entry -> setPlainUsers(listener, entry.getOptions()));
  }

  private void setPlainUsers(String listener, Map<String, ?> options) {
    String users =
        options.keySet().stream()
            .filter(name -> name.startsWith("user"))
            .map(name -> name + "=\"" + options.get(name) + "\"")
            .collect(Collectors.joining(" "));
    values.putIfAbsent(
        new ListenerName(listener).configPrefix() + "plain.sasl.jaas.config",
        PLAIN_MODULE + " required " + users + ";");
  }

  private void append(String name, String separator, String item) {
    values.merge(name, item, (items, last) -> items + separator + last);
  }

  private static String toText(Object value) {
    if (value instanceof Password password) {
      return password.value();
    }
    if (value instanceof Class<?> type) {
      return type.getName();
    }
    if (value instanceof Collection<?> items) {
      return items.stream().map(NodeSettings::toText).collect(Collectors.joining(","));
    }
    return value.toString();
  }

  /** Reads the names of the broker's settings from their generated reference page. */
  private static Set<String> readKnownNames() {
    try (Stream<String> lines = Files.lines(Path.of(System.getProperty("millrace.settings")))) {
      return lines
          .takeWhile(line -> !line.equals("## Topics"))
          .filter(line -> line.startsWith("| `"))
          .map(line -> line.split("`")[1])
          .collect(Collectors.toSet());
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }
}

package dev.millrace.kafkatests.cluster;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;

/** The Millrace process that stands in for one of Kafka's BrokerServer or ControllerServer. */
public final class Node {
  enum Role {
    BROKER,
    CONTROLLER
  }

  /** The key of the controller listener's port, whatever name a test gives that listener. */
  public static final String PEER_PORT = "controller listener";

  private static final Path PROGRAMS = Path.of(System.getProperty("millrace.programs"));
  private static final Duration START_TIMEOUT = Duration.ofSeconds(60);
  private static final Duration STOP_TIMEOUT = Duration.ofSeconds(60);
  private static final List<String> FEATURES =
      List.of("group.version", "share.version", "streams.version", "transaction.version");

  private final Cluster cluster;
  private final KafkaConfig config;
  private final Role role;
  private final int id;
  private final Path settingsFile;
  private final Path logFile;
  private final BrokerClient client;
  private final List<LoginRelay> relays = new ArrayList<>();
  private Process process;
  private volatile BrokerState state = BrokerState.NOT_RUNNING;

  Node(Cluster cluster, KafkaConfig config, Role role) {
    this.cluster = cluster;
    this.config = config;
    this.role = role;
    id = role == Role.BROKER ? config.nodeId() : Cluster.controllerId(config.nodeId());
    settingsFile = cluster.directory().resolve("node-" + id + ".properties");
    logFile = cluster.directory().resolve("node-" + id + ".log");
    client = new BrokerClient(port(BrokerClient.LISTENER), needsLogin());
  }

  public Cluster cluster() {
    return cluster;
  }

  public KafkaConfig config() {
    return config;
  }

  public int id() {
    return id;
  }

  public BrokerState state() {
    return state;
  }

  public int port(String listener) {
    return cluster.port(id, listener);
  }

  /** Returns the port at which a controller serves a test's clients. With ACLs, it is a relay's. */
  public int adminPort() {
    return port(hasAuthorizer() ? PEER_PORT + " relay" : PEER_PORT);
  }

  public boolean hasAuthorizer() {
    return !config.getString("authorizer.class.name").isEmpty();
  }

  /** Returns whether the adapter's client must log in, which listing tokens also requires. */
  boolean needsLogin() {
    return hasAuthorizer() || config.getPassword("delegation.token.secret.key") != null;
  }

  public String metrics() throws IOException {
    var url = URI.create("http://" + Ports.HOST + ":" + port("metrics") + "/metrics").toURL();
    try (var body = url.openStream()) {
      return Utils.utf8(body.readAllBytes());
    }
  }

  /** Returns a client for this node's view. A running broker answers for any other node. */
  public BrokerClient client() {
    return cluster.client(id);
  }

  BrokerClient ownClient() {
    return client;
  }

  boolean isBroker() {
    return role == Role.BROKER;
  }

  boolean isServingBroker() {
    return isBroker() && state == BrokerState.RUNNING;
  }

  /** Returns the data directory of a controller, for which Kafka's harness may have none. */
  Path controllerDirectory() {
    return cluster.directory().resolve("data-" + id);
  }

  /** Starts the process unless it is running, and waits until it is ready. */
  public synchronized void start(BootstrapMetadata bootstrap) throws Exception {
    if (process != null) {
      return;
    }

    var settings = new NodeSettings(this);
    settings.write(settingsFile);
    if (cluster.claimFormatting(id)) {
      format(settings.logDirectories(), bootstrap);
      InitialUsers.write(Path.of(settings.logDirectories().getFirst()), bootstrap);
    }

    for (LoginRelay.Route route : settings.routes()) {
      relays.add(new LoginRelay(route));
    }
    process = spawn("millrace", List.of("server", settingsFile.toString()));
    awaitReady();

    boolean isRestart = state == BrokerState.SHUTTING_DOWN;
    if (isRestart) {
      Thread.sleep(Scope.current().shutdownMode().pauseAfterRestart().toMillis());
    }
    state = BrokerState.RUNNING;
  }

  private void format(List<String> directories, BootstrapMetadata bootstrap)
      throws IOException, InterruptedException {
    // The test has formatted the directories for Kafka.
    for (String directory : directories) {
      Utils.delete(new File(directory));
    }

    var arguments = new ArrayList<>(List.of("kafka-storage", "format"));
    arguments.add("--cluster-id=" + cluster.id());
    arguments.add("--config=" + settingsFile);
    for (String feature : FEATURES) {
      arguments.add("--feature=" + feature + "=" + bootstrap.featureLevel(feature));
    }
    if (spawn("millrace-tools", arguments).waitFor() != 0) {
      throw new IOException("cannot format node " + id + ": " + log());
    }
  }

  private Process spawn(String program, List<String> arguments) throws IOException {
    var builder = new ProcessBuilder(PROGRAMS.resolve(program).toString());
    builder.command().addAll(arguments);
    return builder
        .redirectErrorStream(true)
        .redirectOutput(ProcessBuilder.Redirect.appendTo(logFile.toFile()))
        .start();
  }

  private void awaitReady() throws IOException, InterruptedException {
    if (!Wait.until(START_TIMEOUT, () -> !process.isAlive() || isReady())) {
      throw new IOException("node " + id + " did not become ready");
    }
    if (process.isAlive()) {
      return;
    }

    // An error about a line of the settings is a refusal. Any other exit counts as a crash.
    if (log().contains(settingsFile + ":")) {
      process = null;
      throw new UnsupportedOperationException("settings refused: " + log());
    }
    throw new IOException("node " + id + " exited during startup");
  }

  private boolean isReady() {
    try {
      if (isBroker()) {
        return client.knowsController() && client.brokerIds().contains(id);
      }
      new Socket(Ports.HOST, port(PEER_PORT)).close();
      return true;
    } catch (IOException | UncheckedIOException notListening) {
      return false;
    }
  }

  /** Shuts the process down in the mode of the current test. */
  public void stop() {
    boolean isKilled = Scope.current().shutdownMode() == ShutdownMode.KILL;
    end(isKilled ? Process::destroyForcibly : Process::destroy);
  }

  public void kill() {
    end(Process::destroyForcibly);
  }

  private synchronized void end(Consumer<Process> signal) {
    if (process != null) {
      // A Kafka broker also stays in this state after it has stopped.
      state = BrokerState.SHUTTING_DOWN;
      if (!process.isAlive()) {
        reportCrash("exited by itself with code " + process.exitValue());
      }
      signal.accept(process);
      awaitExit();
      process = null;
    }

    relays.forEach(LoginRelay::close);
    relays.clear();
    client.disconnect();
  }

  private void awaitExit() {
    try {
      if (!process.waitFor(STOP_TIMEOUT.toSeconds(), TimeUnit.SECONDS)) {
        reportCrash("did not stop within " + STOP_TIMEOUT.toSeconds() + " s");
      }
    } catch (InterruptedException testTimedOut) {
      Thread.currentThread().interrupt();
    } finally {
      process.destroyForcibly();
    }
  }

  /** Kills the process, checks its log, and deletes the data that Kafka's harness does not know. */
  void close() {
    kill();
    try {
      if (log().contains("panicked")) {
        reportCrash("panicked");
      }
      Utils.delete(controllerDirectory().toFile());
    } catch (IOException error) {
      reportCrash("cannot be cleaned up: " + error);
    }
  }

  private String log() throws IOException {
    return Files.exists(logFile) ? new String(Files.readAllBytes(logFile)) : "";
  }

  private void reportCrash(String event) {
    Scope.current().addCrash("node " + id + " " + event);
  }
}

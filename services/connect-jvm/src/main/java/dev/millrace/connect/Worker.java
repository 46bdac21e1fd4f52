package dev.millrace.connect;

import java.io.IOException;
import java.io.Reader;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.cli.AbstractConnectCli;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.connect.cli.ConnectStandalone;
import org.apache.kafka.connect.runtime.Connect;
import org.apache.kafka.connect.runtime.Herder;
import org.slf4j.LoggerFactory;

/** Starts Apache's worker. The merged settings stay in memory, because they hold credentials. */
public final class Worker {
  private static final String HELP =
      """
      Run a worker of Apache Kafka Connect.
      usage: connect-distributed.sh WORKER.properties [--command-config FILE]
             connect-standalone.sh --jvm WORKER.properties [CONNECTOR]... [--command-config FILE]

        --command-config FILE  Read the connection settings of all clients, such as TLS and SASL,
                               from this file. The worker's own settings take precedence.\
      """;

  public static void main(String[] args) {
    if (List.of(args).contains("--help")) {
      System.out.println(HELP);
      return;
    }
    try {
      run(new ArrayList<>(List.of(args)));
    } catch (UsageError error) {
      System.err.println("error: " + error.getMessage());
      System.exit(1);
    } catch (Throwable error) {
      // The REST server's threads would keep the process alive.
      LoggerFactory.getLogger(Worker.class).error("the worker cannot start", error);
      System.exit(2);
    }
  }

  private static void run(List<String> arguments) throws UsageError {
    Map<String, String> client = Map.of();
    int option = arguments.indexOf("--command-config");
    if (option >= 0) {
      require(option + 1 < arguments.size(), "--command-config needs a file");
      client = read(arguments.remove(option + 1));
      arguments.remove(option);
    }
    for (String argument : arguments) {
      require(!argument.startsWith("-"), "unexpected option " + argument);
    }
    require(arguments.size() >= 2, "the worker's settings are missing");
    boolean isStandalone = arguments.get(0).equals("standalone");
    require(isStandalone || arguments.get(0).equals("distributed"), "the mode is unknown");
    List<String> connectors = arguments.subList(2, arguments.size());
    require(
        isStandalone || connectors.isEmpty(),
        "a distributed worker takes no connector files; create connectors through the REST API");

    Map<String, String> settings =
        WorkerSettings.merge(read(arguments.get(1)), client, isStandalone, System.getenv("POD_IP"));
    WorkerSettings.addRack(settings, System.getenv("CLIENT_RACK"));
    if (settings.containsKey(Metrics.PORT_SETTING)) {
      Metrics.serve(Integer.parseInt(settings.get(Metrics.PORT_SETTING).trim()));
    }
    if (isStandalone) {
      start(new ConnectStandalone(), settings, connectors);
    } else {
      start(new ConnectDistributed(), settings, connectors);
    }
  }

  private static <H extends Herder> void start(
      AbstractConnectCli<H, ?> runtime, Map<String, String> settings, List<String> connectors) {
    Connect<H> connect = runtime.startConnect(settings);
    runtime.processExtraArgs(connect, connectors.toArray(String[]::new));
    connect.awaitStop();
  }

  private static Map<String, String> read(String path) throws UsageError {
    Properties properties = new Properties();
    try {
      try (Reader reader = Files.newBufferedReader(Path.of(path))) {
        properties.load(reader);
      } catch (CharacterCodingException notUtf8) {
        properties = Utils.loadProps(path);
      }
    } catch (IOException | IllegalArgumentException error) {
      throw new UsageError("cannot read " + path + ": " + error);
    }
    return Utils.propsToStringMap(properties);
  }

  private static void require(boolean condition, String problem) throws UsageError {
    if (!condition) {
      throw new UsageError(problem + "\n" + HELP);
    }
  }

  private static final class UsageError extends Exception {
    UsageError(String message) {
      super(message);
    }
  }
}

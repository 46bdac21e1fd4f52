package dev.millrace.sql.cli;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.UserError;
import dev.millrace.sql.job.InsertJob;
import dev.millrace.sql.plan.Session;
import dev.millrace.sql.plan.Statement;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.jline.terminal.Terminal;
import org.jline.terminal.TerminalBuilder;
import org.slf4j.LoggerFactory;
import sun.misc.Signal;

/** The entry point of millrace-sql.sh. */
public final class Main {
  /** A larger log is emptied at the next start. */
  private static final long MAX_LOG_BYTES = 10 << 20;

  private Main() {}

  public static void main(String[] arguments) {
    try {
      run(new Options(arguments));
      System.exit(0);
    } catch (Throwable error) {
      System.err.println(describe(error));
      System.exit(1);
    }
  }

  public static String describe(Throwable error) {
    if (!(error instanceof UserError)) {
      LoggerFactory.getLogger(Main.class).error("unexpected failure", error);
    }
    return "error: " + UserError.describe(error);
  }

  private static void run(Options options) throws Exception {
    if (options.has("help")) {
      System.out.print(Options.HELP);
      return;
    }
    String name = options.jobName();
    configureLog(options, name == null ? "shell" : name);
    Cluster cluster = new Cluster(options);
    if (options.has("delete")) {
      if (name == null) {
        throw new UserError("--delete needs --name or --file");
      }
      InsertJob.delete(name, cluster, options);
      return;
    }
    Terminal terminal =
        System.console() == null ? null : TerminalBuilder.builder().dumb(true).build();
    boolean isShell = terminal != null && !options.has("file") && !options.has("execute");
    List<Statement> script = isShell ? List.of() : readScript(options);
    // Report an unreachable cluster before the slow start of the planner.
    cluster.topics();
    Interpreter interpreter = new Interpreter(options, cluster, terminal);
    // A shutdown hook would be too late, because Flink's own hooks delete its working files.
    Runnable interrupt =
        () -> {
          if (interpreter.isInterrupted.getAndSet(true)) {
            System.exit(130);
          }
        };
    Signal.handle(new Signal("INT"), _ -> interrupt.run());
    if (isShell) {
      terminal.handle(Terminal.Signal.INT, _ -> interrupt.run());
      Shell shell = new Shell(interpreter, terminal);
      for (String signal : List.of("TERM", "HUP")) {
        Signal.handle(
            new Signal(signal),
            _ -> {
              shell.stopJobs();
              System.exit(0);
            });
      }
      shell.run();
      return;
    }
    Signal.handle(new Signal("TERM"), _ -> interrupt.run());
    Signal.handle(new Signal("HUP"), _ -> interpreter.isInterrupted.set(true));
    Session.Plan plan = interpreter.execute(script, name);
    if (options.has("validate")) {
      if (plan != null) {
        InsertJob.validate(plan, cluster, options);
      }
      System.err.println("The statements are valid.");
    } else if (plan != null && !interpreter.isInterrupted.get()) {
      InsertJob job = interpreter.start(plan);
      System.err.printf("Job %s is running. Press Ctrl-C to stop it.%n", job.name);
      interpreter.follow(job);
    }
  }

  private static List<Statement> readScript(Options options) throws IOException {
    if (options.has("execute")) {
      return Statement.split("--execute", options.get("execute"));
    } else if (!options.has("file")) {
      return Statement.split("input", new String(System.in.readAllBytes(), StandardCharsets.UTF_8));
    }
    try {
      return Statement.split(options.get("file"), Files.readString(Path.of(options.get("file"))));
    } catch (IOException error) {
      throw new UserError("cannot read %s: %s", options.get("file"), error);
    }
  }

  /** Sends the warnings of Flink and of the Kafka clients to a file next to the checkpoints. */
  private static void configureLog(Options options, String name) throws IOException {
    Path file = Files.createDirectories(options.checkpointDirectory()).resolve(name + ".log");
    var properties = System.getProperties();
    properties.putIfAbsent("org.slf4j.simpleLogger.cacheOutputStream", "true");
    properties.putIfAbsent("org.slf4j.simpleLogger.defaultLogLevel", "warn");
    properties.putIfAbsent("org.slf4j.simpleLogger.showDateTime", "true");
    properties.putIfAbsent("org.slf4j.simpleLogger.dateTimeFormat", "yyyy-MM-dd'T'HH:mm:ss.SSS");
    // The logger keeps the standard error that it starts with. It cannot append to a file by
    // itself.
    PrintStream standardError = System.err;
    boolean appends = file.toFile().length() < MAX_LOG_BYTES;
    System.setErr(new PrintStream(new FileOutputStream(file.toFile(), appends), true));
    LoggerFactory.getLogger(Main.class);
    System.setErr(standardError);
  }
}

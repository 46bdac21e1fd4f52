package dev.millrace.sql;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The command line. */
public final class Options {
  public static final String HELP =
      """
      Run continuous SQL on topics, with Apache Flink.
      usage: millrace-sql.sh --bootstrap-server HOST:PORT [--file JOB.sql | --execute SQL] [options]

      Without --file or --execute, it opens a shell. All INSERT statements of a file run as one job.

        --bootstrap-server HOST:PORT  Brokers to contact first, separated by commas.
        --command-config FILE         Read client settings, such as TLS and SASL, from this file.
        --schema-registry-url URL     The registry with the topics' schemas, or '' for none. Defaults
                                      to http://localhost:8081 if the brokers are local and have one.
        --file FILE                   Run the statements in this file.
        --execute SQL                 Run these statements.
        --name NAME                   The job's name, which is also its consumer group and starts its
                                      transactional IDs. Defaults to the file's name.
        --checkpoint-dir DIR          Where jobs keep their state. Defaults to ./millrace-sql.
        --checkpoint-interval SECONDS How often a job saves its state and commits. Defaults to 2.
        --parallelism N               Defaults to 1.
        --guarantee GUARANTEE         exactly-once (default) or at-least-once.
        --on-malformed ACTION         fail (default) or skip.
        --bounded                     Read topics up to their current end, and then finish.
        --validate                    Check the statements and the saved state without running them.
        --allow-state-loss            Resume even if the SQL has no use for some of the saved state.
        --require-state               Fail instead of starting over if there is no saved state.
        --delete                      Abort the job's open transactions and delete its state.
        --help                        Show this help.
      """;

  private static final Set<String> FLAGS =
      Set.of("bounded", "validate", "allow-state-loss", "require-state", "delete", "help");
  private static final Set<String> VALUES =
      Set.of(
          "bootstrap-server",
          "command-config",
          "schema-registry-url",
          "file",
          "execute",
          "name",
          "checkpoint-dir",
          "checkpoint-interval",
          "parallelism",
          "guarantee",
          "on-malformed");

  /** The number of key groups. It is part of the state's format, and so can never change. */
  public static final int MAX_PARALLELISM = 120;

  /** A third of the transaction timeout. */
  private static final int MAX_CHECKPOINT_INTERVAL_SECONDS = 300;

  /** No part after a dot is "sql", so the transactional IDs of two jobs never share a prefix. */
  private static final String JOB_NAME = "[\\w-]+(\\.(?!sql\\b(?!-))[\\w-]+)*";

  private final Map<String, String> given = new HashMap<>();

  public Options(String... arguments) {
    List<String> remaining = new ArrayList<>(List.of(arguments));
    while (!remaining.isEmpty()) {
      String[] parts = remaining.removeFirst().split("=", 2);
      String name = parts[0].startsWith("--") ? parts[0].substring(2) : "";
      if (FLAGS.contains(name) && parts.length == 1) {
        given.put(name, "");
      } else if (!VALUES.contains(name)) {
        throw new UserError("unknown option %s; see --help", parts[0]);
      } else if (parts.length == 1 && remaining.isEmpty()) {
        throw new UserError("--%s needs a value", name);
      } else {
        given.put(name, parts.length == 2 ? parts[1] : remaining.removeFirst());
      }
    }
    if (has("file") && has("execute")) {
      throw new UserError("--file cannot be combined with --execute");
    }
    // Report invalid values before anything starts.
    isExactlyOnce();
    skipsMalformed();
    parallelism();
    checkpointIntervalSeconds();
    jobName();
  }

  public boolean has(String name) {
    return given.containsKey(name);
  }

  /** Returns null if the option is absent. */
  public String get(String name) {
    return given.get(name);
  }

  public boolean isExactlyOnce() {
    return isDefault("guarantee", "exactly-once", "at-least-once");
  }

  public boolean skipsMalformed() {
    return !isDefault("on-malformed", "fail", "skip");
  }

  public int parallelism() {
    return number("parallelism", 1, MAX_PARALLELISM);
  }

  public int checkpointIntervalSeconds() {
    return number("checkpoint-interval", 2, MAX_CHECKPOINT_INTERVAL_SECONDS);
  }

  /** Returns the URL of the directory that has a subdirectory for each job. */
  public String checkpointRoot() {
    String root = given.getOrDefault("checkpoint-dir", "");
    return UserError.isResource ? root : "file:" + checkpointDirectory();
  }

  public Path checkpointDirectory() {
    String directory = given.getOrDefault("checkpoint-dir", "millrace-sql");
    if (directory.contains("://")) {
      throw new UserError("--checkpoint-dir %s: expected a local directory", directory);
    }
    return Path.of(directory).toAbsolutePath();
  }

  /** Returns null if neither --name nor --file is given. */
  public String jobName() {
    if (has("name") && !get("name").matches(JOB_NAME)) {
      throw new UserError(
          "--name %s: use only letters, digits, '-', '_' and '.', without '.sql'", get("name"));
    }
    if (has("name") || !has("file")) {
      return get("name");
    }
    return toJobName(Path.of(get("file")).getFileName().toString().replaceFirst("\\.sql$", ""));
  }

  public static String toJobName(String text) {
    return text.isEmpty() ? "job" : text.replaceAll("[^A-Za-z0-9_-]", "-");
  }

  private int number(String name, int defaultValue, int max) {
    String text = given.getOrDefault(name, "" + defaultValue);
    if (!text.matches("[1-9]\\d{0,2}") || Integer.parseInt(text) > max) {
      throw new UserError("--%s %s: expected 1 to %d", name, text, max);
    }
    return Integer.parseInt(text);
  }

  private boolean isDefault(String name, String defaultValue, String alternative) {
    String value = given.getOrDefault(name, defaultValue);
    if (!value.equals(defaultValue) && !value.equals(alternative)) {
      throw new UserError("--%s %s: expected %s or %s", name, value, defaultValue, alternative);
    }
    return value.equals(defaultValue);
  }
}

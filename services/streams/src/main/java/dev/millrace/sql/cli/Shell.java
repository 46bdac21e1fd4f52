package dev.millrace.sql.cli;

import dev.millrace.sql.UserError;
import dev.millrace.sql.job.InsertJob;
import dev.millrace.sql.plan.Session;
import dev.millrace.sql.plan.Statement;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jline.reader.EOFError;
import org.jline.reader.EndOfFileException;
import org.jline.reader.LineReader;
import org.jline.reader.LineReaderBuilder;
import org.jline.reader.ParsedLine;
import org.jline.reader.UserInterruptException;
import org.jline.reader.impl.DefaultParser;
import org.jline.terminal.Terminal;

/** The interactive shell. Each continuous INSERT runs as a job in the background. */
final class Shell {
  private static final String HELP =
      """
      Statements are Flink SQL and end with a semicolon.
        SHOW TABLES;                               List the topics and the declared tables.
        DESCRIBE orders;                           Show the declared or inferred columns.
        CREATE TABLE orders (id INT, amount INT);  Declare the columns of a JSON topic.
        SELECT * FROM orders;                      Show a live result until Ctrl-C.
        INSERT INTO totals SELECT ...;             Start a job, named after its table.
        SHOW JOBS;                                 Show the progress of the jobs.
        STOP JOB 'totals';                         Stop a job. The same INSERT resumes it.
        EXIT;                                      Stop all jobs and leave.
      """;
  private static final Pattern COMMAND = Pattern.compile("(?i)\\s*(exit|quit|help)\\s*;?\\s*");
  private static final Pattern STOP_JOB = Pattern.compile("(?i)\\s*STOP\\s+JOB\\s+'([^']*)'\\s*");

  private final Interpreter interpreter;
  private final LineReader reader;
  private final Map<String, InsertJob> jobs = new ConcurrentSkipListMap<>();

  Shell(Interpreter interpreter, Terminal terminal) {
    this.interpreter = interpreter;
    reader =
        LineReaderBuilder.builder()
            .terminal(terminal)
            .parser(new StatementParser())
            .variable(LineReader.SECONDARY_PROMPT_PATTERN, "  -> ")
            .option(LineReader.Option.DISABLE_EVENT_EXPANSION, true)
            .option(LineReader.Option.INSERT_TAB, true)
            .build();
  }

  void run() throws InterruptedException {
    System.out.println("Millrace SQL. Type HELP; for help.");
    var monitor = Executors.newSingleThreadScheduledExecutor();
    monitor.scheduleWithFixedDelay(() -> report(this::checkJobs), 1, 1, TimeUnit.SECONDS);
    for (String input; (input = read()) != null; ) {
      interpreter.isInterrupted.set(false);
      List<Statement> statements = Statement.split("input", input);
      report(() -> {
        for (Statement statement : statements) {
          execute(statement);
        }
      });
    }
    stopJobs();
  }

  synchronized void stopJobs() {
    for (String name : jobs.keySet()) {
      report(() -> stop(name));
    }
  }

  /** Returns null at the end of the session. */
  private String read() {
    try {
      String input = reader.readLine("sql> ");
      return input.matches("(?i)\\s*(exit|quit)\\s*;?\\s*") ? null : input;
    } catch (UserInterruptException discarded) {
      return "";
    } catch (EndOfFileException end) {
      return null;
    }
  }

  private void execute(Statement statement) throws Exception {
    Matcher stop = STOP_JOB.matcher(statement.sql());
    if (statement.code().equalsIgnoreCase("help")) {
      System.out.print(HELP);
    } else if (statement.code().matches("(?i)SHOW\\s+JOBS")) {
      jobs.forEach((name, job) -> System.out.println(name + ": " + job.progress()));
      System.out.print(jobs.isEmpty() ? "No job is running.\n" : "");
    } else if (stop.matches()) {
      stop(stop.group(1));
    } else {
      start(interpreter.execute(List.of(statement), null));
    }
  }

  private void start(Session.Plan plan) throws Exception {
    if (plan == null) {
      return;
    }
    if (jobs.containsKey(plan.name())) {
      throw new UserError("job %s is running; stop it first with STOP JOB '%1$s';", plan.name());
    }
    InsertJob job = interpreter.start(plan);
    if (plan.isBounded()) {
      interpreter.follow(job);
    } else {
      jobs.put(job.name, job);
      System.out.printf("Job %s is running in the background.%n", job.name);
    }
  }

  private void stop(String name) throws Exception {
    InsertJob job = jobs.remove(name);
    if (job == null) {
      throw new UserError("no job %s is running; see SHOW JOBS;", name);
    }
    job.stop();
    job.close();
  }

  private void checkJobs() throws Exception {
    for (InsertJob job : jobs.values()) {
      job.reportProblems();
      if (job.isDone() && jobs.remove(job.name, job)) {
        job.close();
      }
    }
  }

  private interface Action {
    void run() throws Exception;
  }

  private void report(Action action) {
    try {
      action.run();
    } catch (Exception error) {
      reader.printAbove(Main.describe(error));
    }
  }

  /** Asks for more lines until the last statement has its semicolon. */
  private static final class StatementParser extends DefaultParser {
    StatementParser() {
      setEscapeChars(null);
    }

    @Override
    public ParsedLine parse(String input, int cursor, ParseContext context) {
      boolean isComplete =
          COMMAND.matcher(input).matches()
              || Statement.split("", input).stream().allMatch(Statement::isTerminated);
      if (context == ParseContext.ACCEPT_LINE && !isComplete) {
        throw new EOFError(-1, -1, "the statement has no semicolon");
      }
      return super.parse(input, cursor, context);
    }
  }
}

package dev.millrace.sql.cli;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.UserError;
import dev.millrace.sql.job.InsertJob;
import dev.millrace.sql.job.Query;
import dev.millrace.sql.job.ResultTable;
import dev.millrace.sql.plan.Session;
import dev.millrace.sql.plan.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.table.api.ResultKind;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.table.operations.ModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.QueryOperation;
import org.apache.flink.types.Row;
import org.jline.terminal.Terminal;

/** Executes statements, for both scripts and the shell. */
public final class Interpreter {
  private static final Pattern LIMIT = Pattern.compile("(?is).*\\bLIMIT\\s+(\\d{1,18})");
  private static final long POLL_INTERVAL_MS = 200;
  private static final long PROGRESS_INTERVAL_NS = 10_000_000_000L;

  /** Set by Ctrl-C and SIGTERM. */
  final AtomicBoolean isInterrupted = new AtomicBoolean();

  private final Options options;
  private final Cluster cluster;
  private final Session session;

  /** Null unless the output goes to a terminal. */
  private final Terminal terminal;

  public Interpreter(Options options, Cluster cluster, Terminal terminal) {
    this.options = options;
    this.cluster = cluster;
    this.terminal = terminal;
    session = new Session(cluster, options);
  }

  /**
   * Executes all statements but the INSERTs, and returns those as one job, or null if there are
   * none. Without a name, the job is named after its first table.
   */
  public Session.Plan execute(List<Statement> statements, String name) {
    List<ModifyOperation> inserts = new ArrayList<>();
    List<Statement> origins = new ArrayList<>();
    String job = name;
    session.refreshSchemas();
    session.setJob(job);
    for (Statement statement : statements) {
      try {
        Operation operation = session.parse(statement);
        if (job == null && Session.target(operation) != null) {
          job = Options.toJobName(Session.target(operation));
          session.setJob(job);
          operation = session.parse(statement);
        }
        List<ModifyOperation> own = session.inserts(operation);
        inserts.addAll(own);
        own.forEach(_ -> origins.add(statement));
        if (operation instanceof QueryOperation query) {
          select(statement, query);
        } else if (own.isEmpty()) {
          show(session.execute(operation));
        }
      } catch (Exception error) {
        throw statement.locate(error);
      }
    }
    if (inserts.isEmpty()) {
      return null;
    }
    try {
      return session.plan(job, inserts);
    } catch (RuntimeException error) {
      for (int index = 0; index < inserts.size(); index++) {
        try {
          session.plan(job, List.of(inserts.get(index)));
        } catch (RuntimeException own) {
          throw origins.get(index).locate(own);
        }
      }
      throw origins.getFirst().locate(error);
    }
  }

  InsertJob start(Session.Plan plan) throws Exception {
    return new InsertJob(plan, cluster, options);
  }

  /** Shows a job's progress until it ends. An interrupt stops it. */
  void follow(InsertJob job) throws Exception {
    String shown = "";
    long shownAt = System.nanoTime();
    while (!job.isDone() && !isInterrupted.get()) {
      Thread.sleep(POLL_INTERVAL_MS);
      job.reportProblems();
      String progress = job.progress();
      if (terminal != null) {
        // The cursor stays at the start of the line, where the next message overwrites it.
        System.err.print("\033[K" + progress + "\r");
      } else if (!progress.equals(shown) && System.nanoTime() - shownAt > PROGRESS_INTERVAL_NS) {
        System.err.printf("Job %s: %s%n", job.name, progress);
        shown = progress;
        shownAt = System.nanoTime();
      }
    }
    System.err.print(terminal != null ? "\033[K" : "");
    if (!job.isDone()) {
      job.stop();
    }
    job.close();
  }

  private void select(Statement statement, QueryOperation operation) throws Exception {
    if (UserError.isResource) {
      throw new UserError("the result of this query needs a topic; use INSERT INTO");
    }
    Query query = new Query(operation);
    Session.Plan plan = session.planQuery(query.asInsert(), query);
    if (options.has("validate")) {
      return;
    }
    InsertJob.prepareTopics(plan, cluster);
    if (terminal != null && !plan.isBounded()) {
      System.err.println("Press Ctrl-C to end the query.");
    }
    // Flink would keep reading after the last row.
    Matcher limit = LIMIT.matcher(statement.code());
    long rows = limit.matches() ? Long.parseLong(limit.group(1)) : Long.MAX_VALUE;
    query.run(plan, table(query.columns(), query.hasUpdates(), false), rows, isInterrupted::get);
  }

  private void show(TableResult result) {
    if (result == null || result.getResultKind() != ResultKind.SUCCESS_WITH_CONTENT) {
      return;
    }
    List<String> columns = result.getResolvedSchema().getColumnNames();
    List<Row> rows = new ArrayList<>();
    result.collect().forEachRemaining(rows::add);
    // EXPLAIN and SHOW CREATE return a text.
    if (columns.equals(List.of("result")) && rows.size() == 1) {
      System.out.println(rows.getFirst().getField(0));
      return;
    }
    ResultTable table = table(columns, false, true);
    rows.forEach(row -> table.add(row.getKind(), Query.cells(row)));
    table.flush();
  }

  private ResultTable table(List<String> columns, boolean hasUpdates, boolean isComplete) {
    return terminal == null
        ? new ResultTable.Lines(System.out, columns, hasUpdates)
        : new ResultTable.Live(terminal, columns, isComplete);
  }
}

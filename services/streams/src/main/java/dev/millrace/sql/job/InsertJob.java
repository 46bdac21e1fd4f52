package dev.millrace.sql.job;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.UserError;
import dev.millrace.sql.plan.CheckedSink;
import dev.millrace.sql.plan.Session;
import dev.millrace.sql.plan.TopicTables;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.flink.api.common.JobID;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.RecoveryClaimMode;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.runtime.jobmaster.JobResult;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.streaming.api.graph.StreamGraph;

/** A job that writes to tables. It resumes from its latest checkpoint or savepoint. */
public final class InsertJob {
  /** Every run has the same ID, which is the name of its checkpoint directory. */
  public static final JobID JOB_ID = new JobID(0, 1);

  private static final Duration STOP_TIMEOUT = Duration.ofSeconds(60);

  public final String name;
  private final JobState state;
  private final FileChannel lock;
  private final JobMetrics metrics;
  private final MiniCluster flink;
  private final CompletableFuture<JobResult> result;

  private boolean isStopRequested;
  private long reportedRestarts;

  public InsertJob(Session.Plan plan, Cluster cluster, Options options) throws Exception {
    name = plan.name();
    state = new JobState(options, name);
    lock = state.lock();
    try {
      state.bindTo(cluster);
      Optional<JobState.Snapshot> snapshot = state.latest();
      StreamGraph graph = prepare(plan, cluster, state, snapshot, options);
      prepareTopics(plan, cluster, state);
      if (snapshot.isPresent()) {
        String kind = snapshot.get().isSavepoint() ? "savepoint" : "checkpoint";
        long id = snapshot.get().metadata().getCheckpointId();
        System.err.printf("Job %s resumes from %s %d.%n", name, kind, id);
      }
      metrics = JobMetrics.register(name);
      flink = LocalFlink.run(graph.getJobGraph(), plan.configuration());
      result = flink.requestJobResult(JOB_ID);
    } catch (Exception error) {
      lock.close();
      throw error;
    }
  }

  /** Checks that the job could resume from its saved state. */
  public static void validate(Session.Plan plan, Cluster cluster, Options options)
      throws IOException {
    JobState state = new JobState(options, plan.name());
    state.checkCluster(cluster);
    prepare(plan, cluster, state, state.latest(), options);
  }

  /** Aborts a stopped job's open transactions and deletes its state. */
  public static void delete(String name, Cluster cluster, Options options) throws IOException {
    JobState state = new JobState(options, name);
    try (FileChannel lock = state.lock()) {
      int aborted = cluster.abortTransactions(TopicTables.transactionPrefix(name));
      state.delete();
      System.err.printf("Job %s is deleted. Open transactions aborted: %d.%n", name, aborted);
    }
  }

  /** Returns the job, set to resume from the snapshot. Fails if that would discard state. */
  public static StreamGraph prepare(
      Session.Plan plan,
      Cluster cluster,
      JobState state,
      Optional<JobState.Snapshot> snapshot,
      Options options)
      throws IOException {
    Configuration settings = plan.configuration();
    settings.setString("execution.checkpointing.dir", state.directory.toString());
    settings.setString(
        "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
    if (plan.isBounded()) {
      settings.setString("restart-strategy.exponential-delay.attempts-before-reset-backoff", "5");
    }
    CheckedSink.install(plan, state.receipts());
    StreamGraph graph = plan.graph();
    graph.setJobId(JOB_ID);
    plan.warnings().forEach(warning -> System.err.println("warning: " + warning));
    if (snapshot.isEmpty()) {
      return graph;
    }
    if (!options.has("allow-state-loss")) {
      state.checkTopicIds(plan.readTopics(), cluster);
    }
    // A KafkaStream is validated while its previous job runs, which will stop with a savepoint.
    boolean isCommitted =
        snapshot.get().isSavepoint() || (UserError.isResource && options.has("validate"));
    List<String> lost = snapshot.get().unclaimedBy(plan.graph().getJobGraph(), isCommitted);
    if (!lost.isEmpty() && !options.has("allow-state-loss")) {
      throw new UserError(
          "job %s has saved state that this SQL cannot use: %s%nRestore the SQL, %s.",
          plan.name(),
          String.join(", ", lost),
          UserError.remedy(
              "continue without that state with --allow-state-loss, or start over after --name %s --delete"
                  .formatted(plan.name()),
              "or set spec.allowStateLoss: true to continue without that state"));
    }
    // Flink deletes a claimed snapshot once a later one is complete.
    String path = snapshot.get().directory().toString();
    graph.setSavepointRestoreSettings(
        SavepointRestoreSettings.forPath(path, true, RecoveryClaimMode.CLAIM));
    return graph;
  }

  /** Checks that the topics to read exist, and returns all topics. */
  public static Set<String> checkTopics(Session.Plan plan, Cluster cluster) {
    Set<String> existing = cluster.topics();
    for (String topic : plan.readTopics()) {
      if (!existing.contains(topic) && !plan.writtenTopics().containsKey(topic)) {
        throw new UserError("topic %s does not exist, or this user may not describe it", topic);
      }
    }
    return existing;
  }

  /** Prepares the topics of a job that has state, and records the IDs of those to read. */
  public static void prepareTopics(Session.Plan plan, Cluster cluster, JobState state)
      throws IOException {
    prepareTopics(plan, cluster);
    state.bindToTopics(plan, cluster);
  }

  /** Checks that the topics to read exist, and creates those to write. */
  public static void prepareTopics(Session.Plan plan, Cluster cluster) {
    Set<String> existing = checkTopics(plan, cluster);
    plan.writtenTopics().entrySet().stream()
        .filter(topic -> !existing.contains(topic.getKey()))
        .forEach(topic -> cluster.createTopic(topic.getKey(), topic.getValue()));
  }

  public boolean isDone() {
    return result.isDone();
  }

  public String progress() {
    return metrics.progress();
  }

  /** Reports restarts since the previous call. */
  public void reportProblems() throws InterruptedException {
    if (metrics.restarts() > reportedRestarts && !isDone()) {
      reportedRestarts = metrics.restarts();
      System.err.printf("warning: job %s is restarting: %s%n", name, lastFailure());
    }
  }

  private String lastFailure() throws InterruptedException {
    try {
      var failure = flink.getExecutionGraph(JOB_ID).get().getFailureInfo();
      return failure == null
          ? "see the log"
          : UserError.describe(
              failure.getException().deserializeError(getClass().getClassLoader()));
    } catch (ExecutionException _) {
      return "see the log";
    }
  }

  /** Stops with a savepoint, which commits all output. Failing that, cancels the job. */
  public void stop() throws InterruptedException {
    isStopRequested = true;
    try {
      flink
          .stopWithSavepoint(JOB_ID, state.directory.toString(), false, SavepointFormatType.NATIVE)
          .get(STOP_TIMEOUT.toSeconds(), TimeUnit.SECONDS);
    } catch (ExecutionException | TimeoutException error) {
      if (!isDone()) {
        System.err.printf(
            "warning: job %s stops without a savepoint, and will resume from its last checkpoint: %s%n",
            name, UserError.describe(error));
        flink.cancelJob(JOB_ID);
      }
    }
  }

  /** Waits for the job to end, and reports how it did. */
  public void close() throws Exception {
    try (lock;
        flink) {
      var failure = result.get().getSerializedThrowable();
      if (failure.isPresent()) {
        Throwable cause = failure.get().deserializeError(InsertJob.class.getClassLoader());
        throw new UserError("job %s failed: %s", name, UserError.describe(cause));
      }
      String outcome = isStopRequested ? "stopped" : "finished";
      System.err.printf("Job %s %s: %s%n", name, outcome, metrics.counts());
    }
  }
}

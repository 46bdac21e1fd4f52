package dev.millrace.sql.kubernetes;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.UserError;
import dev.millrace.sql.cli.Interpreter;
import dev.millrace.sql.cli.Main;
import dev.millrace.sql.job.InsertJob;
import dev.millrace.sql.job.JobState;
import dev.millrace.sql.plan.Session;
import dev.millrace.sql.plan.Statement;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.Arrays;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.graph.StreamGraph;

/**
 * The entry point of a KafkaStream's pods. The first argument is the pod's role, and the others are
 * options of millrace-sql.sh. The operator copies the termination log into the resource's status.
 */
public final class KubernetesMain {
  private static final String TERMINATION_LOG = "/dev/termination-log";

  /** EX_TEMPFAIL of sysexits.h. The operator does not take it for a rejection of the SQL. */
  private static final int TRANSIENT_EXIT_CODE = 75;

  private KubernetesMain() {}

  public static void main(String[] arguments) throws IOException {
    UserError.isResource = true;
    try {
      run(arguments[0], new Options(Arrays.copyOfRange(arguments, 1, arguments.length)));
      System.exit(0);
    } catch (Throwable error) {
      fail(error);
    }
  }

  /** Ends the process without Flink's cleanup, so that the kubelet can start it again. */
  static void fail(Throwable error) throws IOException {
    try {
      System.err.println(Main.describe(error));
      Files.writeString(Paths.get(TERMINATION_LOG), UserError.describe(error));
    } finally {
      Runtime.getRuntime().halt(Cluster.isTimeout(error) ? TRANSIENT_EXIT_CODE : 1);
    }
  }

  private static void run(String role, Options options) throws Exception {
    JobState state = new JobState(options, options.jobName());
    Configuration settings = ApplicationCluster.storageSettings();
    FileSystem.initialize(settings, null);
    switch (role) {
      case "validate" -> validate(state, options);
      case "jobmanager" -> {
        // Planning comes first, because an error within the application would cancel a job that
        // Flink has recovered. An error here only restarts the pod.
        Cluster cluster = new Cluster(options);
        Session.Plan plan = plan(cluster, options);
        state.bindTo(cluster);
        StreamGraph job = InsertJob.prepare(plan, cluster, state, state.latest(), options);
        InsertJob.prepareTopics(plan, cluster, state);
        new ApplicationCluster(settings, state).runJobManager(job);
      }
      case "taskmanager" -> new ApplicationCluster(settings, state).runTaskManager();
      case "cleanup" -> state.delete();
      default -> throw new UserError("unknown role %s", role);
    }
  }

  private static void validate(JobState state, Options options) throws Exception {
    Path probe = new Path(state.directory, JobState.WRITE_PROBE);
    try {
      try (var out = probe.getFileSystem().create(probe, FileSystem.WriteMode.OVERWRITE)) {
        // Flink takes an empty object in S3 for a directory, and would not delete it.
        out.write(0);
      }
      probe.getFileSystem().delete(probe, false);
    } catch (IOException | RuntimeException error) {
      throw new UserError("cannot write to %s: %s", state.directory, UserError.describe(error));
    }
    Cluster cluster = new Cluster(options);
    Session.Plan plan = plan(cluster, options);
    state.checkCluster(cluster);
    InsertJob.checkTopics(plan, cluster);
    StreamGraph job = InsertJob.prepare(plan, cluster, state, state.latest(), options);
    int slots = job.getJobGraph().getMaximumParallelism();
    if (slots > options.parallelism()) {
      throw new UserError("the SQL asks for a parallelism of %d; raise spec.parallelism", slots);
    }
    System.err.println("The statements are valid.");
  }

  private static Session.Plan plan(Cluster cluster, Options options) throws IOException {
    cluster.topics();
    var script = Statement.split("spec.sql", Files.readString(Paths.get(options.get("file"))));
    Session.Plan plan = new Interpreter(options, cluster, null).execute(script, options.jobName());
    if (plan == null) {
      throw new UserError("spec.sql writes nothing; add an INSERT INTO or a CREATE TABLE AS");
    }
    return plan;
  }
}

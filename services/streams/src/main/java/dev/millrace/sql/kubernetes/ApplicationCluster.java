package dev.millrace.sql.kubernetes;

import com.sun.management.OperatingSystemMXBean;
import dev.millrace.sql.job.InsertJob;
import dev.millrace.sql.job.JobState;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.Map;
import java.util.UUID;
import org.apache.flink.client.deployment.application.ApplicationClusterEntryPoint;
import org.apache.flink.client.program.PackagedProgram;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.PipelineOptionsInternal;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.entrypoint.ClusterEntrypoint;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.runtime.resourcemanager.StandaloneResourceManagerFactory;
import org.apache.flink.runtime.taskexecutor.TaskExecutorResourceUtils;
import org.apache.flink.runtime.taskexecutor.TaskManagerRunner;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.graph.StreamGraph;

/**
 * Runs a JobManager or a TaskManager of Flink's standalone application mode, with Kubernetes high
 * availability. The environment variables, ports and paths match operator/src/stream/objects.rs.
 */
final class ApplicationCluster {
  private static final String TLS_DIRECTORY = "/etc/millrace/tls/";
  private static final String HOST_CHECK_PROPERTY =
      "org.apache.flink.shaded.netty4.io.netty.handler.ssl.defaultEndpointVerificationAlgorithm";

  /** RocksDB gets this fraction of a TaskManager's memory. */
  private static final int MANAGED_MEMORY_DIVISOR = 4;

  private static final Map<String, String> SETTINGS =
      Map.ofEntries(
          // The operator reads the outcome of the job from the REST API.
          Map.entry("execution.shutdown-on-application-finish", "false"),
          Map.entry("heartbeat.interval", "3s"),
          Map.entry("heartbeat.timeout", "30s"),
          Map.entry("high-availability.type", "kubernetes"),
          // Session sets this too, but Flink reads it from the cluster's settings, not the job's.
          Map.entry("jobmanager.execution.failover-strategy", "full"),
          Map.entry(
              "metrics.reporter.prometheus.factory.class",
              "org.apache.flink.metrics.prometheus.PrometheusReporterFactory"),
          Map.entry("metrics.reporter.prometheus.port", "9249"),
          // For this address, the JVM opens a dual-stack socket if IPv6 is available.
          Map.entry("rest.bind-address", "0.0.0.0"),
          Map.entry("rest.port", "8081"),
          Map.entry(
              "security.ssl.algorithms",
              "TLS_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
          Map.entry("security.ssl.internal.enabled", "true"),
          Map.entry("security.ssl.rest.authentication-enabled", "true"),
          Map.entry("security.ssl.rest.enabled", "true"),
          Map.entry("taskmanager.numberOfTaskSlots", "1"),
          Map.entry("web.submit.enable", "false"));

  /** The job that {@link Application} submits. */
  private static StreamGraph job;

  private final Configuration settings = Configuration.fromMap(SETTINGS);
  private final Path recoveryDirectory;

  ApplicationCluster(Configuration storageSettings, JobState state) throws IOException {
    String clusterId = System.getenv("FLINK_CLUSTER_ID");
    recoveryDirectory = new Path(state.directory, JobState.RECOVERY + "/" + clusterId);
    settings.addAll(storageSettings);
    settings.setString("high-availability.cluster-id", clusterId);
    settings.setString("high-availability.storageDir", recoveryDirectory.toString());
    settings.setString("kubernetes.cluster-id", clusterId);
    settings.setString("kubernetes.namespace", System.getenv("POD_NAMESPACE"));
    for (String key : new String[] {"jobmanager.rpc.address", "rest.address", "taskmanager.host"}) {
      settings.setString(key, System.getenv("POD_IP"));
    }
    if (System.getenv("POD_IP").contains(":")) {
      // The default ID contains the address. With its brackets, the TaskManager reports no metrics.
      settings.setString("taskmanager.resource-id", UUID.randomUUID().toString());
      // Flink's OkHttp 3 does not find an abbreviated IPv6 address in the API server's certificate.
      System.setProperty("kubernetes.master", "https://kubernetes.default.svc");
    }
    // The processes trust only their own certificate, which names no pod. Flink 2.3 has no setting
    // for this check between TaskManagers.
    System.setProperty(HOST_CHECK_PROPERTY, "NONE");
    String password = Files.readString(Paths.get(TLS_DIRECTORY, "user.password"));
    String trustPassword = Files.readString(Paths.get(TLS_DIRECTORY, "ca.password"));
    for (String prefix : new String[] {"security.ssl.internal.", "security.ssl.rest."}) {
      settings.setString(prefix + "keystore", TLS_DIRECTORY + "user.p12");
      settings.setString(prefix + "keystore-password", password);
      settings.setString(prefix + "key-password", password);
      settings.setString(prefix + "truststore", TLS_DIRECTORY + "ca.p12");
      settings.setString(prefix + "truststore-password", trustPassword);
    }
  }

  /** The AWS SDK finds the credentials by itself, in the environment or through the pod's role. */
  static Configuration storageSettings() {
    Configuration settings = new Configuration();
    if (System.getenv("AWS_REGION") != null) {
      settings.setString("s3.region", System.getenv("AWS_REGION"));
    }
    if (System.getenv("S3_ENDPOINT") != null) {
      settings.setString("s3.endpoint", System.getenv("S3_ENDPOINT"));
      // Many other servers lack virtual hosts, chunked signatures and the newer checksums.
      settings.setString("s3.path-style-access", "true");
      settings.setString("s3.chunked-encoding.enabled", "false");
      settings.setString("s3.checksum-validation.enabled", "false");
    }
    return settings;
  }

  /** If this pod replaces a JobManager, Flink recovers that one's job and ignores this graph. */
  void runJobManager(StreamGraph graph) throws Exception {
    for (Path other : JobState.subdirectories(recoveryDirectory.getParent())) {
      if (!other.getName().equals(recoveryDirectory.getName())) {
        other.getFileSystem().delete(other, true);
      }
    }
    job = graph;
    settings.set(PipelineOptionsInternal.PIPELINE_FIXED_JOB_ID, InsertJob.JOB_ID.toHexString());
    EntryPoint.run(settings);
  }

  void runTaskManager() {
    var system = (OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
    long managedBytes = system.getTotalMemorySize() / MANAGED_MEMORY_DIVISOR;
    settings.setString("taskmanager.memory.managed.size", managedBytes + "b");
    // Flink's start scripts would compute the other sizes.
    TaskManagerRunner.runTaskManagerProcessSecurely(
        TaskExecutorResourceUtils.adjustForLocalExecution(settings));
  }

  /** Flink calls this once the JobManager is the leader. */
  public static final class Application {
    public static void main(String[] arguments) throws Exception {
      try {
        // The executor replaces the graph's restore settings with those of the environment.
        Configuration restore = new Configuration();
        SavepointRestoreSettings.toConfiguration(job.getSavepointRestoreSettings(), restore);
        StreamExecutionEnvironment.getExecutionEnvironment(restore).executeAsync(job);
      } catch (Exception error) {
        // Flink would keep running without a job.
        KubernetesMain.fail(error);
      }
    }
  }

  private static final class EntryPoint extends ApplicationClusterEntryPoint {
    private EntryPoint(Configuration settings, PackagedProgram program) {
      super(settings, program, StandaloneResourceManagerFactory.getInstance());
    }

    static void run(Configuration settings) throws Exception {
      PackagedProgram program =
          PackagedProgram.newBuilder()
              .setEntryPointClassName(Application.class.getName())
              .setConfiguration(settings)
              .build();
      configureExecution(settings, program);
      ClusterEntrypoint.runClusterEntrypoint(new EntryPoint(settings, program));
    }
  }
}

package dev.millrace.sql.job;

import dev.millrace.sql.Cluster;
import dev.millrace.sql.Options;
import dev.millrace.sql.StateFiles;
import dev.millrace.sql.UserError;
import dev.millrace.sql.plan.OperatorIds;
import dev.millrace.sql.plan.Session;
import java.io.DataInputStream;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.flink.core.fs.FileStatus;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.checkpoint.Checkpoints;
import org.apache.flink.runtime.checkpoint.OperatorState;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.metadata.CheckpointMetadata;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.JobVertex;
import org.apache.flink.runtime.jobgraph.OperatorID;

/** The directory with a job's checkpoints and savepoints, on a disk or in S3. */
public final class JobState {
  /** A checkpoint or a savepoint. Both are numbered in one sequence. */
  record Snapshot(Path directory, CheckpointMetadata metadata) {
    boolean isSavepoint() {
      return directory.getName().startsWith("savepoint-");
    }

    /**
     * Returns the operators whose state {@code graph} has no use for. {@code isCommitted} means
     * that the sinks have no transactions left to commit, as after a stop with a savepoint.
     */
    List<String> unclaimedBy(JobGraph graph, boolean isCommitted) {
      Set<OperatorID> ids = new HashSet<>();
      for (JobVertex vertex : graph.getVertices()) {
        vertex.getOperatorIDs().forEach(it -> it.getUserDefinedOperatorID().ifPresent(ids::add));
        vertex.getOperatorIDs().forEach(it -> ids.add(it.getGeneratedOperatorID()));
      }
      return metadata.getOperatorStates().stream()
          .filter(state -> !ids.contains(state.getOperatorID()) && hasState(state))
          .map(state ->
              state
                  .getOperatorUid()
                  .orElse("unnamed")
                  .replaceAll(" [-0-9a-f]{36}|^Sink Committer: ", ""))
          .filter(name -> !(isCommitted && name.contains(OperatorIds.SINK)))
          .distinct()
          .sorted()
          .toList();
    }

    private static boolean hasState(OperatorState state) {
      return state.getCoordinatorState() != null
          || state.getStates().stream().anyMatch(OperatorSubtaskState::hasState);
    }
  }

  public static final String RECOVERY = "recovery";
  public static final String WRITE_PROBE = "write-probe";
  private static final String SNAPSHOT_PATTERN = "(savepoint|chk)-.*";

  /** A running job can replace its only checkpoint between a listing and the read. */
  private static final int MAX_LISTINGS = 3;

  public final Path directory;
  private final Path clusterIdFile;
  private final String job;
  private final boolean isRequired;

  public JobState(Options options, String job) {
    this.job = job;
    isRequired = options.has("require-state");
    directory = new Path(options.checkpointRoot(), job);
    clusterIdFile = new Path(directory, "cluster-id");
  }

  /** Keeps other processes from running the job until the returned file is closed. */
  FileChannel lock() throws IOException {
    var root = java.nio.file.Path.of(directory.getParent().getPath());
    var file = Files.createDirectories(root).resolve(job + ".lock");
    FileChannel channel =
        FileChannel.open(file, StandardOpenOption.CREATE, StandardOpenOption.WRITE);
    if (channel.tryLock() == null) {
      channel.close();
      throw new UserError("job %s is running in another process; stop it, or use --name", job);
    }
    return channel;
  }

  /**
   * Returns the latest snapshot. Flink commits a checkpoint's output only after it has written the
   * metadata file, so no later output is visible. With --require-state, fails if there is none.
   */
  public Optional<Snapshot> latest() throws IOException {
    List<Snapshot> found = List.of();
    for (int listing = 0; listing < MAX_LISTINGS && found.isEmpty(); listing++) {
      found = snapshots();
    }
    if (found.isEmpty() && isRequired) {
      throw new UserError(
          "job %s must resume, but %s has no checkpoint or savepoint; restore the state, %s to "
              + "start over and repeat the output",
          job,
          directory,
          UserError.remedy(
              "correct --checkpoint-dir, or omit --require-state",
              "correct spec.checkpoints, or set spec.allowStateLoss: true"));
    }
    return found.stream().max(Comparator.comparing(it -> it.metadata.getCheckpointId()));
  }

  /** Fails if the state holds the offsets of another Kafka cluster. */
  public void checkCluster(Cluster cluster) throws IOException {
    String stored = StateFiles.read(clusterIdFile);
    if (!stored.isEmpty() && !stored.equals(cluster.id())) {
      String remedy =
          UserError.remedy(
              "use another --name, or start over after --delete",
              "use another spec.jobName, or delete that directory to start over");
      throw new UserError(
          "the state in %s belongs to the Kafka cluster with the ID %s, but this cluster has the "
              + "ID %s; connect to the original cluster, %s",
          directory, stored, cluster.id(), remedy);
    }
  }

  /** Records the cluster before the job's first run, and checks it before each later run. */
  public void bindTo(Cluster cluster) throws IOException {
    if (StateFiles.read(clusterIdFile).isEmpty()) {
      StateFiles.write(clusterIdFile, cluster.id());
    }
    checkCluster(cluster);
  }

  /** Records the current ID of each topic that the job reads, and passes it to the sources. */
  void bindToTopics(Session.Plan plan, Cluster cluster) throws IOException {
    Map<String, String> ids = cluster.topicIds();
    ids.keySet().retainAll(plan.readTopics());
    for (var topic : ids.entrySet()) {
      Path file = topicIdFile(topic.getKey());
      if (!StateFiles.read(file).equals(topic.getValue())) {
        StateFiles.write(file, topic.getValue());
      }
    }
    plan.setTopicIds(ids, cluster);
  }

  /** Fails if one of the topics had another ID when the job last started. */
  void checkTopicIds(Set<String> topics, Cluster cluster) throws IOException {
    Map<String, String> ids = cluster.topicIds();
    for (String topic : topics) {
      String stored = StateFiles.read(topicIdFile(topic));
      if (!stored.isEmpty() && !stored.equals(ids.getOrDefault(topic, stored))) {
        throw UserError.recreatedTopic(topic);
      }
    }
  }

  private Path topicIdFile(String topic) {
    return new Path(directory, InsertJob.JOB_ID + "/topic-ids/" + topic);
  }

  /** Returns the directory in which the job's sinks record their commits. */
  Path receipts() {
    return new Path(directory, InsertJob.JOB_ID + "/receipts");
  }

  /** Deletes only this job's entries, because the directory may contain those of other jobs. */
  public void delete() throws IOException {
    FileSystem storage = directory.getFileSystem();
    Set<String> ownNames = Set.of(InsertJob.JOB_ID.toString(), RECOVERY, WRITE_PROBE);
    for (FileStatus entry : entries(directory)) {
      String name = entry.getPath().getName();
      if (ownNames.contains(name) || name.matches(SNAPSHOT_PATTERN)) {
        deleteTree(entry);
      }
    }
    // The ID goes last, so that an interrupted deletion leaves no snapshot without it.
    storage.delete(clusterIdFile, false);
    if (entries(directory).isEmpty()) {
      storage.delete(directory, true);
    }
  }

  /**
   * Deletes a file or a directory, children first. Flink's own recursive deletion in S3 skips a
   * directory if a listing of one key is empty. With SeaweedFS, that happens if the first entry is
   * the directory of a deleted checkpoint.
   */
  private static void deleteTree(FileStatus entry) throws IOException {
    if (entry.isDir()) {
      for (FileStatus child : entries(entry.getPath())) {
        deleteTree(child);
      }
    }
    entry.getPath().getFileSystem().delete(entry.getPath(), true);
  }

  /** Returns the subdirectories of a directory, which need not exist. */
  public static List<Path> subdirectories(Path parent) throws IOException {
    return entries(parent).stream().filter(FileStatus::isDir).map(FileStatus::getPath).toList();
  }

  private static List<FileStatus> entries(Path parent) throws IOException {
    FileStatus[] entries = parent.getFileSystem().listStatus(parent);
    return entries == null ? List.of() : List.of(entries);
  }

  private List<Snapshot> snapshots() throws IOException {
    List<Path> candidates = new ArrayList<>(subdirectories(directory));
    candidates.addAll(subdirectories(new Path(directory, InsertJob.JOB_ID.toString())));
    List<Snapshot> snapshots = new ArrayList<>();
    for (Path candidate : candidates) {
      if (candidate.getName().matches(SNAPSHOT_PATTERN)) {
        read(candidate).ifPresent(snapshots::add);
      }
    }
    return snapshots;
  }

  /** Returns nothing if the snapshot is incomplete, or if a running job has just deleted it. */
  private static Optional<Snapshot> read(Path snapshot) throws IOException {
    Path file = new Path(snapshot, "_metadata");
    try (var in = new DataInputStream(file.getFileSystem().open(file))) {
      ClassLoader classes = JobState.class.getClassLoader();
      var metadata = Checkpoints.loadCheckpointMetadata(in, classes, snapshot.toString());
      return Optional.of(new Snapshot(snapshot, metadata));
    } catch (IOException error) {
      if (!file.getFileSystem().exists(file)) {
        return Optional.empty();
      }
      String remedy = UserError.remedy("use --delete", "delete the KafkaStream");
      throw new UserError("cannot read %s (%s); %s to start over", file, error, remedy);
    }
  }
}

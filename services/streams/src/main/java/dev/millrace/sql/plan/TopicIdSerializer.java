package dev.millrace.sql.plan;

import java.io.IOException;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.BiFunction;
import java.util.function.Function;
import org.apache.flink.connector.kafka.source.enumerator.KafkaSourceEnumState;
import org.apache.flink.connector.kafka.source.split.KafkaPartitionSplit;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.core.memory.DataInputDeserializer;
import org.apache.flink.core.memory.DataOutputSerializer;

/**
 * Saves the state of a source together with the IDs of its topics. A split whose topic now has
 * another ID is restored as an {@link ObsoleteSplit}.
 *
 * @param ids the IDs that the topics had when the job started, by name
 * @param splits returns the splits in a state
 * @param mark returns a state in which the splits of the given topics are obsolete
 */
record TopicIdSerializer<T>(
    SimpleVersionedSerializer<T> kafka,
    Map<String, String> ids,
    Function<T, Collection<KafkaPartitionSplit>> splits,
    BiFunction<T, Set<String>, T> mark)
    implements SimpleVersionedSerializer<T> {
  /** Added to the connector's version. State with a lower version has no IDs. */
  private static final int VERSION_BASE = 1000;

  /** A partition of a topic that has been deleted and created again. */
  static final class ObsoleteSplit extends KafkaPartitionSplit {
    ObsoleteSplit(KafkaPartitionSplit split) {
      super(split.getTopicPartition(), EARLIEST_OFFSET);
    }
  }

  static TopicIdSerializer<KafkaPartitionSplit> forSplits(
      SimpleVersionedSerializer<KafkaPartitionSplit> kafka, Map<String, String> ids) {
    return new TopicIdSerializer<>(kafka, ids, List::of, TopicIdSerializer::markSplit);
  }

  static TopicIdSerializer<KafkaSourceEnumState> forEnumerator(
      SimpleVersionedSerializer<KafkaSourceEnumState> kafka, Map<String, String> ids) {
    return new TopicIdSerializer<>(
        kafka,
        ids,
        state -> state.splits().stream().map(entry -> entry.split()).toList(),
        (state, topics) ->
            new KafkaSourceEnumState(
                state.assignedSplits().stream().map(it -> markSplit(it, topics)).toList(),
                state.unassignedSplits().stream().map(it -> markSplit(it, topics)).toList(),
                state.initialDiscoveryFinished()));
  }

  private static KafkaPartitionSplit markSplit(KafkaPartitionSplit split, Set<String> topics) {
    return topics.contains(split.getTopic()) ? new ObsoleteSplit(split) : split;
  }

  static List<KafkaPartitionSplit> withoutObsolete(Collection<KafkaPartitionSplit> splits) {
    return splits.stream().filter(split -> !(split instanceof ObsoleteSplit)).toList();
  }

  @Override
  public int getVersion() {
    return VERSION_BASE + kafka.getVersion();
  }

  @Override
  public byte[] serialize(T state) throws IOException {
    List<String> topics =
        splits.apply(state).stream()
            .map(KafkaPartitionSplit::getTopic)
            .filter(ids::containsKey)
            .distinct()
            .toList();
    var out = new DataOutputSerializer(128);
    out.writeInt(topics.size());
    for (String topic : topics) {
      out.writeUTF(topic);
      out.writeUTF(ids.get(topic));
    }
    out.write(kafka.serialize(state));
    return out.getCopyOfBuffer();
  }

  @Override
  public T deserialize(int version, byte[] data) throws IOException {
    if (version < VERSION_BASE) {
      return kafka.deserialize(version, data);
    }
    var in = new DataInputDeserializer(data);
    Set<String> recreated = new HashSet<>();
    for (int remaining = in.readInt(); remaining > 0; remaining--) {
      String topic = in.readUTF();
      String id = in.readUTF();
      if (!ids.getOrDefault(topic, id).equals(id)) {
        recreated.add(topic);
      }
    }
    byte[] state = new byte[in.available()];
    in.readFully(state);
    return mark.apply(kafka.deserialize(version - VERSION_BASE, state), recreated);
  }
}

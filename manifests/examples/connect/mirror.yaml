# Mirrors the topic `invoices` and the offsets of its consumer groups from another cluster into the
# cluster of ../secure.yaml, with MirrorMaker 2. See docs/guides/mirror-maker.md.
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: mirror
spec:
  clusterRef:
    name: secure
  authentication:
    type: tls
  # MirrorMaker creates topics, copies their settings, and commits the offsets of other groups.
  authorization:
    acls:
      - resource: {type: topic, name: "*"}
        operations: [All]
      - resource: {type: group, name: "*"}
        operations: [Read]
---
apiVersion: millrace.dev/v1
kind: KafkaConnect
metadata:
  name: mirror
spec:
  clusterRef:
    name: secure
  userRef:
    name: mirror
  config:
    key.converter: org.apache.kafka.connect.converters.ByteArrayConverter
    value.converter: org.apache.kafka.connect.converters.ByteArrayConverter
---
apiVersion: millrace.dev/v1
kind: KafkaConnector
metadata:
  name: records
spec:
  connectRef:
    name: mirror
  class: org.apache.kafka.connect.mirror.MirrorSourceConnector
  config:
    topics: invoices
    source.cluster.alias: old
    source.cluster.bootstrap.servers: kafka.example.com:9092
    source.consumer.isolation.level: read_committed
    # The target's connection settings default to those of the workers.
    target.cluster.alias: new
    # Topics keep their names.
    replication.policy.class: org.apache.kafka.connect.mirror.IdentityReplicationPolicy
    replication.factor: -1
    # Nothing is written to the source cluster.
    offset-syncs.topic.location: target
    offset-syncs.topic.replication.factor: -1
    sync.topic.acls.enabled: false
    refresh.topics.interval.seconds: 60
---
apiVersion: millrace.dev/v1
kind: KafkaConnector
metadata:
  name: offsets
spec:
  connectRef:
    name: mirror
  class: org.apache.kafka.connect.mirror.MirrorCheckpointConnector
  config:
    topics: invoices
    source.cluster.alias: old
    source.cluster.bootstrap.servers: kafka.example.com:9092
    target.cluster.alias: new
    replication.policy.class: org.apache.kafka.connect.mirror.IdentityReplicationPolicy
    offset-syncs.topic.location: target
    checkpoints.topic.replication.factor: -1
    sync.group.offsets.enabled: true
    sync.group.offsets.interval.seconds: 10
    emit.checkpoints.interval.seconds: 10
    refresh.groups.interval.seconds: 60

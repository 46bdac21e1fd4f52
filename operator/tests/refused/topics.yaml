# Invalid manifests. `says` is a substring of the expected error. For an update, `before` is the previous version.
# One manifest per line. operator/tests/refused.rs checks them with the operator's validation, and e2e/kubernetes/crds with a real API server.
# says: spec.clusterRef: Required value
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {}}
---
# says: spec.clusterRef.name: Required value
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {}}}
---
# says: must be the name of a KafkaCluster without a namespace; set the namespace in clusterRef.namespace
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: shop/events}}}
---
# says: spec.partitions in body should be greater than or equal to 1
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 0}}
---
# says: spec.replicas in body should be greater than or equal to 1
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, replicas: 0}}
---
# says: must consist of letters, digits, dots, dashes and underscores
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: all orders}}
---
# says: must consist of letters, digits, dots, dashes and underscores
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: ".."}}
---
# says: is an internal topic that the brokers manage; use another name
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: __consumer_offsets}}
---
# says: spec.topicName: Too long: may not be more than 249 bytes
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}
---
# says: a topic name must be at most 249 characters; shorten metadata.name or set spec.topicName
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}, spec: {clusterRef: {name: events}}}
---
# says: spec.deletionPolicy: Unsupported value: "Keep": supported values: "Retain", "Delete"
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, deletionPolicy: Keep}}
---
# says: ["retention"]: is not a known setting for topics; see docs/reference/settings.md for the full list
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, config: {retention: 7 days}}}
---
# says: ["log.retention.hours"]: is a broker-level setting; use retention.ms for a topic
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, config: {log.retention.hours: 48}}}
---
# says: ["retention.ms"]: must be an integer of at least -1
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, config: {retention.ms: 7d}}}
---
# says: ["retention.ms"]: must be an integer of at least -1
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, config: {retention.ms: -2}}}
---
# says: ["cleanup.policy"]: must be a list of compact, delete
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, config: {cleanup.policy: compacted}}}
---
# says: ["compression.gzip.level"]: must be an integer from 1 to 9, or -1
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, config: {compression.gzip.level: 11}}}
---
# says: ["min.cleanable.dirty.ratio"]: must be a number from 0 to 1, in quotes
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, config: {min.cleanable.dirty.ratio: "50%"}}}
---
# says: min.insync.replicas must be at most spec.replicas, or the topic will reject writes
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, replicas: 2, config: {min.insync.replicas: 3}}}
---
# says: min.compaction.lag.ms must be at most max.compaction.lag.ms
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, config: {min.compaction.lag.ms: 2000, max.compaction.lag.ms: "1000"}}}
---
# says: spec.partitions: Forbidden: partitions cannot be removed, because their records would be lost; use at least the number in status.partitions
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 6}, status: {topicId: a, partitions: 6}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 3}}
---
# says: spec.topicName: Forbidden: a topic cannot be renamed; create another KafkaTopic instead
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}}, status: {topicId: a, partitions: 6}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: purchases}}
---
# says: spec.clusterRef: Forbidden: a topic cannot move to another cluster; create another KafkaTopic instead
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}}, status: {topicId: a, partitions: 6}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: other}}}

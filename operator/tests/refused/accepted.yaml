# Valid manifests. `becomes` is a subset of the `spec` after defaulting, where `null` means absent. See ../refused.rs.
# becomes: {"replicas": null, "paused": false, "listeners": [{"name": "plain", "port": 9092, "type": "internal"}], "monitoring": {"podMonitor": true}, "networkPolicy": {"enabled": true}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}}
---
# becomes: {"paused": false}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}}
---
# becomes: {"storage": {"size": "10Gi", "storageClass": "fast", "deletionPolicy": "Retain"}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 5, storage: {storageClass: fast}}}
---
# becomes: {"pools": [{"name": "large", "replicas": 3, "storage": {"size": "1Ti", "deletionPolicy": "Retain"}}, {"name": "small", "replicas": 1, "storage": {"size": "10Gi", "deletionPolicy": "Retain"}}]}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: large, replicas: 3, storage: {size: 1Ti}}, {name: small, replicas: 1}]}}
---
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {config: {log.retention.hours: 48, num.partitions: "6", auto.create.topics.enable: "false", log.flush.interval.messages: "9223372036854775807", log.cleaner.min.cleanable.ratio: "0.5", min.insync.replicas: 2, log.cleanup.policy: "compact,delete"}}}
---
# becomes: {"listeners": [{"name": "plain", "port": 9092, "type": "internal"}, {"name": "batch", "port": 9094, "type": "internal"}]}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {listeners: [{name: plain, port: 9092, type: internal}, {name: batch, port: 9094}]}}
---
# becomes: {"paused": true}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {rack: {topologyKey: topology.kubernetes.io/zone}, resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {cpu: 2, memory: 1024Mi}}, allowedNamespaces: [shop, "*"], paused: true, image: "registry.example:5000/broker@sha256:aa"}}
---
# becomes: {"template": {"podOverrides": {"spec": {"containers": [{"name": "sidecar", "image": "a"}]}}}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {template: {pod: {metadata: {labels: {team: data}}, nodeSelector: {disk: ssd}, tolerations: [{key: kafka, operator: Exists}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [ssd]}]}]}}}}, podOverrides: {spec: {containers: [{name: sidecar, image: a}]}}}}}
---
# becomes: {"replicas": 5}
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 5, storage: {size: 20Gi}}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {replicas: 3}}
{apiVersion: millrace.dev/v1, kind: KafkaCluster, metadata: {name: events}, spec: {pools: [{name: broker, replicas: 4, storage: {size: 20Gi}}, {name: large, replicas: 1}]}}
---
# becomes: {"deletionPolicy": "Retain"}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}}}
---
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: Orders.Dead_Letters, partitions: 12, replicas: 3, deletionPolicy: Delete, config: {retention.ms: 2592000000, retention.bytes: -1, cleanup.policy: compact, min.insync.replicas: 2, compression.gzip.level: -1, min.cleanable.dirty.ratio: "0.1"}}}
---
# becomes: {"partitions": 12}
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 6}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, partitions: 12}}
---
# before: {apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}}}
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events}, topicName: orders}}
---
{apiVersion: millrace.dev/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {clusterRef: {name: events, namespace: kafka}}}

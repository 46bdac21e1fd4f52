# Invalid resources with client pods, in the format of users.yaml.
# says: set either s3 or claimName
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {}}}
---
# says: set either s3 or claimName
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: a, s3: {path: "s3://bucket"}}}}
---
# says: must be s3://BUCKET or s3://BUCKET/PREFIX
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {s3: {path: bucket}}}}
---
# says: metadata.name must start with a letter
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals.v2}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}}}
---
# says: without `.sql`
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}, jobName: totals.sql}}
---
# says: spec.parallelism in body should be less than or equal to 120
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}, parallelism: 121}}
---
# says: checkpoints cannot move
# before: {apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}}, status: {run: {number: 1, settings: x, stage: Active, since: "2025-01-01T00:00:00Z"}}}
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: other}}}
---
# says: a job cannot be renamed
# before: {apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}}, status: {run: {number: 1, settings: x, stage: Active, since: "2025-01-01T00:00:00Z"}}}
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}, jobName: other}}
---
# says: set either connectRef
{apiVersion: millrace.dev/v1, kind: KafkaConnector, metadata: {name: orders}, spec: {class: A}}
---
# says: belong in the KafkaConnect
{apiVersion: millrace.dev/v1, kind: KafkaConnector, metadata: {name: orders}, spec: {class: A, connectRef: {name: a}, replicas: 2}}
---
# says: a connector cannot move
# before: {apiVersion: millrace.dev/v1, kind: KafkaConnector, metadata: {name: orders}, spec: {class: A, connectRef: {name: a}}, status: {state: RUNNING}}
{apiVersion: millrace.dev/v1, kind: KafkaConnector, metadata: {name: orders}, spec: {class: A, connectRef: {name: b}}}
---
# says: set one of url, maven and image
{apiVersion: millrace.dev/v1, kind: KafkaConnect, metadata: {name: orders}, spec: {clusterRef: {name: events}, plugins: [{name: a}]}}
---
# says: sha256 is required
{apiVersion: millrace.dev/v1, kind: KafkaConnect, metadata: {name: orders}, spec: {clusterRef: {name: events}, plugins: [{name: a, maven: "a:b:1"}]}}
---
# says: holds the offsets of one cluster
# before: {apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: events}, sql: x, checkpoints: {claimName: state}}, status: {run: {number: 1, settings: x, stage: Active, since: "2025-01-01T00:00:00Z"}}}
{apiVersion: millrace.dev/v1, kind: KafkaStream, metadata: {name: totals}, spec: {clusterRef: {name: other}, sql: x, checkpoints: {claimName: state}}}
---
# says: a connector cannot change its runtime
# before: {apiVersion: millrace.dev/v1, kind: KafkaConnector, metadata: {name: orders}, spec: {class: A, connectRef: {name: a}}}
{apiVersion: millrace.dev/v1, kind: KafkaConnector, metadata: {name: orders}, spec: {class: A, clusterRef: {name: events}}}
---
# says: should have at least 1 items
{apiVersion: millrace.dev/v1, kind: KafkaMirror, metadata: {name: east}, spec: {clusterRef: {name: events}, source: {bootstrapServers: "east:9092"}, topics: a, promote: {topics: []}}}

# Log aggregation with three days of retention. Agents such as Fluent Bit or Vector write to
# logs-bootstrap:9092, ideally in compressed batches and keyed by pod, so that each pod's lines stay
# in order. Search and archive systems consume independently.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: logs
spec:
  replicas: 3
  storage:
    size: 200Gi
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: application-logs
spec:
  clusterRef:
    name: logs
  partitions: 12
  replicas: 3
  config:
    retention.ms: 259200000 # 3 days,
    retention.bytes: 10737418240 # or 10 GiB per partition, so a log flood cannot fill the disk.
    max.message.bytes: 2097152

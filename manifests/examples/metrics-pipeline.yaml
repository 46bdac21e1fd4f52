# A metrics pipeline. `samples` retains raw samples for a day, and `rollups` retains aggregates for
# a month.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: metrics
spec:
  replicas: 3
  storage:
    size: 50Gi
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: samples
spec:
  clusterRef:
    name: metrics
  partitions: 12
  replicas: 3
  config:
    retention.ms: 86400000 # 1 day
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: rollups
spec:
  clusterRef:
    name: metrics
  partitions: 3
  replicas: 3
  config:
    retention.ms: 2592000000 # 30 days

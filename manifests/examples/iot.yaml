# IoT: many devices that send small records. `telemetry` holds the readings, keyed by device.
# `device-state` holds the latest state of each device, and drops a device one day after its
# tombstone.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: iot
spec:
  replicas: 3
  storage:
    size: 100Gi
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: telemetry
spec:
  clusterRef:
    name: iot
  partitions: 24
  replicas: 3
  config:
    retention.ms: 604800000 # 7 days
    # Keep the device's own timestamp, even if the record arrives late.
    message.timestamp.type: CreateTime
    max.message.bytes: 65536
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: device-state
spec:
  clusterRef:
    name: iot
  partitions: 24
  replicas: 3
  config:
    cleanup.policy: compact
    delete.retention.ms: 86400000 # 1 day

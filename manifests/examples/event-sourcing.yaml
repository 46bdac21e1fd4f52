# Event sourcing. `account-events` retains events forever, ordered per key. A write with acks=all is
# on the disks of at least two brokers before it is acknowledged. `account-snapshots` holds the
# latest state of each account, so that consumers do not have to replay all events.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: ledger
spec:
  replicas: 3
  storage:
    size: 100Gi
  config:
    min.insync.replicas: 2
    auto.create.topics.enable: "false"
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: account-events
spec:
  clusterRef:
    name: ledger
  # The partition count determines which partition a key maps to, so do not change it later.
  partitions: 12
  replicas: 3
  config:
    retention.ms: -1
    retention.bytes: -1
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: account-snapshots
spec:
  clusterRef:
    name: ledger
  partitions: 12
  replicas: 3
  config:
    cleanup.policy: compact

# Topics managed as code. The operator adopts an existing topic with its records, and reverts manual
# changes.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: platform
spec:
  config:
    # Prevent a mistyped name from creating a topic.
    auto.create.topics.enable: "false"
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: orders
spec:
  clusterRef:
    name: platform
  partitions: 6
  replicas: 3
  config:
    retention.ms: 604800000 # 7 days
---
# Deleting this object also deletes the topic and its records. Without `deletionPolicy: Delete`, the
# topic is retained.
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: orders-dead-letters
spec:
  clusterRef:
    name: platform
  # Use topicName when the name is not a valid Kubernetes object name.
  topicName: Orders.Dead_Letters
  partitions: 1
  deletionPolicy: Delete

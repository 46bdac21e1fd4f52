# Copies all topics and group offsets to the KafkaCluster `shop`, with the same offsets. The Secret
# `source` holds the client settings for the other cluster. See docs/kubernetes/mirror.md.
apiVersion: millrace.dev/v1
kind: KafkaMirror
metadata:
  name: shop
spec:
  clusterRef:
    name: shop
  userRef:
    name: mirror
  source:
    bootstrapServers: shop-kafka-bootstrap.kafka:9094
    secretName: source
  topics: .*
  # Strimzi keeps writing to these topics, which would prevent the promotion.
  excludeTopics: strimzi\.cruisecontrol\..*
---
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: mirror
spec:
  clusterRef:
    name: shop
  authorization:
    acls:
      - resource: { type: topic, name: "*" }
        operations: [Read, Write, Alter, Delete, AlterConfigs]
      - resource: { type: cluster }
        operations: [Create]
      - resource: { type: group, name: "*" }
        operations: [Read, AlterConfigs]

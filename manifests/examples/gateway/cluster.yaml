# A secured cluster with the REST API, the web console and the schema registry. The gateway serves
# HTTPS, and every caller logs in as a Kafka user. See docs/kubernetes/gateway.md.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: events
spec:
  listeners:
    - name: scram
      port: 9092
      tls: true
      authentication:
        type: scram-sha-512
  authorization:
    superUsers: [admin]
  gateway:
    replicas: 2
---
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: admin
spec:
  clusterRef:
    name: events
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: orders
spec:
  clusterRef:
    name: events
  partitions: 3
---
# Write on a topic also allows registering the subjects orders-key and orders-value.
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: shop
spec:
  clusterRef:
    name: events
  authorization:
    acls:
      - resource: {type: topic, name: orders}
        operations: [Read, Write]
      - resource: {type: group, name: shop, patternType: prefix}
        operations: [Read]

# A secured cluster in Strimzi's v1 API. e2e/kubernetes/test_migration.py also migrates it.
apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata:
  name: shop
spec:
  kafka:
    version: 4.1.0
    listeners:
      - { name: scram, port: 9094, type: nodeport, tls: true, authentication: { type: scram-sha-512 } }
      - { name: mtls, port: 9093, type: nodeport, tls: true, authentication: { type: tls } }
    authorization:
      type: simple
    config:
      auto.create.topics.enable: false
      default.replication.factor: 3
      group.initial.rebalance.delay.ms: 0
  entityOperator:
    topicOperator: {}
    userOperator: {}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata:
  name: dual-role
  labels: { strimzi.io/cluster: shop }
spec:
  replicas: 3
  roles: [controller, broker]
  storage:
    type: jbod
    volumes:
      - { id: 0, type: persistent-claim, size: 1Gi, kraftMetadata: shared, deleteClaim: true }
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata:
  name: orders
  labels: { strimzi.io/cluster: shop }
spec:
  partitions: 1
  replicas: 3
  config:
    retention.ms: 2592000000
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: checkout
  labels: { strimzi.io/cluster: shop }
spec:
  authentication:
    type: scram-sha-512
  authorization:
    type: simple
    acls:
      - { resource: { type: topic, name: orders }, operations: [Write] }
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: billing
  labels: { strimzi.io/cluster: shop }
spec:
  authentication:
    type: tls
  authorization:
    type: simple
    acls:
      - { resource: { type: topic, name: orders }, operations: [Read] }
      - { resource: { type: group, name: billing }, operations: [Read] }

# A cluster with TLS and ACLs. Clients outside Kubernetes log in with a password through node ports,
# and pods use client certificates. Each user gets a Secret of the same name, in which
# `client.properties` and `librdkafka.json` hold the complete client settings.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: secure
spec:
  listeners:
    - name: mtls
      port: 9092
      tls: true
      authentication:
        type: tls
    - name: external
      port: 9094
      type: nodePort
      tls: true
      authentication:
        type: scram-sha-512
  # Clients may do only what their ACLs allow.
  authorization:
    type: simple
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: orders
spec:
  clusterRef:
    name: secure
  partitions: 6
---
# A producer outside Kubernetes.
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: checkout
spec:
  clusterRef:
    name: secure
  authentication:
    type: scram-sha-512
  authorization:
    acls:
      - resource:
          type: topic
          name: orders
        operations: [Write]
  quotas:
    producerByteRate: 10485760 # 10 MiB per second on each broker
---
# A consumer in a pod.
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: billing
spec:
  clusterRef:
    name: secure
  authentication:
    type: tls
  authorization:
    acls:
      - resource:
          type: topic
          name: orders
        operations: [Read]
      - resource:
          type: group
          name: billing
        operations: [Read]

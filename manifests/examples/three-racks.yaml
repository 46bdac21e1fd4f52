# One broker in each of three zones, with a replica of every partition in each zone. The cluster
# survives a zone failure without losing data or rejecting writes. Consumers that set `client.rack`
# to their zone read from the local replica.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: three-racks
spec:
  replicas: 3
  storage:
    size: 100Gi
  rack:
    topologyKey: topology.kubernetes.io/zone
  config:
    default.replication.factor: 3
    min.insync.replicas: 2
    auto.create.topics.enable: "false"
  resources:
    requests:
      cpu: 250m
      memory: 512Mi
    limits:
      memory: 2Gi

# Three controllers that only vote on the metadata, and three brokers that only hold partitions.
# The brokers can be scaled without changing the metadata quorum. See docs/operations/scaling.md.
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: dedicated
spec:
  pools:
    - name: controller
      roles: [controller]
      replicas: 3
      storage:
        size: 10Gi
    - name: broker
      roles: [broker]
      replicas: 3
      storage:
        size: 100Gi

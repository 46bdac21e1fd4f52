# A topic that keeps all of its records in S3, and only the last day on the brokers' volumes.
# Set your own bucket and region, and create the Secret:
#
#   kubectl create secret generic s3 \
#       --from-literal=AWS_ACCESS_KEY_ID=... --from-literal=AWS_SECRET_ACCESS_KEY=...
apiVersion: millrace.dev/v1
kind: KafkaCluster
metadata:
  name: archive
spec:
  replicas: 3
  storage:
    size: 100Gi
  tieredStorage:
    url: s3://my-bucket/kafka
    region: eu-west-1
    credentialsRef:
      name: s3
    # On EKS, you can replace credentialsRef with a role:
    # serviceAccountAnnotations:
    #   eks.amazonaws.com/role-arn: arn:aws:iam::111122223333:role/kafka
---
apiVersion: millrace.dev/v1
kind: KafkaTopic
metadata:
  name: history
spec:
  clusterRef:
    name: archive
  partitions: 6
  config:
    remote.storage.enable: "true"
    retention.ms: -1
    local.retention.ms: 86400000 # 1 day

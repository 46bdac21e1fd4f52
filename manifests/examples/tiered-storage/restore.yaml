# Replaces the cluster of cluster.yaml after the loss of all its volumes. Delete the old
# KafkaCluster and its volume claims first. The KafkaTopics stay, and manage the restored topics.
# Copy the old cluster's spec.config too, or the default retention deletes restored records.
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
    restoreFrom:
      # The status.clusterId of the old cluster, with which its directory in the bucket starts.
      clusterId: MkU3OEVBNTcwNTJENDM2Qg
      # Without a time, the newest restore point is used.
      # at: "2027-01-31T12:00:00Z"

# A job that keeps each customer's total in the topic `totals`. It needs the cluster of
# ../secure.yaml and a Secret with the keys of an S3 bucket:
#
#   kubectl create secret generic s3 \
#       --from-literal=AWS_ACCESS_KEY_ID=... --from-literal=AWS_SECRET_ACCESS_KEY=...
apiVersion: millrace.dev/v1
kind: KafkaUser
metadata:
  name: totals
spec:
  clusterRef:
    name: secure
  authentication:
    type: tls
  authorization:
    acls:
      - resource: {type: topic, name: orders}
        operations: [Read]
      - resource: {type: topic, name: totals}
        operations: [Create, Read, Write]
      - resource: {type: group, name: totals}
        operations: [Read]
      - resource: {type: transactionalId, name: totals.sql., patternType: prefix}
        operations: [Write]
---
apiVersion: millrace.dev/v1
kind: KafkaStream
metadata:
  name: totals
spec:
  clusterRef:
    name: secure
  userRef:
    name: totals
  jobName: totals
  checkpoints:
    s3:
      path: s3://checkpoints
      credentialsRef:
        name: s3
  sql: |
    CREATE TABLE orders (customer INT, amount BIGINT);
    CREATE TABLE totals (customer INT PRIMARY KEY NOT ENFORCED, total BIGINT);

    INSERT INTO totals
    SELECT customer, SUM(amount) FROM orders GROUP BY customer;

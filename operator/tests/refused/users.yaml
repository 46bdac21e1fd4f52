# Invalid manifests. `says` is a substring of the expected error. For an update, `before` is the previous version.
# One manifest per line. operator/tests/refused.rs checks them with the operator's validation, and e2e/kubernetes/crds with a real API server.
# says: spec.clusterRef: Required value
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {}}
---
# says: must be the name of a KafkaCluster without a namespace
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: shop/events}}}
---
# says: a user name must be at most 64 characters; shorten metadata.name or set spec.userName
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}, spec: {clusterRef: {name: events}}}
---
# says: must consist of letters, digits, dots, dashes, underscores and @, without `User:` or `CN=`
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, userName: "CN=billing"}}
---
# says: a user cannot be renamed; create another KafkaUser instead
# before: {apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}}, status: {username: billing}}
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, userName: invoicing}}
---
# says: a user cannot be renamed; create another KafkaUser instead
# before: {apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, userName: invoicing}, status: {username: invoicing}}
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}}}
---
# says: spec.clusterRef: Forbidden: a user cannot move to another cluster
# before: {apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}}, status: {username: billing}}
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: other}}}
---
# says: spec.authentication.type: Unsupported value: "gssapi"
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authentication: {type: gssapi}}}
---
# says: spec.authentication.password: Forbidden: needs type: scram-sha-512
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authentication: {type: tls, password: {valueFrom: {secretKeyRef: {name: passwords, key: billing}}}}}}
---
# says: spec.authentication.rotation: Forbidden: applies only to credentials that the operator generates
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authentication: {rotation: 1, password: {valueFrom: {secretKeyRef: {name: passwords, key: billing}}}}}}
---
# says: spec.authentication.rotation: Forbidden: applies only to credentials that the operator generates
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authentication: {type: tls-external, rotation: 1}}}
---
# says: the operations on a topic are Read, Write, Create, Delete, Alter, Describe, AlterConfigs, DescribeConfigs and All
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: topic, name: orders}, operations: [Read, IdempotentWrite]}]}}}
---
# says: the operations on a group are Read, Delete, Describe, AlterConfigs, DescribeConfigs and All
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: group, name: billing}, operations: [Write]}]}}}
---
# says: the operations on a cluster are Create, Alter, Describe, ClusterAction, AlterConfigs, DescribeConfigs, IdempotentWrite and All
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: cluster}, operations: [Read]}]}}}
---
# says: the operations on a transactionalId are Write, Describe and All
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: transactionalId, name: billing}, operations: [Read]}]}}}
---
# says: spec.authorization.acls[0].operations[0]: Unsupported value: "READ"
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: topic, name: orders}, operations: [READ]}]}}}
---
# says: spec.authorization.acls[0].operations in body should have at least 1 items
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: topic, name: orders}, operations: []}]}}}
---
# says: name is required for a topic, a group or a transactionalId, and must be omitted for the cluster
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: topic}, operations: [Read]}]}}}
---
# says: name is required for a topic, a group or a transactionalId, and must be omitted for the cluster
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: cluster, name: events}, operations: [Describe]}]}}}
---
# says: patternType: prefix needs a name without a wildcard
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: topic, name: "shop.*", patternType: prefix}, operations: [Read]}]}}}
---
# says: patternType: prefix needs a name without a wildcard
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: cluster, patternType: prefix}, operations: [Describe]}]}}}
---
# says: must be one IP address, or "*" for all
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authorization: {acls: [{resource: {type: topic, name: orders}, operations: [Read], host: 192.0.2.0/24}]}}}
---
# says: spec.quotas.producerByteRate in body should be greater than or equal to 1
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, quotas: {producerByteRate: 0}}}
---
# says: spec.authentication.rotation in body should be less than or equal to 2147483647
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, authentication: {rotation: 202601011200}}}
---
# says: spec.quotas.requestPercentage in body should be less than or equal to 2147483647
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, quotas: {requestPercentage: 2147483648}}}
---
# says: spec.quotas.producerByteRate in body must be of type int
{apiVersion: millrace.dev/v1, kind: KafkaUser, metadata: {name: billing}, spec: {clusterRef: {name: events}, quotas: {producerByteRate: 10000000000000000000}}}

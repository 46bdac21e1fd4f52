# Written by `millrace-operator crds`, from the types in operator/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkastreams.millrace.dev
spec:
  group: millrace.dev
  names:
    categories:
    - kafka
    kind: KafkaStream
    plural: kafkastreams
    shortNames:
    - ks
    singular: kafkastream
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.parallelism
      name: Parallelism
      type: integer
    - jsonPath: .status.progress.lag
      name: Lag
      type: integer
    - jsonPath: .status.progress.lastCheckpoint.time
      name: Checkpoint
      type: date
    - jsonPath: .status.progress.restarts
      name: Restarts
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1
    schema:
      openAPIV3Schema:
        description: KafkaStream is a continuous SQL job that reads and writes the topics of a KafkaCluster. It runs on Apache Flink.
        properties:
          spec:
            description: Desired state of the job.
            properties:
              allowStateLoss:
                default: false
                description: |-
                  Starts changed SQL even if it cannot use all of the saved state, which is then discarded.
                  Also lets a job start over if its state is missing. Remove this field after the change.
                type: boolean
              checkpoints:
                description: Where the job keeps its state.
                properties:
                  claimName:
                    description: Name of a PersistentVolumeClaim with access mode ReadWriteMany.
                    maxLength: 253
                    minLength: 1
                    type: string
                  intervalSeconds:
                    default: 10
                    description: Time between checkpoints. Exactly-once output becomes visible at each one. Defaults to 10.
                    format: int32
                    maximum: 300.0
                    minimum: 1.0
                    type: integer
                  s3:
                    description: A bucket of Amazon S3 or of a compatible server.
                    properties:
                      credentialsRef:
                        description: |-
                          A Secret with the keys `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Without one, the
                          pods use the role of their ServiceAccount or node.
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the server, unless it is Amazon's.
                        pattern: ^https?://
                        type: string
                      path:
                        description: '`s3://BUCKET` or `s3://BUCKET/PREFIX`. Cannot be updated once the job has started.'
                        maxLength: 500
                        type: string
                        x-kubernetes-validations:
                        - message: must be s3://BUCKET or s3://BUCKET/PREFIX
                          reason: FieldValueInvalid
                          rule: self.matches('^s3://[a-z0-9][-a-z0-9.]+(/[-a-zA-Z0-9_.]+)*/?$')
                      region:
                        description: Region of the bucket. Defaults to `us-east-1`.
                        type: string
                    required:
                    - path
                    type: object
                type: object
                x-kubernetes-validations:
                - message: set either s3 or claimName
                  reason: FieldValueInvalid
                  rule: has(self.s3) != has(self.claimName)
              clusterRef:
                description: The KafkaCluster whose topics are the job's tables. Cannot be updated once it has started.
                properties:
                  name:
                    description: Name of the KafkaCluster.
                    maxLength: 63
                    type: string
                    x-kubernetes-validations:
                    - message: must be the name of a KafkaCluster without a namespace; set the namespace in clusterRef.namespace
                      reason: FieldValueInvalid
                      rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                  namespace:
                    description: |-
                      Namespace of the KafkaCluster. Defaults to this object's namespace. A cluster in another
                      namespace must grant access to this object's namespace.
                    maxLength: 63
                    type: string
                required:
                - name
                type: object
              guarantee:
                default: exactly-once
                description: Whether a failure may repeat output. Defaults to `exactly-once`.
                enum:
                - exactly-once
                - at-least-once
                type: string
              image:
                description: Image with Flink and the SQL runner. Defaults to the one that matches the operator.
                type: string
              jobName:
                description: |-
                  The job's consumer group, its checkpoint directory and the prefix of its transactional IDs.
                  Only one KafkaStream with this name runs in a cluster. Defaults to `<namespace>.<name>`.
                  Cannot be updated once the job has started.
                maxLength: 120
                type: string
                x-kubernetes-validations:
                - message: must consist of letters, digits, dashes, underscores and dots, without `.sql`
                  reason: FieldValueInvalid
                  rule: self.matches('^[a-zA-Z0-9_-]+([.][a-zA-Z0-9_-]+)*$') && !(self + '.').contains('.sql.')
              onMalformed:
                default: fail
                description: |-
                  Whether a record that does not fit its table fails the job, or is skipped and counted.
                  Defaults to `fail`.
                enum:
                - fail
                - skip
                type: string
              parallelism:
                default: 1
                description: The number of TaskManagers. Defaults to 1.
                format: int32
                maximum: 120.0
                minimum: 1.0
                type: integer
              resources:
                description: |-
                  Resources of each TaskManager. The heap takes 40 % of the memory limit, and RocksDB 25 %.
                  Defaults to 100m of CPU and a limit of 1536Mi.
                properties:
                  claims:
                    items:
                      properties:
                        name:
                          type: string
                        request:
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                  limits:
                    additionalProperties:
                      x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    additionalProperties:
                      x-kubernetes-int-or-string: true
                    type: object
                type: object
              sql:
                description: The statements, as in a file for millrace-sql.sh. All INSERT statements run as one job.
                maxLength: 100000
                minLength: 1
                type: string
              suspend:
                default: false
                description: Stops the job with a savepoint and removes its pods.
                type: boolean
              template:
                default: {}
                description: Customization of the pods.
                properties:
                  objectMetadata:
                    description: |-
                      Labels and annotations for the objects that the operator creates. Later entries take
                      precedence. A change that applies to pods restarts them.
                    items:
                      description: Labels and annotations for the objects of some or all kinds.
                      properties:
                        annotations:
                          additionalProperties:
                            type: string
                          description: Annotations to add.
                          maxProperties: 64
                          type: object
                          x-kubernetes-validations:
                          - message: 'a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them'
                            messageExpression: '''%s: a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them''.format([self.filter(k, !(k.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'') && !k.matches(''^[-a-z0-9.]{254}'')))])'
                            reason: FieldValueInvalid
                            rule: self.all(k, (k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !k.matches('^[-a-z0-9.]{254}')))
                          - message: the prefix millrace.dev/ is reserved for the operator; use your own domain
                            reason: FieldValueForbidden
                            rule: '!self.exists(k, k.startsWith(''millrace.dev/''))'
                        kinds:
                          description: The kinds of objects, such as `PersistentVolumeClaim`. Defaults to all, including pods.
                          items:
                            enum:
                            - BackendTLSPolicy
                            - Certificate
                            - ConfigMap
                            - Deployment
                            - HTTPRoute
                            - Job
                            - KafkaUser
                            - NetworkPolicy
                            - PersistentVolumeClaim
                            - Pod
                            - PodDisruptionBudget
                            - PodMonitor
                            - Role
                            - RoleBinding
                            - Secret
                            - Service
                            - ServiceAccount
                            - StatefulSet
                            - TLSRoute
                            type: string
                          minItems: 1
                          type: array
                        labels:
                          additionalProperties:
                            maxLength: 63
                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                            type: string
                          description: Labels to add.
                          maxProperties: 64
                          type: object
                          x-kubernetes-validations:
                          - message: 'a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them'
                            messageExpression: '''%s: a key must be a name such as cost-center or example.com/cost-center: an optional lowercase domain, and at most 63 letters and digits, with -, _ or . between them''.format([self.filter(k, !(k.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'') && !k.matches(''^[-a-z0-9.]{254}'')))])'
                            reason: FieldValueInvalid
                            rule: self.all(k, (k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && !k.matches('^[-a-z0-9.]{254}')))
                          - message: the prefix millrace.dev/ is reserved for the operator; use your own domain
                            reason: FieldValueForbidden
                            rule: '!self.exists(k, k.startsWith(''millrace.dev/''))'
                          - message: the operator sets app.kubernetes.io/name, instance, component and managed-by; use another label, such as app.kubernetes.io/part-of
                            reason: FieldValueForbidden
                            rule: '!self.exists(k, k in [''app.kubernetes.io/name'',''app.kubernetes.io/instance'',''app.kubernetes.io/component'',''app.kubernetes.io/managed-by''])'
                      type: object
                    maxItems: 20
                    type: array
                  podOverrides:
                    description: |-
                      Patch for every pod template (`metadata` and `spec`, as in a Deployment). Containers and
                      volumes are merged by name, and the container is named `main`. Host access and privileges
                      are rejected unless the operator is installed with `allowPrivilegedPods`.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceAccountAnnotations:
                    additionalProperties:
                      type: string
                    description: Annotations for the pods' ServiceAccount, for example to assign a cloud role.
                    type: object
                type: object
              userRef:
                description: |-
                  The KafkaUser that the job authenticates as. Without one, the job uses the first listener
                  that needs no authentication.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
            required:
            - checkpoints
            - clusterRef
            - sql
            type: object
          status:
            description: Most recently observed status of the job.
            properties:
              conditions:
                description: |-
                  Current conditions. `Ready` is true while the current spec runs and completes checkpoints.
                  `Reconciling` and `Stalled` are present only while true.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              parallelism:
                default: 0
                description: The parallelism of the deployed job.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              phase:
                default: Pending
                description: The state of the deployed job. It stays `Running` while a change is rejected.
                enum:
                - Pending
                - Validating
                - Starting
                - Running
                - Restarting
                - Stopping
                - Suspended
                - Finished
                - Failed
                type: string
              progress:
                description: The job's counters, refreshed every 15 seconds.
                properties:
                  lag:
                    description: Records in the input topics that the job has not read yet.
                    format: int64
                    type: integer
                  lastCheckpoint:
                    description: The latest completed checkpoint.
                    properties:
                      id:
                        description: Its number.
                        format: int64
                        type: integer
                      sizeBytes:
                        description: The size of the job's state.
                        format: int64
                        type: integer
                      time:
                        description: When it completed.
                        format: date-time
                        type: string
                    required:
                    - id
                    - sizeBytes
                    - time
                    type: object
                  lateRows:
                    description: Rows that arrived after their window had closed.
                    format: int64
                    type: integer
                  observedAt:
                    description: When the counters were read.
                    format: date-time
                    type: string
                  recordsRead:
                    description: Records read from topics.
                    format: int64
                    type: integer
                  restarts:
                    description: Recoveries from a failure since the JobManager started.
                    format: int64
                    type: integer
                  skippedRecords:
                    description: Malformed records that were skipped.
                    format: int64
                    type: integer
                  watermark:
                    description: The event time up to which all operators have received their input.
                    format: date-time
                    type: string
                required:
                - lag
                - lateRows
                - recordsRead
                - restarts
                - skippedRecords
                type: object
              run:
                description: The operator's record of the deployed job.
                properties:
                  adoptedClusterId:
                    description: Flink's cluster ID, if the run was adopted from an earlier resource of the same name.
                    type: string
                  hasCheckpoint:
                    default: false
                    description: Whether this run, or a run that it continues, has completed a checkpoint or a savepoint.
                    type: boolean
                  kafkaClusterId:
                    description: The `status.clusterId` of the KafkaCluster whose offsets the job's state holds.
                    type: string
                  number:
                    description: Increases with each deployment.
                    format: int64
                    type: integer
                  settings:
                    description: The settings that it runs with, as JSON.
                    type: string
                  since:
                    description: When it reached that stage.
                    format: date-time
                    type: string
                  stage:
                    description: How far it is in its life cycle.
                    enum:
                    - Active
                    - Stopping
                    - Stopped
                    - Finished
                    type: string
                required:
                - number
                - settings
                - since
                - stage
                type: object
            type: object
        required:
        - spec
        title: KafkaStream
        type: object
        x-kubernetes-validations:
        - message: metadata.name must start with a letter and have at most 40 letters, digits and dashes
          reason: FieldValueInvalid
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
        - message: the name sql is reserved; choose another, or set spec.jobName
          reason: FieldValueInvalid
          rule: self.metadata.name != 'sql' || has(self.spec.jobName)
        - fieldPath: .spec.jobName
          message: a job cannot be renamed once it has started; create another KafkaStream instead
          reason: FieldValueForbidden
          rule: '!has(oldSelf.status) || !has(oldSelf.status.run) || (has(self.spec.jobName) ? self.spec.jobName : '''') == (has(oldSelf.spec.jobName) ? oldSelf.spec.jobName : '''')'
        - fieldPath: .spec.clusterRef
          message: a job's state holds the offsets of one cluster; create another KafkaStream instead
          reason: FieldValueForbidden
          rule: '!has(oldSelf.status) || !has(oldSelf.status.run) || (self.spec.clusterRef) == (oldSelf.spec.clusterRef)'
        - fieldPath: .spec.checkpoints
          message: checkpoints cannot move once the job has started; create another KafkaStream instead
          reason: FieldValueForbidden
          rule: '!has(oldSelf.status) || !has(oldSelf.status.run) || (has(self.spec.checkpoints.s3) ? self.spec.checkpoints.s3.path : has(self.spec.checkpoints.claimName) ? self.spec.checkpoints.claimName : '''') == (has(oldSelf.spec.checkpoints.s3) ? oldSelf.spec.checkpoints.s3.path : has(oldSelf.spec.checkpoints.claimName) ? oldSelf.spec.checkpoints.claimName : '''')'
    served: true
    storage: true
    subresources:
      scale:
        specReplicasPath: .spec.parallelism
        statusReplicasPath: .status.parallelism
      status: {}

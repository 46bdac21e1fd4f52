# Written by `millrace-operator crds`, from the types in operator/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkaconnectors.millrace.dev
spec:
  group: millrace.dev
  names:
    categories:
    - kafka
    kind: KafkaConnector
    plural: kafkaconnectors
    shortNames:
    - kctr
    singular: kafkaconnector
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.class
      name: Class
      type: string
    - jsonPath: .status.state
      name: State
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.lag.records
      name: Lag
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1
    schema:
      openAPIV3Schema:
        description: KafkaConnector copies records between topics and another system. It runs natively in its own pods, or on the workers of a KafkaConnect.
        properties:
          spec:
            description: Desired state of the connector.
            properties:
              autoRestart:
                default: true
                description: |-
                  Whether a failed connector or task is restarted, with a backoff of up to ten minutes.
                  Defaults to true.
                type: boolean
              class:
                description: The connector's class, such as `PostgresSink`.
                maxLength: 255
                minLength: 1
                type: string
              clusterRef:
                description: The KafkaCluster of a native connector.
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
              config:
                default: {}
                description: The connector's settings. A sink's consumer group defaults to `<namespace>.<name>`.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              configFrom:
                additionalProperties:
                  description: The source of a value.
                  properties:
                    secretKeyRef:
                      description: A key of a Secret in this namespace.
                      properties:
                        key:
                          description: Key in the Secret.
                          type: string
                        name:
                          description: Name of the Secret.
                          maxLength: 253
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                      required:
                      - key
                      - name
                      type: object
                  required:
                  - secretKeyRef
                  type: object
                description: Settings whose values are in Secrets. The tasks restart when one of the Secrets changes.
                maxProperties: 50
                type: object
              connectRef:
                description: |-
                  The KafkaConnect whose workers run the connector. Cannot be updated while `status.state` is
                  set.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              image:
                description: Image of a native connector. Defaults to the one that matches the operator.
                type: string
              replicas:
                description: The number of pods of a native connector. Defaults to 1.
                format: int32
                maximum: 100.0
                minimum: 1.0
                type: integer
              resetOffsets:
                default: 0
                description: |-
                  Increase this number to stop the connector, delete its offsets, and start it from the
                  beginning.
                format: int32
                maximum: 2147483647
                minimum: 0.0
                type: integer
              resources:
                description: |-
                  Resources of each pod of a native connector. Defaults to 50m of CPU, 64Mi, and a limit of
                  512Mi.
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
              state:
                default: running
                description: Defaults to `running`.
                enum:
                - running
                - paused
                - stopped
                type: string
              tasksMax:
                default: 1
                description: The most tasks. For a native connector, this applies to each pod. Defaults to 1.
                format: int32
                maximum: 2147483647
                minimum: 1.0
                type: integer
              template:
                description: Customization of the pods of a native connector.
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
                description: The KafkaUser that a native connector authenticates as.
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
            - class
            type: object
            x-kubernetes-validations:
            - message: set either connectRef, to run on a KafkaConnect, or clusterRef, to run natively
              reason: FieldValueInvalid
              rule: has(self.connectRef) != has(self.clusterRef)
            - message: userRef, replicas, image, resources and template belong in the KafkaConnect
              reason: FieldValueForbidden
              rule: '!has(self.connectRef) || !(has(self.userRef) || has(self.replicas) || has(self.image) || has(self.resources) || has(self.template))'
            - message: a connector cannot change its runtime; create another KafkaConnector instead
              reason: FieldValueForbidden
              rule: has(self.connectRef) == has(oldSelf.connectRef)
          status:
            description: Most recently observed status of the connector.
            properties:
              autoRestart:
                description: The recent automatic restarts.
                properties:
                  count:
                    description: The number of restarts since the connector last ran for ten minutes.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                  lastError:
                    description: The error that caused it.
                    type: string
                  lastRestartTime:
                    description: The time of the latest restart.
                    format: date-time
                    type: string
                required:
                - count
                - lastError
                - lastRestartTime
                type: object
              conditions:
                description: |-
                  Current conditions. `Ready` is always present. `Reconciling` and `Stalled` are present only
                  while true.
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
              lag:
                description: The lag of a native sink. Absent until it has been known once.
                properties:
                  lastUpdateTime:
                    description: The time at which `records` was last changed.
                    format: date-time
                    type: string
                  records:
                    description: The number of records that the sink's consumer group has yet to commit. Absent if unknown.
                    format: int64
                    type: integer
                required:
                - lastUpdateTime
                type: object
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              resetOffsets:
                description: The value of `spec.resetOffsets` that has been carried out.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              state:
                description: The connector's state in Kafka Connect's terms, such as `RUNNING` or `FAILED`.
                type: string
              tasks:
                description: The state of each task.
                items:
                  description: The state of a task.
                  properties:
                    error:
                      description: Why the task has failed, or why it is retrying.
                      type: string
                    id:
                      description: The task's number. Those of a native connector are counted in each pod.
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    pod:
                      description: The pod that runs the task.
                      type: string
                    state:
                      description: '`RUNNING`, `RETRYING`, `PAUSED`, `FAILED`, `RESTARTING` or `UNASSIGNED`.'
                      type: string
                  required:
                  - id
                  - pod
                  - state
                  type: object
                type: array
            type: object
        required:
        - spec
        title: KafkaConnector
        type: object
        x-kubernetes-validations:
        - message: metadata.name must start with a letter and have at most 40 letters, digits and dashes
          reason: FieldValueInvalid
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
        - fieldPath: .spec.connectRef
          message: a connector cannot move while its workers exist; delete their KafkaConnect first, or create another KafkaConnector
          reason: FieldValueForbidden
          rule: '!has(oldSelf.status) || !has(oldSelf.status.state) || !has(oldSelf.spec.connectRef) || !has(self.spec.connectRef) || self.spec.connectRef == oldSelf.spec.connectRef'
    served: true
    storage: true
    subresources:
      status: {}

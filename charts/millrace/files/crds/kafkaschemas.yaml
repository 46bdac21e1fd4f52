# Written by `millrace-operator crds`, from the types in operator/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkaschemas.millrace.dev
spec:
  group: millrace.dev
  names:
    categories:
    - kafka
    kind: KafkaSchema
    plural: kafkaschemas
    singular: kafkaschema
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.subject
      name: Subject
      type: string
    - jsonPath: .status.version
      name: Version
      type: integer
    - jsonPath: .status.schemaId
      name: ID
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1
    schema:
      openAPIV3Schema:
        description: KafkaSchema is a subject in the schema registry of a KafkaCluster. Deleting it keeps the subject and all its versions.
        properties:
          spec:
            description: Desired schema and compatibility level of the subject. A changed schema becomes a new version.
            properties:
              clusterRef:
                description: The KafkaCluster, which needs `spec.gateway`. Cannot be updated once a schema is registered.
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
              compatibility:
                description: |-
                  The compatibility that the subject requires of new versions. If unset, the subject is reset
                  to the registry's default, even if its level was set manually.
                enum:
                - NONE
                - BACKWARD
                - BACKWARD_TRANSITIVE
                - FORWARD
                - FORWARD_TRANSITIVE
                - FULL
                - FULL_TRANSITIVE
                type: string
              references:
                description: The registered schemas that this schema refers to.
                items:
                  description: A version of another subject.
                  properties:
                    name:
                      description: The full name of an Avro type, the path of a Protobuf import, or the URL in a `$ref`.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    subject:
                      description: The subject that has the other schema.
                      maxLength: 255
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: must be a subject of the default context, without a leading colon
                        reason: FieldValueInvalid
                        rule: '!self.startsWith('':'')'
                    version:
                      description: The version of that subject.
                      format: int32
                      maximum: 2147483647
                      minimum: 1.0
                      type: integer
                  required:
                  - name
                  - subject
                  - version
                  type: object
                maxItems: 50
                type: array
              schema:
                description: Text of the schema.
                maxLength: 262144
                minLength: 1
                type: string
              schemaType:
                default: AVRO
                description: Language of the schema. Defaults to `AVRO`.
                enum:
                - AVRO
                - PROTOBUF
                - JSON
                type: string
              subject:
                description: |-
                  Name of the subject, such as `orders-value` for the values of the topic `orders`. Defaults
                  to `metadata.name`. Cannot be updated once a schema is registered.
                maxLength: 255
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: must be a subject of the default context, without a leading colon
                  reason: FieldValueInvalid
                  rule: '!self.startsWith('':'')'
            required:
            - clusterRef
            - schema
            type: object
          status:
            description: Most recently observed status of the subject.
            properties:
              compatibility:
                description: The compatibility level that applies to the subject.
                enum:
                - NONE
                - BACKWARD
                - BACKWARD_TRANSITIVE
                - FORWARD
                - FORWARD_TRANSITIVE
                - FULL
                - FULL_TRANSITIVE
                type: string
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
              latestVersion:
                description: |-
                  The newest version of the subject. It is higher than `version` after the spec was reverted,
                  or if a client has registered a schema.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              schemaId:
                description: ID of the last schema in the spec that the registry accepted. Records contain this ID.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              subject:
                description: Name of the subject in the registry.
                type: string
              version:
                description: The version of the subject that has this schema.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
            type: object
        required:
        - spec
        title: KafkaSchema
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec.subject
          message: a subject cannot be renamed; create another KafkaSchema instead
          reason: FieldValueForbidden
          rule: '!has(oldSelf.status) || !has(oldSelf.status.schemaId) || (has(self.spec.subject) ? self.spec.subject : self.metadata.name) == (has(oldSelf.spec.subject) ? oldSelf.spec.subject : oldSelf.metadata.name)'
        - fieldPath: .spec.clusterRef
          message: a subject cannot move to another cluster; create another KafkaSchema instead
          reason: FieldValueForbidden
          rule: '!has(oldSelf.status) || !has(oldSelf.status.schemaId) || self.spec.clusterRef == oldSelf.spec.clusterRef'
    selectableFields:
    - jsonPath: .spec.subject
    served: true
    storage: true
    subresources:
      status: {}

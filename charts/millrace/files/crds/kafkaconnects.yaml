# Written by `millrace-operator crds`, from the types in operator/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkaconnects.millrace.dev
spec:
  group: millrace.dev
  names:
    categories:
    - kafka
    kind: KafkaConnect
    plural: kafkaconnects
    shortNames:
    - kcon
    singular: kafkaconnect
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.replicas
      name: Workers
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
        description: KafkaConnect is a group of Apache Kafka Connect workers, which run JVM plugins.
        properties:
          spec:
            description: Desired state of the workers.
            properties:
              clusterRef:
                description: The KafkaCluster that the workers use.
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
                description: |-
                  Worker settings. `group.id` defaults to `<namespace>.<name>`, which also starts the names of
                  the three internal topics.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              image:
                description: Image with Apache Kafka Connect. Defaults to the one that matches the operator.
                type: string
              mavenRepository:
                description: The repository for plugins with `maven`. Defaults to Maven Central.
                pattern: ^https?://
                type: string
              plugins:
                description: Plugins that each worker installs when it starts. MirrorMaker 2 is built in.
                items:
                  description: A jar, or a .zip or .tar.gz archive of jars.
                  properties:
                    image:
                      description: An image that holds only the plugin's jars. Kubernetes must support image volumes.
                      type: string
                    maven:
                      description: |-
                        The file as `GROUP:ARTIFACT:VERSION[:TYPE[:CLASSIFIER]]`. Its dependencies are not
                        downloaded.
                      pattern: ^[-a-zA-Z0-9_.]+(:[-a-zA-Z0-9_.]+){2,4}$
                      type: string
                    name:
                      description: The plugin's directory. Downloads with the same name share a class loader.
                      pattern: ^[a-z0-9]([-a-z0-9]{0,48}[a-z0-9])?$
                      type: string
                    sha256:
                      description: The SHA-256 of the file.
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    url:
                      description: The URL of the file.
                      pattern: ^https?://
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: set one of url, maven and image
                    reason: FieldValueInvalid
                    rule: '[has(self.url), has(self.maven), has(self.image)].filter(it, it).size() == 1'
                  - message: sha256 is required with url and maven, and must be omitted with image
                    reason: FieldValueInvalid
                    rule: has(self.sha256) == (has(self.url) || has(self.maven))
                maxItems: 100
                type: array
              replicas:
                default: 1
                description: The number of workers. Defaults to 1.
                format: int32
                maximum: 100.0
                minimum: 1.0
                type: integer
              resources:
                description: |-
                  Resources of each worker. The heap takes 60 % of the memory limit. Defaults to 100m of CPU
                  and a limit of 1Gi.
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
                  The KafkaUser that the workers authenticate as. Without one, they use the first listener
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
            - clusterRef
            type: object
          status:
            description: Most recently observed status of the workers.
            properties:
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
              connectorPlugins:
                description: The connector classes that the workers can run.
                items:
                  type: string
                type: array
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              replicas:
                default: 0
                description: The number of ready workers with the current spec.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              unmanagedConnectors:
                description: The connectors on these workers that no KafkaConnector manages.
                items:
                  type: string
                type: array
              url:
                description: The URL of the REST API. Its credentials are in the Secret `<name>-connect-rest`.
                type: string
            type: object
        required:
        - spec
        title: KafkaConnect
        type: object
        x-kubernetes-validations:
        - message: metadata.name must start with a letter and have at most 40 letters, digits and dashes
          reason: FieldValueInvalid
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      scale:
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}

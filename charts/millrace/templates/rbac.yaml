{{- $name := include "millrace.name" . }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" (include "millrace.serviceAccount" .) "namespace" .Release.Namespace) }}
# Leader election between operator replicas.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $name }}]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-lease
subjects:
  {{- toYaml $subjects | nindent 2 }}
{{- $kind := empty .Values.watchNamespaces | ternary "ClusterRole" "Role" }}
{{- range $namespace := .Values.watchNamespaces | default (list "") }}
---
# The custom resources and the objects created for them, in all namespaces or in a watched one.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ quote . }}
  {{- end }}
  labels:
    {{- include "millrace.labels" $ | nindent 4 }}
rules:
  - apiGroups: [millrace.dev]
    resources:
      - kafkaclusters
      - kafkatopics
      - kafkausers
      - kafkaschemas
      - kafkastreams
      - kafkaconnects
      - kafkaconnectors
      - kafkamirrors
    verbs: [get, list, watch]
  # Manages finalizers.
  - apiGroups: [millrace.dev]
    resources: [kafkatopics, kafkausers, kafkastreams, kafkaconnectors]
    verbs: [patch]
  # Topics and users are kept if their cluster's namespace is being deleted. In a Role, this rule
  # covers the Role's own namespace.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # Each schema registry has its own KafkaUser, and one with which the operator logs in to it.
  - apiGroups: [millrace.dev]
    resources: [kafkausers]
    verbs: [create, delete]
  - apiGroups: [millrace.dev]
    resources:
      - kafkaclusters/status
      - kafkatopics/status
      - kafkausers/status
      - kafkaschemas/status
      - kafkastreams/status
      - kafkaconnects/status
      - kafkaconnectors/status
      - kafkamirrors/status
    verbs: [patch]
  # Needed to set blockOwnerDeletion on the objects that a resource owns.
  - apiGroups: [millrace.dev]
    resources:
      - kafkaclusters/finalizers
      - kafkausers/finalizers
      - kafkastreams/finalizers
      - kafkaconnects/finalizers
      - kafkaconnectors/finalizers
      - kafkamirrors/finalizers
    verbs: [update]
  - apiGroups: [""]
    resources: [configmaps, services, serviceaccounts]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, create, patch, delete]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list, create, patch, delete]
  # Flink keeps its leader and its latest checkpoint in ConfigMaps. Kubernetes lets the operator
  # grant a KafkaStream's pods only rights that it has itself.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [list, create, patch, delete]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, update]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [tlsroutes, httproutes, backendtlspolicies]
    verbs: [list, create, patch, delete]
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, list, create, patch, delete]
  # Deletes pods to restart brokers, creates the pod that tries a change first, and annotates pods
  # with their rack and addresses.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, create, patch, delete]
  # Expands volumes, deletes those of drained brokers, and finds the previous cluster of a retained
  # volume.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, watch, patch, delete]
  # Keeps CAs, certificates and users' credentials. The operator reads only its own Secrets and those
  # that a resource names, and watches only the metadata of its own. It deletes none, but the
  # admission plugin OwnerReferencesPermissionEnforcement requires that right to adopt one.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch, delete]
  # Only events tell why a pod cannot be created, or cannot mount a volume.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ quote . }}
  {{- end }}
  labels:
    {{- include "millrace.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $name }}
subjects:
  {{- toYaml $subjects | nindent 2 }}
{{- end }}
---
# Racks and nodePort addresses come from nodes. Nodes are cluster-scoped, so each release needs its own ClusterRole.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}-nodes
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list]
  # Finds the node of a local volume, for storage.replaceAfterNodeLossSeconds.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}-nodes
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ .Release.Namespace }}-nodes
subjects:
  {{- toYaml $subjects | nindent 2 }}

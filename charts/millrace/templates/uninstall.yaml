{{- /*
Several kinds have a finalizer, and so has a pod that a canary is replacing. This hook removes those
finalizers after the operator is uninstalled. It has its own roles, because the operator's are
deleted by then.
*/ -}}
{{- $name := printf "%s-uninstall" (include "millrace.name" .) }}
{{- $rules := list
    (dict "apiGroups" (list "millrace.dev") "resources" (list "kafkatopics" "kafkausers" "kafkastreams" "kafkaconnectors") "verbs" (list "list" "patch"))
    (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "list" "patch")) }}
{{- $roles := list }}
{{- range .Values.watchNamespaces }}
  {{- $roles = append $roles (dict "kind" "Role" "name" $name "namespace" . "rules" $rules) }}
{{- else }}
  {{- $roles = list (dict "kind" "ClusterRole" "name" $name "rules" $rules) }}
{{- end }}
{{- $lease := dict "kind" "Role" "name" (printf "%s-lease" $name) "namespace" .Release.Namespace "rules" (list
    (dict "apiGroups" (list "coordination.k8s.io") "resources" (list "leases") "verbs" (list "create"))
    (dict "apiGroups" (list "coordination.k8s.io") "resources" (list "leases") "resourceNames" (list (include "millrace.name" .)) "verbs" (list "get" "update"))) }}
{{- define "millrace.uninstall" }}
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-weight: {{ . | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "millrace.uninstall" 0 }}
{{- range $role := append $roles $lease }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role.kind }}
metadata:
  name: {{ $role.name }}
  {{- with $role.namespace }}
  namespace: {{ quote . }}
  {{- end }}
  {{- include "millrace.uninstall" 0 }}
rules:
  {{- toYaml $role.rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role.kind }}Binding
metadata:
  name: {{ $role.name }}
  {{- with $role.namespace }}
  namespace: {{ quote . }}
  {{- end }}
  {{- include "millrace.uninstall" 0 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $role.kind }}
  name: {{ $role.name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "millrace.uninstall" 1 }}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millrace-operator
        app.kubernetes.io/component: uninstall
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      {{- include "millrace.pod" . | nindent 6 }}
      containers:
        - name: release
          {{- include "millrace.container" . | nindent 10 }}
          args:
            - release
            - --lease-name={{ include "millrace.name" . }}
            {{- with .Values.watchNamespaces }}
            - --namespaces={{ join "," . }}
            {{- end }}

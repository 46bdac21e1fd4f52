{{- /*
Kubernetes adds the rules of `view` to `edit`, and those of `edit` to `admin`. The resources are
listed by name, because a wildcard would include each status, where the operator keeps its state.
*/ -}}
{{- if .Values.createAggregateRoles }}
{{- range $role, $verbs := dict
  "view" "[get, list, watch]"
  "edit" "[create, update, patch, delete, deletecollection]" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "millrace.name" $ }}-{{ $.Release.Namespace }}-{{ $role }}
  labels:
    {{- include "millrace.labels" $ | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ $role }}: "true"
rules:
  - apiGroups: [millrace.dev]
    resources:
      {{- range $path, $_ := $.Files.Glob "files/crds/*.yaml" }}
      - {{ base $path | trimSuffix ".yaml" }}
      {{- end }}
      - kafkaclusters/scale
      - kafkaconnects/scale
      - kafkastreams/scale
    verbs: {{ $verbs }}
{{- end }}
{{- end }}

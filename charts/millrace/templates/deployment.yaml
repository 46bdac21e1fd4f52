{{- if not .Values.enabled }}
  {{- fail (printf "enabled=false needs `condition: %s.enabled` in the parent chart's dependency" .Chart.Name) }}
{{- end }}
{{- $isOpenShift := .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "millrace.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "millrace.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "millrace.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "millrace.serviceAccount" . }}
      terminationGracePeriodSeconds: 10
      {{- include "millrace.pod" . | nindent 6 }}
      containers:
        - name: operator
          {{- include "millrace.container" . | nindent 10 }}
          args:
            - run
            - --broker-image={{ include "millrace.image" (list .Values.brokerImage .) }}
            - --streams-image={{ include "millrace.image" (list .Values.streamsImage .) }}
            - --connect-image={{ include "millrace.image" (list .Values.connectImage .) }}
            - --connect-jvm-image={{ include "millrace.image" (list .Values.connectJvmImage .) }}
            - --gateway-image={{ include "millrace.image" (list .Values.gatewayImage .) }}
            - --rollout-soak-seconds={{ int .Values.rolloutSoakSeconds }}
            - --identity=$(POD_NAME)
            - --lease-name={{ include "millrace.name" . }}
            {{- with .Values.watchNamespaces }}
            - --namespaces={{ join "," . }}
            {{- end }}
            {{- if .Values.allowPrivilegedPods }}
            - --allow-privileged-pods
            {{- end }}
            {{- if or (eq .Values.userIds "assigned") (and (eq .Values.userIds "auto") $isOpenShift) }}
            - --user-ids=assigned
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: MILLRACE_LOG
              value: {{ .Values.logLevel | quote }}
          ports:
            - name: admin
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /livez
              port: admin
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
            periodSeconds: 1

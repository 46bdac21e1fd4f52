{{- /*
Rejects the common kinds of host access and privileges in podOverrides at `kubectl apply`. The
operator makes the full check (operator/src/objects/privileges.rs). This policy must accept
everything that the operator accepts.

podOverrides has no schema, so the expressions check the type of each value before they use it.
*/ -}}

{{- /* CEL for a field (second argument) of a map (first argument), or [] if it is not a list. */}}
{{- define "millrace.cel.list" -}}
{{- $field := printf "%s.?%s.orValue(null)" (index . 0) (index . 1) -}}
(type({{ $field }}) == list ? {{ $field }} : dyn([]))
{{- end }}

{{- /*
CEL for the maps in such a list. It skips items that share a merge key, because a later item can
remove the fields of an earlier one (operator/src/objects/merge.rs).
*/}}
{{- define "millrace.cel.items" -}}
{{- $list := include "millrace.cel.list" . -}}
{{- $key := "%[1]s.?mountPath.or(%[1]s.?devicePath).or(%[1]s.?name)" -}}
[{{ $list }}.filter(i, type(i) == map)].map(maps, maps.filter(i,
  !{{ printf $key "i" }}.hasValue() ||
  maps.exists_one(j, {{ printf $key "j" }} == {{ printf $key "i" }})))[0]
{{- end }}

{{- if not .Values.allowPrivilegedPods }}
{{- $name := printf "%s-%s-pod-overrides" (include "millrace.name" .) .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
spec:
  # If an expression fails or exceeds its cost limit, the operator's check still applies.
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups: [millrace.dev]
        apiVersions: ["*"]
        resources: [kafkaclusters]
        operations: [CREATE, UPDATE]
  matchConditions:
    # Labels and finalizers of a cluster that predates the policy remain editable.
    - name: spec-changed
      expression: has(object.spec) && (oldObject == null || object.?spec != oldObject.?spec)
  variables:
    - name: pools
      expression: object.spec.?pools.orValue([])
    # The templates in use. A pool's own template replaces the cluster's.
    - name: templates
      expression: >-
        variables.pools.filter(p, has(p.template)).map(p,
          {'path': dyn('spec.pools[' + p.name + ']'), 'value': dyn(p.template)}) +
        (has(object.spec.template) &&
          (size(variables.pools) == 0 || variables.pools.exists(p, !has(p.template)))
          ? [{'path': dyn('spec'), 'value': dyn(object.spec.template)}] : [])
    - name: pods
      expression: >-
        variables.templates.filter(t, type(t.value.?podOverrides.?spec.orValue(null)) == map).map(t,
          {'path': dyn(t.path + '.template.podOverrides.spec'), 'spec': t.value.podOverrides.spec})
    # One list of containers for each pod.
    - name: containers
      expression: >-
        variables.pods.map(p,
        {{- range $index, $list := list "initContainers" "containers" }}
          {{- if $index }} +{{ end }}
          {{- include "millrace.cel.items" (list "p.spec" $list) | nindent 10 }}
          .filter(c, type(c.?name.orValue(null)) == string).map(c, {
            'path': dyn(p.path + '.{{ $list }}[' + c.name + ']'),
            'spec': dyn(c),
            'security':
              type(c.?securityContext.orValue(null)) == map ? c.securityContext : dyn({})})
        {{- end }})
    # Each remaining variable is a string of the offending paths, each preceded by ", ".
    - name: hostNamespaces
      expression: >-
        variables.pods.map(p, ['hostNetwork', 'hostPID', 'hostIPC']
          .filter(f, f in p.spec && p.spec[f] == true)
          .map(f, ', ' + p.path + '.' + f).join()).join()
    - name: serviceAccounts
      expression: >-
        variables.pods.map(p, ['serviceAccountName', 'serviceAccount']
          .filter(f, f in p.spec && type(p.spec[f]) == string &&
            p.spec[f] != '' && p.spec[f] != object.metadata.name)
          .map(f, ', ' + p.path + '.' + f).join()).join()
    - name: volumes
      expression: >-
        variables.pods.map(p,
          {{- include "millrace.cel.items" (list "p.spec" "volumes") | nindent 10 }}
          .filter(v, type(v.?name.orValue(null)) == string).map(v, v
            .filter(f, v[f] != null && !(f in ['name', 'configMap', 'csi', 'downwardAPI',
              'emptyDir', 'ephemeral', 'image', 'persistentVolumeClaim', 'projected', 'secret']))
            .map(f, ', ' + p.path + '.volumes[' + v.name + '].' + f).join()).join()).join()
    - name: privileged
      expression: >-
        variables.containers.map(pod, pod
          .filter(c, c.security.?privileged.orValue(false) == true)
          .map(c, ', ' + c.path + '.securityContext.privileged').join()).join()
    - name: capabilities
      expression: >-
        variables.containers.map(pod, pod
          .filter(c, type(c.security.?capabilities.orValue(null)) == map)
          .map(c, {{ include "millrace.cel.list" (list "c.security.capabilities" "add") }}
            .filter(a, type(a) == string && !(a in ['', 'CHOWN', 'FOWNER', 'NET_BIND_SERVICE']))
            .map(a, ', ' + c.path + '.securityContext.capabilities.add[' + a + ']')
            .join()).join()).join()
    - name: hostPorts
      expression: >-
        variables.containers.map(pod, pod.filter(c,
          {{- include "millrace.cel.items" (list "c.spec" "ports") | nindent 10 }}
          .exists(port, type(port.?hostPort.orValue(null)) == int && port.hostPort != 0))
          .map(c, ', ' + c.path + '.ports[].hostPort').join()).join()
  validations:
    {{- range $variable, $rule := dict
      "hostNamespaces" "pods cannot share the host's namespaces"
      "serviceAccounts" "pods must use the service account that is named after the cluster"
      "volumes" (print "volumes must be of type configMap, csi, downwardAPI, emptyDir, ephemeral, "
        "image, persistentVolumeClaim, projected or secret")
      "privileged" "containers cannot be privileged"
      "capabilities" "containers can add only the capabilities CHOWN, FOWNER and NET_BIND_SERVICE"
      "hostPorts" "containers cannot use host ports" }}
    - expression: variables.{{ $variable }} == ''
      message: {{ $rule }}
      messageExpression: >-
        "{{ $rule }}; remove " + variables.{{ $variable }}.substring(2) +
        ", or ask an administrator to install the operator with allowPrivilegedPods=true"
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  {{- with .Values.watchNamespaces }}
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{ toJson . }}
  {{- end }}
{{- end }}

# Three nodes, each in its own zone. cluster.sh substitutes the path of the audit policy, and
# appends node/kind-patches.yaml if the node image was built locally.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
networking: {kubeProxyMode: nftables, podSubnet: 10.244.0.0/16}
nodes:
- role: control-plane
  labels: {topology.kubernetes.io/zone: a}
  extraMounts: [{hostPath: AUDIT, containerPath: /etc/millrace-audit.yaml, readOnly: true}]
- {role: worker, labels: {topology.kubernetes.io/zone: b}}
- {role: worker, labels: {topology.kubernetes.io/zone: c}}
kubeadmConfigPatches:
# Pods run on the control plane, too.
- |
  kind: InitConfiguration
  nodeRegistration: {taints: []}
- |
  kind: ClusterConfiguration
  etcd: {local: {extraArgs: {unsafe-no-fsync: "true"}}}
  # Each has one instance, which would exit if a busy machine delayed the renewal of its lease.
  scheduler: {extraArgs: {leader-elect: "false"}}
  controllerManager:
    extraArgs:
      leader-elect: "false"
      node-monitor-grace-period: 30s
      # By default, a claim whose binding has met a conflict waits for up to 15 seconds.
      pvclaimbinder-sync-period: 2s
  apiServer:
    extraArgs:
      # The first plugin is kubeadm's default, and OpenShift enables the second.
      enable-admission-plugins: NodeRestriction,OwnerReferencesPermissionEnforcement
      audit-policy-file: /etc/millrace-audit.yaml
      audit-log-path: /var/log/kubernetes/audit.log
      audit-log-maxsize: "100"
      audit-log-maxbackup: "1"
    extraVolumes:
    - {name: audit-policy, hostPath: /etc/millrace-audit.yaml, mountPath: /etc/millrace-audit.yaml, readOnly: true, pathType: File}
    - {name: audit-log, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes, pathType: DirectoryOrCreate}
- |
  kind: KubeletConfiguration
  failCgroupV1: false
  serializeImagePulls: false
  # The log check does not follow rotated files.
  containerLogMaxSize: 1Gi

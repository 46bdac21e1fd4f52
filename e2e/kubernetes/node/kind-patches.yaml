- |
  kind: ClusterConfiguration
  imageRepository: e2e.local
# Root may lack CAP_SYS_RESOURCE, which is needed to lower an OOM score.
- |
  kind: KubeletConfiguration
  cgroupDriver: cgroupfs
  cgroupRoot: /kubelet
  oomScoreAdj: 0
- |
  kind: KubeProxyConfiguration
  oomScoreAdj: 0

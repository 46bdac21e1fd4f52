# A kind node image. BASE is the Debian image from build.sh, and root/ adds the Kubernetes files.
ARG BASE
FROM $BASE
COPY root/ /
RUN systemctl enable containerd.service kubelet.service load-images.service pod-network.service dns-relay.service \
 && systemctl mask systemd-udevd.service systemd-logind.service getty.target console-getty.service systemd-firstboot.service \
      systemd-networkd.service systemd-resolved.service systemd-timesyncd.service apt-daily.timer apt-daily-upgrade.timer \
      dpkg-db-backup.timer e2scrub_all.timer fstrim.timer \
 && systemctl set-default multi-user.target && rm -f /etc/machine-id && mkdir -p /var/lib/kubelet /etc/kubernetes/manifests /etc/cni/net.d
ENV container=docker
STOPSIGNAL SIGRTMIN+3
ENTRYPOINT ["/usr/local/bin/entrypoint"]

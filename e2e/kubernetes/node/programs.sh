#!/usr/bin/env bash
# Usage: programs.sh [PROGRAM...]
#
# Installs programs in the cache, by default all that a cluster needs, and prints their directory.
# Kubernetes, kind and helm come from conda-forge if tools/conda.sh works. Otherwise Go compiles
# them, which takes about ten minutes on two cores. The other programs are always compiled:
# conda-forge lacks the volume provisioner, and its etcd and CoreDNS are too old for kubeadm.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
tools=$here/../../../tools
. "$here/../versions.env"

ALL=(kube-apiserver etcd helm kubectl kubeadm kubelet kube-controller-manager kube-scheduler
    kube-proxy coredns local-path-provisioner pause kind)
(($#)) || set -- "${ALL[@]}"

key=$({
    echo "$KUBERNETES_VERSION $KIND_VERSION $HELM_VERSION"
    cat "$here"/go/go.* "$here"/go/*/*.go "$here/pause.c"
} | sha256sum | cut -c 1-16)
directory=$("$tools/cache-dir.sh")/kubernetes/programs-$key
mkdir -p "$directory"
# Lock, so that concurrent callers do not build the same program twice.
exec 8>"$directory/.lock"
flock 8

export CGO_ENABLED=0 GOFLAGS='-buildvcs=false -trimpath'
version=k8s.io/component-base/version
minor=${KUBERNETES_VERSION#v1.}
stamp="-X $version.gitVersion=$KUBERNETES_VERSION -X $version.gitMajor=1 -X $version.gitMinor=${minor%%.*} -X $version.gitTreeState=clean"

# Fails if conda-forge cannot provide the program. The programs need no other file of their
# packages, so the directory stays usable without those.
from_conda_forge() {
    local package prefix
    case $program in
    kubectl) package=(kubernetes-client "${KUBERNETES_VERSION#v}") ;;
    kube*) package=(kubernetes-server "${KUBERNETES_VERSION#v}") ;;
    kind) package=(kubernetes-kind "${KIND_VERSION#v}") ;;
    helm) package=(kubernetes-helm "${HELM_VERSION#v}") ;;
    *) return 1 ;;
    esac
    "$tools/conda.sh" --available && prefix=$("$tools/conda.sh" "${package[@]}") &&
        ln "$prefix/bin/$program" "$directory"
}
from_module() { # package (built at the version that go/go.mod pins)
    (cd "$here/go" && "$tools/go.sh" build -ldflags "-s -w $stamp" -o "$directory/$program.part" "$1")
    mv "$directory/$program.part" "$directory/$program"
}
from_release() { # package@version (built with its own dependencies)
    GOBIN=$directory "$tools/go.sh" install -ldflags "-s -w" "$1"
}

for program in "$@"; do
    [[ -x $directory/$program ]] && continue
    from_conda_forge && continue
    echo "kubernetes: building $program" >&2
    case $program in
    kube*) from_module "k8s.io/kubernetes/cmd/$program" ;;
    etcd) from_module go.etcd.io/etcd/server/v3 ;;
    coredns) from_module ./coredns ;;
    local-path-provisioner) from_module github.com/rancher/local-path-provisioner ;;
    pause) ${CC:-cc} -std=gnu23 -Os -static -o "$directory/pause" "$here/pause.c" ;;
    kind) from_release "sigs.k8s.io/kind@$KIND_VERSION" ;;
    helm) from_release "helm.sh/helm/v4/cmd/helm@$HELM_VERSION" ;;
    *)
        echo "kubernetes: unknown program $program; known: ${ALL[*]}" >&2
        exit 2
        ;;
    esac
done >&2
echo "$directory"

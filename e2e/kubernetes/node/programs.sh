#!/usr/bin/env bash
# Usage: programs.sh [PROGRAM...]
#
# Builds Kubernetes components, etcd, kind and helm from their Go modules unless they are cached,
# and prints the directory that contains them. By default it builds everything that a cluster needs,
# which takes about ten minutes on two cores.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../versions.env"

ALL=(kube-apiserver etcd helm kubectl kubeadm kubelet kube-controller-manager kube-scheduler
    kube-proxy coredns local-path-provisioner pause kind)
(($#)) || set -- "${ALL[@]}"

key=$({
    echo "$KUBERNETES_VERSION $KIND_VERSION $HELM_VERSION"
    cat "$here"/go/go.* "$here"/go/*/*.go "$here/pause.c"
} | sha256sum | cut -c 1-16)
directory=$("$here/../../../tools/cache-dir.sh")/kubernetes/programs-$key
mkdir -p "$directory"
# Lock, so that concurrent callers do not build the same program twice.
exec 8>"$directory/.lock"
flock 8

export CGO_ENABLED=0 GOFLAGS='-buildvcs=false -trimpath'
version=k8s.io/component-base/version
minor=${KUBERNETES_VERSION#v1.}
stamp="-X $version.gitVersion=$KUBERNETES_VERSION -X $version.gitMajor=1 -X $version.gitMinor=${minor%%.*} -X $version.gitTreeState=clean"

from_module() { # package (built at the version that go/go.mod pins)
    (cd "$here/go" && go build -ldflags "-s -w $stamp" -o "$directory/$program.part" "$1") &&
        mv "$directory/$program.part" "$directory/$program"
}
from_release() { # package@version [VARIABLE=VALUE...] (built with its own dependencies)
    local variables=("${@:2}")
    GOBIN=$directory go install -ldflags "-s -w ${variables[*]/#/-X }" "$1"
}

for program in "$@"; do
    [[ -x $directory/$program ]] && continue
    command -v go >/dev/null || {
        echo "kubernetes: Go is needed to build $program: https://go.dev/dl" >&2
        exit 1
    }
    echo "kubernetes: building $program" >&2
    case $program in
    kube*) from_module "k8s.io/kubernetes/cmd/$program" ;;
    etcd) from_module go.etcd.io/etcd/server/v3 ;;
    coredns) from_module ./coredns ;;
    local-path-provisioner) from_module github.com/rancher/local-path-provisioner ;;
    pause) ${CC:-cc} -Os -static -o "$directory/pause" "$here/pause.c" ;;
    kind) from_release "sigs.k8s.io/kind@$KIND_VERSION" ;;
    helm) # `helm template` has no cluster to query, so compile in the Kubernetes version.
        charts=helm.sh/helm/v3/pkg/chartutil.k8sVersion
        from_release "helm.sh/helm/v3/cmd/helm@$HELM_VERSION" "${charts}Major=1" "${charts}Minor=${minor%%.*}"
        ;;
    *)
        echo "kubernetes: unknown program $program; known: ${ALL[*]}" >&2
        exit 2
        ;;
    esac
done >&2
echo "$directory"

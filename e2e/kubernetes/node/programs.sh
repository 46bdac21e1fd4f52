#!/usr/bin/env bash
# node/programs.sh [PROGRAM...]: builds Kubernetes' programs, etcd, kind and helm from their Go modules where they are not in the cache yet,
# and prints the folder they are in. Without a name: all that a cluster needs. About ten minutes on two cores the first time.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../versions.env"

ALL=(kube-apiserver etcd helm kubectl kubeadm kubelet kube-controller-manager kube-scheduler kube-proxy coredns local-path-provisioner pause kind)
(($#)) || set -- "${ALL[@]}"

key=$({
    echo "$KUBERNETES_VERSION $KIND_VERSION $HELM_VERSION"
    cat "$here"/go/go.* "$here"/go/*/*.go "$here/pause.c"
} | sha256sum | cut -c 1-16)
folder=$("$here/../../../tools/cache-dir.sh")/kubernetes/programs-$key
mkdir -p "$folder"
# Two who need a program at the same time build it once.
exec 8>"$folder/.lock"
flock 8

export CGO_ENABLED=0 GOFLAGS='-buildvcs=false -trimpath'
version=k8s.io/component-base/version
minor=${KUBERNETES_VERSION#v1.}
stamp="-X $version.gitVersion=$KUBERNETES_VERSION -X $version.gitMajor=1 -X $version.gitMinor=${minor%%.*} -X $version.gitTreeState=clean"

from_module() { # package: one that go.mod here pins
    (cd "$here/go" && go build -ldflags "-s -w $stamp" -o "$folder/$program.part" "$1") && mv "$folder/$program.part" "$folder/$program"
}
from_release() { # package@version [VARIABLE=VALUE...]: with the dependencies that it was released with
    local variables=("${@:2}")
    GOBIN=$folder go install -ldflags "-s -w ${variables[*]/#/-X }" "$1"
}

for program in "$@"; do
    [[ -x $folder/$program ]] && continue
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
    pause) ${CC:-cc} -Os -static -o "$folder/pause" "$here/pause.c" ;;
    kind) from_release "sigs.k8s.io/kind@$KIND_VERSION" ;;
    helm) # `helm template` asks no cluster which Kubernetes it is for
        charts=helm.sh/helm/v3/pkg/chartutil.k8sVersion
        from_release "helm.sh/helm/v3/cmd/helm@$HELM_VERSION" "${charts}Major=1" "${charts}Minor=${minor%%.*}"
        ;;
    *)
        echo "kubernetes: unknown program $program; known: ${ALL[*]}" >&2
        exit 2
        ;;
    esac
done >&2
echo "$folder"

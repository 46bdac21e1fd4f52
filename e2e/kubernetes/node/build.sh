#!/usr/bin/env bash
# node/build.sh: makes an image for kind's nodes where no registry has one, out of Debian's packages and Kubernetes' Go modules, and prints its
# name. Needs root for debootstrap. The image stays in Docker, under a name that changes with what it is made of.
set -euo pipefail
cd "$(dirname "$0")"
. ../versions.env

programs=$(./programs.sh)
key=$({
    basename "$programs"
    cat build.sh Dockerfile
    find root -type f | sort | xargs cat
} | sha256sum | cut -c 1-12)
node=e2e.local/node:$KUBERNETES_VERSION-$key
if docker image inspect "$node" >/dev/null 2>&1; then
    echo "$node"
    exit
fi
exec 3>&1 >&2
work=$(mktemp -d "$programs/../node.XXXXXX")
trap 'rm -rf "$work"' EXIT

# --- Debian, with systemd and containerd ---------------------------------------------------------------------------
packages=systemd,systemd-sysv,dbus,containerd,runc,containernetworking-plugins,iptables,nftables,conntrack,socat,ethtool,kmod,iproute2,mount,util-linux,procps,hostname,ca-certificates,curl,libseccomp2,jq
base=e2e.local/debian:$(sha256sum <<<"$packages" | cut -c 1-12)
if ! docker image inspect "$base" >/dev/null 2>&1; then
    echo "kubernetes: installing Debian for the nodes"
    # From the mirror that this machine's own apt uses, if it is a Debian.
    mirror=$(apt-get indextargets --format '$(SITE)' 'Created-By: Packages' 'Codename: bookworm' 2>/dev/null | head -n 1)
    debootstrap --variant=minbase --include="$packages" bookworm "$work/debian" ${mirror:+"$mirror"} >"$work/log" || {
        tail -n 20 "$work/log"
        exit 1
    }
    rm -rf "$work"/debian/var/{cache/apt/archives/*.deb,lib/apt/lists/*} "$work"/debian/usr/share/{doc,man,locale,info}/*
    tar -C "$work/debian" -c . | docker import - "$base" >/dev/null
fi

# --- the pods that make a cluster: one static program an image, under the names that kubeadm asks for -----------------
echo "kubernetes: packing the node image"
images=$work/context/root/kind/images
mkdir -p "$images"/{common,control-plane}
wanted=$("$programs/kubeadm" config images list --image-repository e2e.local --kubernetes-version "$KUBERNETES_VERSION")
image() { # folder program [--change LINE]...: packs $work/PROGRAM, in which more than the program may be
    local folder=$1 program=$2 name
    shift 2
    name=$(grep "/$program:" <<<"$wanted") || name=e2e.local/$program:1
    mkdir -p "$work/$program"/{tmp,usr/local/bin}
    ln "$programs/$program" "$work/$program/usr/local/bin/" 2>/dev/null || cp "$(command -v "$program")" "$work/$program/usr/local/bin/"
    tar -C "$work/$program" -c . | docker import --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' "$@" - "$name" >/dev/null
    docker tag "$name" "e2e.local/$program:1"
    docker save -o "$images/$folder/$program.tar" "$name" "e2e.local/$program:1"
}
for program in kube-apiserver kube-controller-manager kube-scheduler etcd; do
    image control-plane "$program"
done
image common coredns --change 'ENTRYPOINT ["/usr/local/bin/coredns"]'
image common pause --change 'ENTRYPOINT ["/usr/local/bin/pause"]' --change 'USER 65535:65535'
image common local-path-provisioner
# It drives nft and iptables: both come along, with the libraries they need.
mkdir "$work/kube-proxy"
docker run --rm "$base" sh -c 'cd /usr/sbin && set -- $PWD/nft $PWD/iptables* $PWD/ip6tables* /usr/lib/*/xtables && tar -ch "$@" $(ldd nft iptables | grep -o "/[^ ]*")' 2>/dev/null |
    tar -C "$work/kube-proxy" -x
image common kube-proxy
# The provisioner makes folders with a shell.
mkdir -p "$work/busybox/bin"
for name in $(busybox --list); do ln -s /usr/local/bin/busybox "$work/busybox/bin/$name"; done
image common busybox

# --- the node ------------------------------------------------------------------------------------------------------
cp -r root Dockerfile "$work/context/"
mkdir -p "$work/context/root/usr/bin"
ln "$programs"/{kubeadm,kubelet,kubectl} "$work/context/root/usr/bin/"
printf %s "$KUBERNETES_VERSION" >"$work/context/root/kind/version"
docker build --quiet --build-arg "BASE=$base" --tag "$node" "$work/context" >"$work/log" 2>&1 || {
    cat "$work/log"
    exit 1
}
echo "$node" >&3

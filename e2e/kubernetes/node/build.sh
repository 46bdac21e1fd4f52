#!/usr/bin/env bash
# Builds a kind node image from Debian packages and the output of programs.sh, for machines that
# cannot reach a registry, and prints its name. Needs root for debootstrap. The tag includes a hash
# of the inputs, and an existing image is reused.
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

# --- Debian with systemd and containerd ---
packages=systemd,systemd-sysv,dbus,containerd,runc,containernetworking-plugins,iptables,nftables,conntrack,socat,ethtool,kmod,iproute2,mount,util-linux,procps,hostname,ca-certificates,curl,libseccomp2,jq
base=e2e.local/debian:$(sha256sum <<<"$packages" | cut -c 1-12)
if ! docker image inspect "$base" >/dev/null 2>&1; then
    echo "kubernetes: installing Debian for the nodes"
    # Use the host's apt mirror if the host runs the same Debian release.
    mirror=$(apt-get indextargets --format '$(SITE)' 'Created-By: Packages' 'Codename: bookworm' 2>/dev/null | head -n 1)
    debootstrap --variant=minbase --include="$packages" bookworm "$work/debian" ${mirror:+"$mirror"} >"$work/log" || {
        tail -n 20 "$work/log"
        exit 1
    }
    rm -rf "$work"/debian/var/{cache/apt/archives/*.deb,lib/apt/lists/*} "$work"/debian/usr/share/{doc,man,locale,info}/*
    tar -C "$work/debian" -c . | docker import - "$base" >/dev/null
fi

# --- System pod images: one static binary each, under the names that kubeadm expects ---
echo "kubernetes: packing the node image"
images=$work/context/root/kind/images
mkdir -p "$images"/{common,control-plane}
kubeadm_images=$("$programs/kubeadm" config images list --image-repository e2e.local --kubernetes-version "$KUBERNETES_VERSION")
loader=$(ldd /bin/sh | grep -o '/[^ ]*/ld-[^ ]*' | head -n 1)
# Builds an image from $work/PROGRAM, which may already contain other files.
image() { # directory program [--change LINE]...
    local directory=$1 program=$2 name
    shift 2
    name=$(grep "/$program:" <<<"$kubeadm_images") || name=e2e.local/$program:1
    mkdir -p "$work/$program"/{tmp,usr/local/bin}
    ln "$programs/$program" "$work/$program/usr/local/bin/" 2>/dev/null || cp "$(command -v "$program")" "$work/$program/usr/local/bin/"
    # conda-forge's programs are position-independent, so they need the dynamic loader. The image of
    # kube-proxy already has the loader that matches its libraries.
    [[ -e $work/$program$loader ]] || install -D "$loader" "$work/$program$loader"
    tar -C "$work/$program" -c . | docker import --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' "$@" - "$name" >/dev/null
    docker tag "$name" "e2e.local/$program:1"
    docker save -o "$images/$directory/$program.tar" "$name" "e2e.local/$program:1"
}
for program in kube-apiserver kube-controller-manager kube-scheduler etcd; do
    image control-plane "$program"
done
image common coredns --change 'ENTRYPOINT ["/usr/local/bin/coredns"]'
image common pause --change 'ENTRYPOINT ["/usr/local/bin/pause"]' --change 'USER 65535:65535'
image common local-path-provisioner
# kube-proxy runs nft and iptables, so its image includes them and their libraries. Without
# /etc/protocols, nft lists "udp" as 17. In its hourly full sync, kube-proxy then fails to recognize
# its own rules, and deletes those of every Service.
mkdir "$work/kube-proxy"
docker run --rm "$base" sh -c 'cd /usr/sbin && set -- $PWD/nft $PWD/iptables* $PWD/ip6tables* /usr/lib/*/xtables /etc/protocols && tar -ch "$@" $(ldd nft iptables | grep -o "/[^ ]*")' 2>/dev/null |
    tar -C "$work/kube-proxy" -x
image common kube-proxy
# The provisioner's helper pod needs a shell to create directories.
mkdir -p "$work/busybox/bin"
for name in $(busybox --list); do ln -s /usr/local/bin/busybox "$work/busybox/bin/$name"; done
image common busybox

# --- The node image ---
cp -r root Dockerfile "$work/context/"
mkdir -p "$work/context/root/usr/bin"
ln "$programs"/{kubeadm,kubelet,kubectl} "$work/context/root/usr/bin/"
printf %s "$KUBERNETES_VERSION" >"$work/context/root/kind/version"
docker build --quiet --build-arg "BASE=$base" --tag "$node" "$work/context" >"$work/log" 2>&1 || {
    cat "$work/log"
    exit 1
}
echo "$node" >&3

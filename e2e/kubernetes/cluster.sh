#!/usr/bin/env bash
# e2e/kubernetes/cluster.sh COMMAND: a real Kubernetes of three nodes in Docker, made by kind.
#   up             makes it, or starts it again; with kind's own node image, or one made here where no registry is reached (NODE=local)
#   load IMAGE...  puts images of Docker's on its nodes
#   stop           stops its nodes: they keep what they have, and take neither memory nor processor time
#   down           deletes it
#   env            prints what a shell needs for kubectl and helm: eval "$(e2e/kubernetes/cluster.sh env)"
set -euo pipefail
cd "$(dirname "$0")"
. versions.env

if [[ ! ${1-} =~ ^(up|load|stop|down|env)$ ]]; then
    sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' cluster.sh >&2
    exit 2
fi

CLUSTER=${CLUSTER:-millrace}
START_SECONDS=240
state=$(../../tools/cache-dir.sh)/kubernetes
mkdir -p "$state"
export KUBECONFIG=$state/$CLUSTER.kubeconfig

# What is not installed is built.
missing=()
for program in kind kubectl helm; do
    command -v "$program" >/dev/null || missing+=("$program")
done
if ((${#missing[@]})); then PATH=$(node/programs.sh "${missing[@]}"):$PATH; fi

quietly() { # what it says matters only when it fails
    local said
    said=$("$@" 2>&1) || {
        echo "$said" >&2
        return 1
    }
}
nodes() { docker ps --all --quiet --filter "label=io.x-k8s.kind.cluster=$CLUSTER" "$@"; }

create() {
    local image=$KIND_NODE_IMAGE
    rm -f "$state/$CLUSTER.nodes"
    cp audit.yaml "$state/audit.yaml"
    sed "s|AUDIT|$state/audit.yaml|" kind.yaml >"$state/kind.yaml"
    if [[ ${NODE-} == local ]] || ! { docker image inspect "$image" || timeout 600 docker pull --quiet "$image"; } >/dev/null 2>&1; then
        echo "kubernetes: the node image is made here" >&2
        image=$(node/build.sh)
        cat node/kind-patches.yaml >>"$state/kind.yaml"
    fi
    quietly kind create cluster --name "$CLUSTER" --config "$state/kind.yaml" --image "$image" --wait "${START_SECONDS}s"
    addresses >"$state/$CLUSTER.nodes"
}

addresses() { nodes | xargs docker inspect --format '{{.NetworkSettings.Networks.kind.IPAddress}} {{.Name}}' | sort -V; }

stop() { nodes --filter status=running | xargs --no-run-if-empty docker stop >/dev/null; }

is_ready() {
    kubectl wait --for=condition=Ready nodes --all --timeout=1s &&
        kubectl -n kube-system rollout status deployment/coredns --timeout=1s &&
        kubectl -n local-path-storage rollout status deployment/local-path-provisioner --timeout=1s
}

up() {
    ./docker.sh
    # One that was not finished.
    grep -q '^[0-9]' "$state/$CLUSTER.nodes" 2>/dev/null || quietly kind delete cluster --name "$CLUSTER"
    if [[ -z $(nodes) ]]; then
        create
    elif [[ $(addresses) != "$(<"$state/$CLUSTER.nodes")" ]]; then
        # Nodes know each other by address, and Docker gives out the lowest that is free: they are to start in this order. Its daemon may have
        # started some in another.
        stop
        cut -d / -f 2 "$state/$CLUSTER.nodes" | xargs --max-args=1 docker start >/dev/null
    fi
    local deadline=$((SECONDS + START_SECONDS)) why
    until why=$(is_ready 2>&1); do
        ((SECONDS < deadline)) || {
            echo "kubernetes: after $START_SECONDS s its nodes, name server and volumes are not ready: $why" >&2
            return 1
        }
        sleep 1
    done
}

case ${1-} in
up) up ;;
load) quietly kind load docker-image --name "$CLUSTER" "${@:2}" ;;
stop) stop ;;
down) quietly kind delete cluster --name "$CLUSTER" ;;
env) printf 'export KUBECONFIG=%q PATH=%q:$PATH\n' "$KUBECONFIG" "${PATH%%:*}" ;;
esac

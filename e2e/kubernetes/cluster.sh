#!/usr/bin/env bash
# Usage: cluster.sh COMMAND
#
# Manages a three-node Kubernetes cluster in Docker with kind.
#
#   up             creates or restarts the cluster; builds the node image locally if it cannot be
#                  pulled, or if NODE=local
#   load IMAGE...  copies Docker images to the nodes
#   stop           stops the nodes and keeps their state
#   down           deletes the cluster
#   env            prints the environment for kubectl and helm: eval "$(cluster.sh env)"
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

# Install the missing tools in the cache.
missing=()
for program in kind kubectl helm; do
    command -v "$program" >/dev/null || missing+=("$program")
done
if ((${#missing[@]})); then PATH=$(node/programs.sh "${missing[@]}"):$PATH; fi

quietly() { # Prints a command's output only if it fails.
    local output
    output=$("$@" 2>&1) || {
        echo "$output" >&2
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
        echo "kubernetes: building the node image locally" >&2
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
    # Delete a cluster whose creation was interrupted.
    grep -q '^[0-9]' "$state/$CLUSTER.nodes" 2>/dev/null || quietly kind delete cluster --name "$CLUSTER"
    if [[ -z $(nodes) ]]; then
        create
    elif [[ $(addresses) != "$(<"$state/$CLUSTER.nodes")" ]]; then
        # The nodes must keep their IP addresses, and Docker assigns the lowest free one, so they
        # have to start in their original order. The Docker daemon may have started some in another
        # order.
        stop
        cut -d / -f 2 "$state/$CLUSTER.nodes" | xargs --max-args=1 docker start >/dev/null
    fi
    local deadline=$((SECONDS + START_SECONDS)) reason
    until reason=$(is_ready 2>&1); do
        ((SECONDS < deadline)) || {
            echo "kubernetes: nodes, DNS or storage not ready after $START_SECONDS s: $reason" >&2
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

#!/usr/bin/env bash
# Usage: REGISTRY=ghcr.io/OWNER release.sh COMMAND
#
# Builds and publishes a release. Files go to target/artifacts, or to OUT. See docs/contributing/releases.md.
#
#   check [TAG]  checks that the chart, the Dockerfile and TAG match the version in Cargo.toml;
#                TAG also needs a dated changelog and, unless it is a pre-release, golden data
#   build        builds the images, their SBOMs, the tarballs and the .deb for this machine's
#                architecture, from source or from the binaries in PROGRAMS
#   push         pushes this architecture's images, and lists them in DIGESTS-ARCHITECTURE
#   package      writes the chart, install.yaml and SHA256SUMS
#   publish      pushes the multi-architecture images and the chart, and lists all pushes in DIGESTS
#   sign         signs the entries of DIGESTS and the file SHA256SUMS, with the workflow's identity
#   announce     creates the GitHub release
set -euo pipefail
cd "$(dirname "$0")/.."

ARCHITECTURES=(amd64 arm64)
CHART_IMAGES=(broker operator gateway streams connect connect-jvm)
IMAGES=("${CHART_IMAGES[@]}" dev)
version=$(tools/version.sh)
out=${OUT:-target/artifacts}
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

fail() {
    echo "release: $*" >&2
    exit 1
}

expect() { # description actual expected
    [[ $2 == "$3" ]] || fail "$1 is '$2', but must be '$3'"
}

check_tag() { # tag
    expect "the tag" "$1" "v$version"
    grep -qx "## $version - [0-9]\{4\}-[0-9][0-9]-[0-9][0-9]" CHANGELOG.md ||
        fail "CHANGELOG.md lacks the heading '## $version - YYYY-MM-DD'"
    [[ $version == *-* || -s e2e/broker/upgrade/golden/$version/data.tar.xz ]] ||
        fail "$version has no golden data: run tools/golden-data.sh"
}

check() { # [tag]
    local chart=charts/millrace/Chart.yaml rust
    (($# == 0)) || check_tag "$1"
    expect "version in $chart" "$(sed -n 's/^version: //p' $chart)" "$version"
    expect "appVersion in $chart" "$(sed -n 's/^appVersion: //p' $chart)" "$version"
    expect "VERSION in Dockerfile" "$(sed -n 's/^ARG VERSION=//p' Dockerfile)" "$version"
    expect "the tag in compose.yaml" \
        "$(sed -n 's/.*MILLRACE_TAG:-\(.*\)}/\1/p' compose.yaml | sort -u)" "$version"
    rust=$(sed -n 's/^channel *= *"\(.*\)"/\1/p' rust-toolchain.toml)
    expect "the Rust version of BUILDER in Dockerfile" \
        "$(sed -n 's/^ARG BUILDER=.*:\([0-9.]*\)-.*/\1/p' Dockerfile)" "$rust"
}

architecture() { docker version --format '{{.Server.Arch}}'; }
# Prints the name of an image for this machine's architecture.
image_for() { echo "$registry/millrace/$1:$version-$(architecture)"; }
ensure_helm() { command -v helm >/dev/null || PATH=$(e2e/kubernetes/node/programs.sh helm):$PATH; }

# Runs a push command, and prints the digest that it reports and the repository, in the format of
# sha256sum. Later steps use only this digest, because a tag can be moved after the push.
push_and_print_digest() { # repository command...
    local output digest
    output=$("${@:2}" 2>&1) || fail "'${*:2}' failed: $output"
    echo "$output" >&2
    digest=$(sed -n 's/.*sha256:\([0-9a-f]\{64\}\).*/\1/p' <<<"$output" | tail -n 1)
    [[ -n $digest ]] || fail "'${*:2}' reported no digest"
    echo "$digest  $1"
}

build() {
    local name container
    if [[ -n ${PROGRAMS-} ]]; then
        if [[ $(realpath "$PROGRAMS") == */debug || $(ldd "$PROGRAMS/millrace") == *librocksdb* ]]; then
            fail "$PROGRAMS has a quick build, which is only for tests: use make build-dist"
        fi
        [[ $(ldd "$PROGRAMS/millrace") == *libgssapi* ]] ||
            fail "$PROGRAMS has a build without Kerberos: use make build-dist KERBEROS=1"
        tools/image-root.sh
        for name in streams connect-jvm; do tools/jvm-image-root.sh "$name"; done
    fi
    # An attestation would turn each image into an index, which `docker manifest create` rejects.
    export BUILDX_NO_DEFAULT_ATTESTATIONS=1
    for name in "${IMAGES[@]}"; do
        docker build --target "$name${PROGRAMS:+-prebuilt}" ${BUILDER:+--build-arg BUILDER} \
            ${NODE_BUILDER:+--build-arg NODE_BUILDER} ${PYTHON_SOURCE:+--build-arg PYTHON_SOURCE} \
            ${JDK_SOURCE:+--build-arg JDK_SOURCE} --tag "$(image_for "$name")" .
    done

    mkdir -p "$out"
    for name in "${IMAGES[@]}"; do
        container=$(docker create "$(image_for "$name")")
        docker cp "$container:/usr/share/doc/millrace/sbom.cdx.json" "$scratch"
        sed "s|millrace\.invalid/|$registry/millrace/|" "$scratch/sbom.cdx.json" \
            >"$out/millrace-$name-$version-linux-$(architecture).cdx.json"
        # The packages have the same binaries as the images.
        case $name in
        broker | operator | gateway | connect)
            docker cp "$container:/opt/millrace/bin" "$scratch"
            ;;
        esac
        docker rm --volumes "$container" >/dev/null
    done

    docker run --rm --network none --entrypoint kafka-topics.sh "$(image_for broker)" --version
    docker run --rm --network none "$(image_for operator)" --help >/dev/null
    docker run --rm --network none "$(image_for gateway)" --help >/dev/null
    docker run --rm --network none "$(image_for dev)" sh -c 'millrace-gateway --version'
    PROGRAMS=$scratch/bin OUT=$out tools/packages.sh
}

push() {
    local name
    mkdir -p "$out"
    for name in "${IMAGES[@]}"; do
        push_and_print_digest "$registry/millrace/$name" docker push "$(image_for "$name")"
    done >"$out/DIGESTS-$(architecture)"
}

package() {
    local values=$scratch/charts/millrace/values.yaml
    ensure_helm
    mkdir -p "$out"
    # Work on a copy of the chart whose default images are the published ones.
    cp -r --parents charts/millrace tools/manifests.sh "$scratch"
    sed -i -e '/^# The registry millrace\.invalid /,/^$/d' \
        -e "s|^  repository: millrace\.invalid/|  repository: $registry/millrace/|" "$values"
    expect "the number of image repositories in values.yaml" \
        "$(grep -cF "repository: $registry/millrace/" "$values")" ${#CHART_IMAGES[@]}
    helm package "$scratch/charts/millrace" --destination "$out"
    "$scratch/tools/manifests.sh" - | sed '/^#/s|manifests/install|install|' >"$out/install.yaml"
    (cd "$out" && sha256sum install.yaml millrace*[-_]"$version"[-_.]* >SHA256SUMS)
}

publish() {
    local name architecture file repository digest images
    ensure_helm
    for architecture in "${ARCHITECTURES[@]}"; do
        for file in {millrace,millracectl}"-$version-linux-$architecture.tar.gz" \
            "millrace-broker-$version-linux-$architecture.cdx.json" \
            "millrace_${version}_$architecture.deb"; do
            grep -qF "$file" "$out/SHA256SUMS" ||
                fail "$out/SHA256SUMS lacks $file: run build on $architecture, then package"
        done
        cat "$out/DIGESTS-$architecture" >>"$scratch/DIGESTS" || fail "run push on $architecture"
    done

    # Combine the images that the build jobs pushed into one index for each name.
    for name in "${IMAGES[@]}"; do
        repository=$registry/millrace/$name
        images=()
        for architecture in "${ARCHITECTURES[@]}"; do
            digest=$(grep -m 1 " $repository\$" "$out/DIGESTS-$architecture") ||
                fail "$out/DIGESTS-$architecture lacks $repository: run push on $architecture"
            images+=("$repository@sha256:${digest%% *}")
        done
        docker manifest create --amend "$repository:$version" "${images[@]}"
        push_and_print_digest "$repository" docker manifest push --purge "$repository:$version" \
            >>"$scratch/DIGESTS"
    done

    push_and_print_digest "$registry/charts/millrace" \
        helm push "$out/millrace-$version.tgz" "oci://$registry/charts" >>"$scratch/DIGESTS"
    mv "$scratch/DIGESTS" "$out"
}

# Signing is keyless: cosign exchanges the workflow's OIDC token for a short-lived certificate.
sign() {
    local digest repository
    [[ -s $out/DIGESTS ]] || fail "$out/DIGESTS is missing: run publish"
    while read -r digest repository; do
        cosign sign --yes "$repository@sha256:$digest" </dev/null
    done <"$out/DIGESTS"
    cosign sign-blob --yes --bundle "$out/SHA256SUMS.sigstore.json" "$out/SHA256SUMS"
}

announce() {
    local options=()
    [[ -s $out/SHA256SUMS.sigstore.json ]] || fail "$out/SHA256SUMS has no signature: run sign"
    cat >"$scratch/notes.md" <<END
\`\`\`sh
helm install millrace oci://$registry/charts/millrace --version $version \\
    --namespace millrace-system --create-namespace
docker pull $registry/millrace/broker:$version
\`\`\`

CHANGELOG.md lists the changes. docs/contributing/releases.md shows how to verify the signatures.
END
    [[ $version != *-* ]] || options+=(--prerelease)
    gh release create "v$version" --verify-tag --title "Millrace $version" "${options[@]}" \
        --notes-file "$scratch/notes.md" \
        "$out"/SHA256SUMS{,.sigstore.json} "$out/install.yaml" "$out"/millrace*[-_]"$version"[-_.]*
}

case ${1-} in
check) check "${@:2}" ;;
build | push | package | publish | sign | announce)
    [[ -n ${REGISTRY-} ]] || fail "REGISTRY is not set: set it to a prefix such as ghcr.io/OWNER"
    # Image names must be lowercase, but GitHub account names need not be.
    registry=${REGISTRY,,}
    check
    "$1"
    ;;
*)
    sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' tools/release.sh >&2
    exit 2
    ;;
esac

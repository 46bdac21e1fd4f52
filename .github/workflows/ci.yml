# Tests every change, and publishes a release for a tag. See docs/contributing/releases.md.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  # A manual run also builds the release, but publishes nothing.
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CARGO_INCREMENTAL: "0"
  # Where the images and the chart are published. Only ghcr.io ever receives the workflow's token.
  REGISTRY: ${{ vars.REGISTRY || format('ghcr.io/{0}', github.repository_owner) }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check the tag's version, changelog and golden data
        if: github.ref_type == 'tag'
        run: tools/release.sh check "$GITHUB_REF_NAME"
      - uses: ./.github/actions/prepare
      - run: .ci/run

  kubernetes:
    uses: ./.github/workflows/verify.yml
    with:
      suites: >-
        kubernetes-chart kubernetes-crds kubernetes-install kubernetes-changes
        kubernetes-scaling kubernetes-pools kubernetes-security kubernetes-gateway
      shards: '["1/1"]'

  # Builds without caches, so that a release depends only on the tagged source.
  build:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    needs: [test, kubernetes]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      # The licenses for the tarballs and the .deb are collected on the runner.
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      # The programs are compiled in Docker, so the version of the runner's GCC does not matter.
      - run: make deps console CXX=g++
      - run: tools/release.sh build
        env:
          MAINTAINER: >-
            ${{ vars.MAINTAINER || format('{0} <{1}+{0}@users.noreply.github.com>',
            github.repository_owner, github.repository_owner_id) }}
      # The dependencies are computed on the runner, whose libraries are newer.
      - name: Check that the .deb installs on the oldest supported Debian
        run: |
          docker run --rm --volume "$PWD/target/artifacts:/artifacts:ro" debian:12 sh -ec \
            'apt-get update; apt-get install --yes /artifacts/*.deb; millrace --version'
      - name: Push the images
        if: github.event_name == 'push'
        env:
          LOGIN: ${{ secrets.REGISTRY_USERNAME || github.actor }}
          PASSWORD: >-
            ${{ secrets.REGISTRY_PASSWORD
            || startsWith(env.REGISTRY, 'ghcr.io/') && github.token || '' }}
        run: |
          docker login "${REGISTRY%%/*}" --username "$LOGIN" --password-stdin <<<"$PASSWORD"
          tools/release.sh push
      - uses: actions/upload-artifact@v6
        with:
          name: archive-${{ matrix.runner }}
          path: target/artifacts
          if-no-files-found: error
          overwrite: true
          retention-days: 7

  publish:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      # Only this job can sign. The build job cannot, because it runs dependencies' build scripts.
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: e2e/kubernetes/node/go/go.mod
          cache: false
      - name: Use the pinned helm instead of the runner's
        run: e2e/kubernetes/node/programs.sh helm >>"$GITHUB_PATH"
      # This action has no tag for its major version.
      - uses: sigstore/cosign-installer@v4.1.2
      - uses: actions/download-artifact@v7
        with:
          pattern: archive-*
          merge-multiple: true
          path: target/artifacts
      - run: tools/release.sh package
      - name: Publish the images and the chart
        env:
          LOGIN: ${{ secrets.REGISTRY_USERNAME || github.actor }}
          PASSWORD: >-
            ${{ secrets.REGISTRY_PASSWORD
            || startsWith(env.REGISTRY, 'ghcr.io/') && github.token || '' }}
        run: |
          docker login "${REGISTRY%%/*}" --username "$LOGIN" --password-stdin <<<"$PASSWORD"
          helm registry login "${REGISTRY%%/*}" --username "$LOGIN" --password-stdin <<<"$PASSWORD"
          tools/release.sh publish
      # cosign pushes the signatures with Docker's login.
      - run: tools/release.sh sign
      - name: Attest the provenance of the images and the chart
        uses: actions/attest-build-provenance@v4
        with:
          subject-checksums: target/artifacts/DIGESTS
      - name: Attest the provenance of the release's files
        uses: actions/attest-build-provenance@v4
        with:
          subject-checksums: target/artifacts/SHA256SUMS
      # This step comes last, so that no release appears without signatures and provenance.
      - run: tools/release.sh announce
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

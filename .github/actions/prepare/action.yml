name: Prepare the runner
description: Frees disk space, installs the build dependencies and restores the caches.

runs:
  using: composite
  steps:
    - name: Free disk space
      shell: bash
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
    - uses: actions/setup-node@v6
      with:
        node-version: 24
        cache: npm
        cache-dependency-path: services/gateway/console/package-lock.json
    - name: Install the build dependencies
      shell: bash
      run: make deps
    # Cargo's target directory is not cached: it alone would fill the repository's 10 GB quota.
    # The image version is in the key because RocksDB is rebuilt when the C++ compiler changes.
    - name: Read the runner's image version
      id: runner
      shell: bash
      run: echo "image=${ImageVersion-}" >>"$GITHUB_OUTPUT"
    - uses: actions/cache@v5
      with:
        path: |
          ~/.cargo/registry/cache
          ~/.cargo/registry/index
          ~/.cache/millrace/conda
          ~/.cache/millrace/rocksdb-*
          ~/.cache/millrace/tools
        key: >-
          ${{ github.job }}-${{ steps.runner.outputs.image }}-${{
          hashFiles('Cargo.lock', 'broker/rocksdb/build/**', 'tools/tool.sh') }}
        restore-keys: ${{ github.job }}-${{ steps.runner.outputs.image }}-

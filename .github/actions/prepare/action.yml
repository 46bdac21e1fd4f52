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
        node-version: 26
        cache: npm
        cache-dependency-path: services/gateway/console/package-lock.json
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: mamba-org/setup-micromamba@v2
    # Cargo's target directory is not cached: it alone would fill the repository's 10 GB quota.
    - uses: actions/cache@v5
      with:
        path: |
          ~/.cargo/registry/cache
          ~/.cargo/registry/index
          ~/.cache/millrace/conda
          ~/.cache/millrace/rocksdb-*
          ~/.cache/millrace/tools
        key: >-
          ${{ github.job }}-${{
          hashFiles('Cargo.lock', 'broker/rocksdb/build/**', 'tools/gcc.sh', 'tools/tool.sh') }}
        restore-keys: ${{ github.job }}-
    - name: Install GCC, because the runner's is too old
      shell: bash
      run: tools/gcc.sh >>"$GITHUB_PATH"
    - name: Install the other build dependencies
      shell: bash
      run: make deps

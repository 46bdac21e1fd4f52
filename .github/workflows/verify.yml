# Runs every suite of `make verify` each night, in shards. ci.yml runs some of them for each change.
name: Verify

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
    inputs:
      suites:
        type: string
        required: true
      shards:
        type: string
        required: true

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: "0"

jobs:
  verify:
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(inputs.shards || '["1/6", "2/6", "3/6", "4/6", "5/6", "6/6"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - name: Use the pinned Maven instead of the runner's
        run: |
          home=$(services/mvnw --batch-mode --version | sed -n 's/^Maven home: //p')
          chmod +x "$home/bin/mvn"
          echo "$home/bin" >>"$GITHUB_PATH"
      - uses: actions/cache@v5
        with:
          path: ~/.cache/millrace/kubernetes/programs-*
          key: programs-${{ hashFiles('e2e/kubernetes/versions.env', 'e2e/kubernetes/node/**') }}
      - name: Use the pinned kind, kubectl and helm instead of the runner's
        run: e2e/kubernetes/node/programs.sh kind kubectl helm >>"$GITHUB_PATH"
      # Network and disk faults need root. FORCE=1 also runs the suites that the committed record
      # lists as passed.
      - name: Run the suites
        env:
          SHARD: ${{ matrix.shard }}
          SUITES: ${{ inputs.suites }}
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" make verify FORCE=1
      - name: Make the caches and the logs readable again
        if: always()
        run: sudo chown --recursive "$USER" ~/.cache ~/.cargo target /tmp/verify-* || true
      - name: Save the logs
        if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: verify-logs-${{ strategy.job-index }}-${{ github.run_attempt }}
          path: |
            target/verify
            /tmp/verify-*/**/*.log
          retention-days: 7

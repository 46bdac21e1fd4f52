#!/usr/bin/env bash
# Regenerates services/.mvn/checksums/checksums.sha256 after a change to a pom.xml. Review the diff:
# the checksum of a file that was already listed must not change.
set -euo pipefail
cd "$(dirname "$0")/../services"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# A profile can change the versions that Maven selects, so the build runs without and with it.
for profile in '!kubernetes' kubernetes,kafka-tests; do
    # New downloads are checked against the repository's SHA-1, because few have a SHA-256 there.
    ./mvnw --batch-mode --quiet -P "$profile" -Daether.checksums.checksumAlgorithms=SHA-1 \
        -Daether.trustedChecksumsSource.summaryFile.basedir="$scratch" \
        -Daether.artifactResolver.postProcessor.trustedChecksums.record=true \
        -Dmaven.test.failure.ignore=true clean spotless:apply package
done
LC_ALL=C sort -k 2 "$scratch/checksums.sha256" >.mvn/checksums/checksums.sha256

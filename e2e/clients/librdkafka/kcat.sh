#!/usr/bin/env bash
# Compatibility checks for kcat. KCAT is the command that runs it.
#
# Usage: kcat.sh BOOTSTRAP PEER
set -uo pipefail
bootstrap=$1 peer=$2
read -ra kcat <<<"${KCAT:-kcat}"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
passed=0 failed=0
prefix=kcat-$(date +%s%N)

run_kcat() { timeout 60 "${kcat[@]}" -b "$bootstrap" "$@" 2>"$scratch/err"; }

check() { # description expected actual
    if [[ $2 == "$3" ]]; then
        passed=$((passed + 1))
        echo "ok $1"
    else
        failed=$((failed + 1))
        echo "FAIL $1: expected $(head -c 200 <<<"$2" | tr '\n' '|'), got $(head -c 200 <<<"$3" | tr '\n' '|') $(tail -n 1 "$scratch/err" | cut -c 1-200)"
    fi
}

echo "# $("${kcat[@]}" -V 2>&1 | grep -o 'Version.*') against $peer"
for compression in none gzip snappy lz4 zstd; do
    topic=$prefix-$compression
    seq 1 500 | sed 's/.*/key&:value&/' >"$scratch/lines"
    run_kcat -P -t "$topic" -p 0 -K : -z "$compression" -H name=first -H name=second <"$scratch/lines"
    check "$compression: keys, values and order are preserved" "$(cat "$scratch/lines")" \
        "$(run_kcat -C -t "$topic" -p 0 -o beginning -e -q -f '%k:%s\n')"
    check "$compression: duplicate header keys keep their order" "name=first,name=second" \
        "$(run_kcat -C -t "$topic" -p 0 -o beginning -c 1 -q -f '%h\n')"
done
topic=$prefix-none
check "offsets begin at 0 and are consecutive" "$(seq 0 499)" "$(run_kcat -C -t "$topic" -p 0 -o beginning -e -q -f '%o\n')"
check "a negative offset reads the last five records" "$(seq 496 500 | sed 's/^/value/')" "$(run_kcat -C -t "$topic" -p 0 -o -5 -e -q)"
check "a given number of records is read from a given offset" "$(seq 101 110 | sed 's/^/value/')" "$(run_kcat -C -t "$topic" -p 0 -o 100 -c 10 -q)"
check "reading from an early timestamp returns all records" 500 "$(run_kcat -C -t "$topic" -p 0 -o s@1000 -e -q | wc -l)"
check "the earliest and latest offsets can be queried" "$topic [0] offset 0|$topic [0] offset 500" \
    "$(run_kcat -Q -t "$topic:0:-2" | tr -d '\n')|$(run_kcat -Q -t "$topic:0:-1" | tr -d '\n')"
check "null values are read back as null" "2 -1" "$(
    printf 'k:\nk:v\n' | run_kcat -P -t "$prefix-null" -p 0 -K : -Z >/dev/null
    run_kcat -C -t "$prefix-null" -p 0 -o beginning -e -q -f '%S ' | awk '{print NF, $1}'
)"
head -c 900000 /dev/urandom >"$scratch/large"
run_kcat -P -t "$prefix-large" -p 0 "$scratch/large"
run_kcat -C -t "$prefix-large" -p 0 -o beginning -c 1 -q -f '%s' >"$scratch/received"
check "a 900 kB record is read back unchanged" "$(cksum <"$scratch/large")" "$(cksum <"$scratch/received")"
check "metadata lists the broker and the topic with its partition" "1 1" \
    "$(run_kcat -L -t "$topic" | awk '/broker .* at /{b++} /partition 0, leader/{p++} END {print b+0, p+0}')"
printf 'x\n' | run_kcat -P -t "$prefix-idempotent" -p 0 -X enable.idempotence=true
check "an idempotent producer can write" x "$(run_kcat -C -t "$prefix-idempotent" -p 0 -o beginning -e -q)"

echo "$passed checks passed, $failed failed"
((failed == 0 && passed > 0))

# Sourced by run.sh. Runs a Kafka broker and a Millrace broker side by side, manages their topics,
# and waits for their background work. The topic functions act on the broker that use_broker chose.
# shellcheck disable=SC2034,SC2154 # shares variables with run.sh and peers.sh

declare -A BROKER_PIDS=() BROKER_ADDRESSES=()
trap 'kill_brokers; cleanup' EXIT

# Brokers are idle once they use at most IDLE_TICKS of CPU time each in IDLE_WINDOW_SECONDS.
IDLE_TICKS=2 IDLE_WINDOW_SECONDS=0.5 IDLE_TIMEOUT_SECONDS=10
DELETE_TIMEOUT_SECONDS=90 CREATE_TIMEOUT_SECONDS=60

# By default, Kafka removes a deleted topic's files a minute later, during another measurement.
KAFKA_SETTINGS=$'log.segment.delete.delay.ms=1000\nlog.initial.task.delay.ms=1000'

# Disable the shared readiness check. Startup time is measured, so no other client may connect
# first.
await_peer() { :; }

# Returns when the broker has acknowledged its first record.
start_broker() { # kafka|millrace
    local PEER_SETTINGS=${PEER_SETTINGS-}
    [[ $1 != kafka ]] || PEER_SETTINGS+=$'\n'$KAFKA_SETTINGS
    rm -rf "$WORK/$1/data"
    start_peer "$1" "$WORK/$1"
    BROKER_PIDS[$1]=$PEER_PID BROKER_ADDRESSES[$1]=$PEER_ADDRESS
    python3 "$HERE/first_produce.py" "$PEER_ADDRESS" "$START_SECONDS" "$PEER_PID" ||
        die "$1 did not acknowledge a record: $(tail -n 5 "$WORK/$1/server.log")"
}

use_broker() { # kafka|millrace
    PEER_PID=${BROKER_PIDS[$1]} PEER_ADDRESS=${BROKER_ADDRESSES[$1]}
    kill -0 "$PEER_PID" 2>/dev/null || die "$1 has exited: $(tail -n 5 "$WORK/$1/server.log")"
}

# The data is discarded, so skip the clean shutdown, which is slow for Kafka with many partitions.
kill_brokers() {
    local broker
    for broker in "${!BROKER_PIDS[@]}"; do
        { kill -9 "${BROKER_PIDS[$broker]}" && wait "${BROKER_PIDS[$broker]}"; } 2>/dev/null || true
        rm -rf "$WORK/$broker/data"
    done
    BROKER_PIDS=() PEER_PID=''
}

# Returns when every partition serves requests. Kafka reports leaders before that.
create_topic() { # topic partitions; uses the caller's $system
    local config=() deadline=$((SECONDS + CREATE_TIMEOUT_SECONDS))
    [[ $system != kafka-synced ]] || config=(--config flush.messages=1)
    timeout 60 "$TOOLS" kafka-topics --bootstrap-server "$PEER_ADDRESS" --create --topic "$1" --partitions "$2" "${config[@]}" >/dev/null
    until (($(count_serving "$1") == $2)); do
        ((SECONDS < deadline)) || die "$system does not serve $2 partitions of $1"
        sleep 0.2
    done
}

# Prints the number of partitions of a topic whose leader responds.
count_serving() { { timeout 20 "$TOOLS" kafka-get-offsets --bootstrap-server "$PEER_ADDRESS" --topic "$1" 2>/dev/null || true; } | grep -c "^$1:" || true; }

delete_topic() { timeout 60 "$TOOLS" kafka-topics --bootstrap-server "$PEER_ADDRESS" --delete --topic "$1" >/dev/null; }

# Evicts an old topic from the page cache. Millrace's shared log stays cached: it holds none of the
# topic's records, and evicting it would slow down the producers of the next round.
evict_topic() { # topic; uses the caller's $system
    local folders=("$WORK/millrace/data/families")
    [[ $system == millrace ]] || folders=("$WORK/kafka/data/$1"-*)
    sync_disk
    python3 "$HERE/drop_page_cache.py" "${folders[@]}"
}

# Prints the total CPU time of the processes in clock ticks.
cpu_ticks() { # pid...
    local pid
    for pid; do cat "/proc/$pid/stat"; done | awk '{ sub(/.*\) /, ""); ticks += $12 + $13 } END { print ticks + 0 }'
}

process_age_ms() { # pid
    awk -v hz="$(getconf CLK_TCK)" '
        FNR == NR { now = $1; next }
        { sub(/.*\) /, ""); printf "%.0f", (now - $20 / hz) * 1000 }' /proc/uptime "/proc/$1/stat"
}

# Prints the total bytes written to the block device, or nothing if WORK is not on one. The
# per-process counter is unsuitable because it counts whole dirty pages, even if little of them
# changed.
device_written_bytes() { awk '{ printf "%.0f", $7 * 512 }' "/sys/dev/block/$(stat -c '%Hd:%Ld' "$WORK")/stat" 2>/dev/null || true; }

sync_disk() { timeout 60 sync -f "$WORK" || true; }

# Waits until all writes are on disk and the brokers are idle. The window includes a sync, so a
# broker that only waits for the disk does not look idle.
settle() { # pid...
    local before deadline
    sync_disk
    deadline=$((SECONDS + IDLE_TIMEOUT_SECONDS))
    while ((SECONDS < deadline)); do
        before=$(cpu_ticks "$@")
        sync_disk
        sleep "$IDLE_WINDOW_SECONDS"
        (($(cpu_ticks "$@") - before > IDLE_TICKS * $#)) || return 0
    done
    log "still busy after $IDLE_TIMEOUT_SECONDS seconds: pid $*"
}

has_deleted_files() {
    compgen -G "$WORK/millrace/data/families/trash/*" >/dev/null || compgen -G "$WORK/kafka/data/*-delete" >/dev/null
}

# Waits until the files of deleted topics are removed and the disk syncs quickly again.
wait_for_idle_disk() {
    local deadline=$((SECONDS + DELETE_TIMEOUT_SECONDS))
    settle "${BROKER_PIDS[@]}"
    while has_deleted_files && ((SECONDS < deadline)); do sleep 0.2; done
    ! has_deleted_files || log "deleted topics still have files after $DELETE_TIMEOUT_SECONDS seconds"
    sync_disk
    # This takes up to 30 seconds on a busy disk, which is too long for a trial.
    [[ $SCALE == 0.* ]] || python3 "$HERE/wait_for_disk.py" "$WORK"
}

#!/usr/bin/env bash
# Usage: run.sh PEER [--bootstrap ADDRESS] [--only CLIENT[,CLIENT...]]
#
# Runs the compatibility checks of real Kafka clients against one broker.
#
# PEER is one of:
#   kafka      start Apache Kafka, downloaded from Maven
#   millrace   start target/release/millrace, or the binary in $MILLRACE
#   install    only install the clients' dependencies, and fail if that is not possible
# With --bootstrap, no broker is started and PEER is only a label.
#
# CLIENT is one of:
#   java, librdkafka, kcat, kafka-python, tools
#              the default selection
#   aiokafka, kafkajs, platformatic, franz-go, sarama, kafka-go, rdkafka, c
#              other client libraries
#   streams, connect
#              Kafka Streams and Kafka Connect
#   groups, cluster-tools
#              Kafka's tools for consumer groups and for cluster administration
#   newer-java, newer-librdkafka, newer-tools
#              group.protocol=consumer (KIP-848); `newer` selects all three
#   members    different client libraries in one group; starts its own broker
#   all        every client except members
#
# Environment:
#   CHECKS            run only the checks whose description starts with this text, such as
#                     `transactions`; the shell, C and Rust programs ignore it
#   CLIENT_SECONDS    timeout for each client (default 900)
#   MEMBERS_SECONDS   timeout for members (default 3600)
#   KEEP=1            keep the broker's data and the clients' output
#   RESULTS           file to which one line per client is appended (see matrix.py)
#
# The exit code is nonzero if a check fails that is not listed in gaps.txt, or if a client times
# out or runs no checks.
set -euo pipefail

CLIENTS_HOME=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$CLIENTS_HOME/../peers/peers.sh"
. "$CLIENTS_HOME/install.sh"
CLIENT_SECONDS=${CLIENT_SECONDS:-900}
CLIENTS=java,librdkafka,kcat,kafka-python,tools
MEMBERS_SECONDS=${MEMBERS_SECONDS:-3600}
NEWER=newer-java,newer-librdkafka,newer-tools
LIBRARIES=aiokafka,kafkajs,platformatic,franz-go,sarama,kafka-go,rdkafka,c
FRAMEWORKS=streams,connect
OPTIONAL=$LIBRARIES,$FRAMEWORKS,groups,cluster-tools,$NEWER

# With the consumer group protocol, the broker sets the heartbeat interval. Shorten it from the
# default of 5 seconds, because every rebalance step waits for a heartbeat. Also look for timed-out
# transactions more often than every 10 seconds.
eval "shared_$(declare -f settings)"
settings() {
    shared_settings "$@"
    printf '%s\n' group.consumer.heartbeat.interval.ms=500 \
        group.consumer.min.heartbeat.interval.ms=500 \
        transaction.abort.timed.out.transaction.cleanup.interval.ms=500
}

usage() {
    sed -n '2,/^set /s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" >&2
    exit 2
}

peer=${1-}
[[ -n $peer && $peer != -* ]] || usage
shift
bootstrap='' only=$CLIENTS
while (($#)); do
    case $1 in
    --bootstrap) bootstrap=${2:?"--bootstrap needs an address"} && shift 2 ;;
    --only) only=${2:?"--only needs a list of clients"} && shift 2 ;;
    *) usage ;;
    esac
done
only=,$only,
only=${only//,newer,/,$NEWER,}
only=${only//,all,/,$CLIENTS,$OPTIONAL,}
only=${only#,} only=${only%,}
for client in ${only//,/ }; do
    [[ ,$CLIENTS,$OPTIONAL,members, == *,$client,* ]] ||
        die "unknown client $client; expected one of $CLIENTS,$OPTIONAL,members"
done

scratch=$(mktemp -d "${TMPDIR:-/tmp}/millrace-clients.XXXXXX")
client_pid=
cleanup() {
    [[ -z $client_pid ]] || kill "$client_pid" 2>/dev/null || true
    stop_peer
    if [[ -n ${KEEP-} ]]; then echo "kept: $scratch"; else rm -rf "$scratch"; fi
}
trap cleanup EXIT
trap 'exit 130' INT TERM

# Installs the selected clients up front. An installer that fails inside a command substitution in
# another command's arguments would not stop this script.
prepare() {
    kafka_jars
    for name in ${only//,/ }; do
        case $name in
        java | newer-java | members) java_classes >/dev/null || exit ;;
        librdkafka | kafka-python | aiokafka)
            python_environment "$CLIENTS_HOME/$name" >/dev/null || exit
            ;;
        newer-librdkafka) python_environment "$CLIENTS_HOME/librdkafka" >/dev/null || exit ;;
        kafkajs | platformatic) node_command "$(node_programs)" >/dev/null || exit ;;
        franz-go | sarama | kafka-go) go_program "$name" >/dev/null || exit ;;
        rdkafka) rdkafka_program >/dev/null || exit ;;
        streams | connect) framework_classes >/dev/null || exit ;;
        esac
    done
}

prepare
if [[ $peer == install ]]; then
    exit
fi

failed=() total_passed=0
# Runs one client program, prints its output and records the result.
run_client() { # name command...
    local name=$1 code=0 start=$SECONDS timeout_s=$CLIENT_SECONDS
    [[ $name != members ]] || timeout_s=$MEMBERS_SECONDS
    shift
    echo "== $name against $peer"
    # Run in the background so that this script handles signals immediately.
    timeout -k 10 "$timeout_s" "$@" >"$scratch/$name.out" 2>"$scratch/$name.err" </dev/null &
    client_pid=$!
    wait "$client_pid" || code=$?
    client_pid=
    cat "$scratch/$name.out"
    local passed gaps=0
    passed=$(grep -c '^ok ' "$scratch/$name.out" || true)
    total_passed=$((total_passed + passed))
    if [[ $peer == millrace ]]; then
        gaps=$(known_gaps "$name" "$scratch/$name.out") || code=$?
        # The client passes if every failed check is a known gap.
        ((code != 1 || gaps == 0 || gaps != $(grep -c '^FAIL ' "$scratch/$name.out"))) ||
            code=0
    fi
    if ((code == 124 || code == 137)); then
        echo "FAIL $name: timed out after $timeout_s seconds"
    fi
    if ((code == 0 && passed == 0)); then
        echo "FAIL $name: no checks ran"
        code=1
    fi
    if ((code != 0)); then
        failed+=("$name")
        [[ -s $scratch/$name.err ]] && echo "-- last lines of $name's stderr:" &&
            tail -n 20 "$scratch/$name.err" | cut -c 1-300
    fi
    echo "== $name: $passed checks passed, $gaps known gaps, $((SECONDS - start)) s"
    # Each client prints its name and version as `# NAME VERSION against PEER`.
    [[ -z ${RESULTS-} ]] || printf '%s\t%s\t%s\t%s\t%s\t%s\n' "$name" "$peer" \
        "$(sed -n 's/^# \(.*\) against .*/\1/p' "$scratch/$name.out" | head -n 1)" \
        "$passed" "$gaps" "$code" >>"$RESULTS"
}

# Prints the number of the client's failed checks that gaps.txt lists. Fails if a listed check
# passes, because its entry is then out of date.
known_gaps() { # name output
    local client description reason known=0 code=0
    while IFS='|' read -r client description reason; do
        [[ $client == "$1" ]] || continue
        if grep -qxF "ok $description" "$2"; then
            echo "FAIL gaps.txt: this check now passes; remove its entry: $description" >&2
            code=3
        elif grep -F "FAIL $description: " "$2" | grep -q '^FAIL '; then
            echo "known gap: $description: $reason" >&2
            known=$((known + 1))
        fi
    done < <(grep -v '^#' "$CLIENTS_HOME/gaps.txt" | sed 's/ *| */|/g')
    echo "$known"
    return "$code"
}

given_bootstrap=$bootstrap
if [[ -z $bootstrap && $only != members ]]; then
    start_peer "$peer" "$scratch/$peer"
    bootstrap=$PEER_ADDRESS
fi
for name in ${only//,/ }; do
    case $name in
    java | newer-java)
        if [[ $name == java ]]; then class=Clients; else class=NewerClients; fi
        run_client "$name" java -Xmx256M -XX:+UseSerialGC \
            -Dlog4j2.configurationFile="$PEERS_HOME/log4j2-tools.yaml" \
            -cp "$(java_classes):$KAFKA_JARS/*" "$class" "$bootstrap" "$peer"
        ;;
    kcat)
        kcat=$(kcat_command)
        if [[ -z $kcat ]]; then
            echo "== kcat: FAILED; it is not installed and its Debian package is unavailable"
            failed+=(kcat)
        else
            run_client kcat env KCAT="$kcat" "$CLIENTS_HOME/librdkafka/kcat.sh" "$bootstrap" "$peer"
        fi
        ;;
    librdkafka | kafka-python | aiokafka)
        run_client "$name" "$(python_environment "$CLIENTS_HOME/$name")/bin/python" \
            "$CLIENTS_HOME/$name/clients.py" "$bootstrap" "$peer"
        ;;
    kafkajs | platformatic)
        programs=$(node_programs)
        run_client "$name" "$(node_command "$programs")" \
            "$programs/$name/clients.mjs" "$bootstrap" "$peer"
        ;;
    franz-go | sarama | kafka-go) run_client "$name" "$(go_program "$name")" "$bootstrap" "$peer" ;;
    rdkafka) run_client rdkafka "$(rdkafka_program)" "$bootstrap" "$peer" ;;
    c)
        program=$(c_program)
        if [[ -z $program ]]; then
            echo "== c: FAILED; no C compiler, or Debian's librdkafka-dev package is unavailable"
            failed+=(c)
        else
            # shellcheck disable=SC2086 # $program is a command with arguments.
            run_client c $program "$bootstrap" "$peer"
        fi
        ;;
    streams | connect)
        if [[ $name == streams ]]; then class=WordCount; else class=FileConnectors; fi
        run_client "$name" java -Xmx512M -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
            -Dlog4j2.configurationFile="$PEERS_HOME/log4j2-tools.yaml" \
            -cp "$(framework_classes):$(framework_jars)/*" "$class" "$bootstrap" "$peer" "$scratch"
        ;;
    newer-librdkafka)
        run_client "$name" "$(python_environment "$CLIENTS_HOME/librdkafka")/bin/python" \
            "$CLIENTS_HOME/librdkafka/newer.py" "$bootstrap" "$peer"
        ;;
    members)
        tools_java="java -Xmx128M -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
        tools_java+=" -Dlog4j2.configurationFile=$PEERS_HOME/log4j2-tools.yaml"
        tools_java+=" -cp $(java_classes):$KAFKA_JARS/*"
        members=("administrator=$tools_java Administrator" "java=$tools_java GroupMember")
        for library in librdkafka kafka-python; do
            members+=("$library=$(python_environment "$CLIENTS_HOME/$library")/bin/python $CLIENTS_HOME/$library/member.py")
        done
        franz_go=$(franz_go_member) kafkajs=$(kafkajs_member)
        if [[ -n $franz_go ]]; then
            members+=("franz-go=$franz_go")
        else
            echo "== members: FAILED; franz-go needs Go"
            failed+=(members/franz-go)
        fi
        if [[ -n $kafkajs ]]; then
            members+=("kafkajs=node $kafkajs/member.js")
        else
            echo "== members: FAILED; KafkaJS needs npm"
            failed+=(members/kafkajs)
        fi
        mkdir -p "$scratch/members"
        run_client members "$(python_environment "$CLIENTS_HOME/groups")/bin/python" \
            "$CLIENTS_HOME/groups/members.py" \
            "$peer" "$scratch/members" ${given_bootstrap:+"$given_bootstrap"} -- "${members[@]}"
        ;;
    tools | groups | cluster-tools | newer-tools)
        run_client "$name" "$CLIENTS_HOME/tools/$name.sh" "$bootstrap" "$peer"
        ;;
    esac
done

if ((${#failed[@]})); then
    echo "$peer: $total_passed checks passed; failed: ${failed[*]}"
    exit 1
fi
echo "$peer: all $total_passed checks passed"

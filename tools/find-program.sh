#!/usr/bin/env bash
# Usage: find-program.sh NAME
#
# Prints the path of a Millrace program, for the scripts in bin/. In a checkout, the optimized
# program of `make build` is preferred to the quick one of `make run`, unless it is out of date.
set -euo pipefail
name=$1
root=$(cd "$(dirname "$0")/.." && pwd)

use_if_present() { # directory
    # In a checkout, bin/millracectl is a link to the script run-tool and not the program.
    if [[ -x $1/$name && ! $1/$name -ef $1/run-tool ]]; then
        echo "$1/$name"
        exit
    fi
}

# Succeeds if a source file of the program has been changed or removed since it was built.
is_outdated() { # program
    local words source
    [[ -e $1.d ]] || return 1
    # Cargo writes "program: source source ..." to this file, and escapes spaces with a backslash.
    # shellcheck disable=SC2162
    read -a words <"$1.d"
    for source in "${words[@]:1}" "$root/Cargo.lock"; do
        [[ -e $source && ! $source -nt $1 ]] || return 0
    done
    return 1
}

search_target() { # Cargo's target directory
    local program programs=("$name")
    # kafka-server-start.sh runs the broker that is next to millrace-tools.
    [[ $name != millrace-tools ]] || programs+=(millrace)
    for program in "${programs[@]}"; do
        if [[ $1/debug/$program -nt $1/release/$program ]] && is_outdated "$1/release/$program"; then
            use_if_present "$1/debug"
        fi
    done
    use_if_present "$1/release"
    use_if_present "$1/debug"
}

[[ -z ${PROGRAMS-} ]] || use_if_present "$PROGRAMS"
if [[ -n ${MILLRACE_HOME-} ]]; then
    search_target "$MILLRACE_HOME/target"
    use_if_present "$MILLRACE_HOME/bin"
fi
[[ -z ${CARGO_TARGET_DIR-} ]] || search_target "$CARGO_TARGET_DIR"
search_target "$root/target"
use_if_present "$root/bin"

echo "$name is not built: wait until \`make run\` prints its addresses, or run \`make programs\`" >&2
exit 1

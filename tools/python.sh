#!/usr/bin/env bash
# Prints the path of a Python interpreter that has the version in .python-version and can create
# virtual environments. If PATH has none, it is installed in the cache on first use: from
# conda-forge if tools/conda.sh works, and otherwise with uv.
set -euo pipefail
cd "$(dirname "$0")/.."

UV_VERSION=0.14.1
version=$(<.python-version)
cache=$(tools/cache-dir.sh)/python

# Prints the path of the first suitable interpreter. Each candidate reports its own path, because a
# pyenv shim may fail, or run another interpreter in another directory.
first_suitable() { # candidate...
    local candidate probe='
import ensurepip, os, sys, venv
if "%d.%d" % sys.version_info[:2] != sys.argv[1]:
    sys.exit(1)
print(os.path.realpath(sys.executable))'
    for candidate; do
        "$candidate" -I -c "$probe" "$version" 2>/dev/null && return
    done
    return 1
}

from_path() {
    local program programs=()
    while IFS= read -r program; do
        programs+=("$program")
    done < <(type -aP "python$version" python3)
    ((${#programs[@]})) && first_suitable "${programs[@]}"
}

from_earlier_download() {
    first_suitable "$cache/downloads/cpython-$version".*/bin/python3
}

from_conda_forge() {
    local prefix
    tools/conda.sh --available && prefix=$(tools/conda.sh python "$version") &&
        first_suitable "$prefix/bin/python3"
}

# Prints the path of uv. If PATH has none, the default Python installs it from PyPI.
find_uv() {
    type -P uv && return
    local environment=$cache/uv-$UV_VERSION
    if [[ ! -x $environment/bin/uv ]]; then
        # Inside the repository, a pyenv shim would select the version that is missing.
        (cd / && python3 -m venv --clear "$environment") &>/dev/null || return
        echo "python: installing uv $UV_VERSION from PyPI" >&2
        "$environment/bin/pip" install --quiet --disable-pip-version-check \
            --only-binary :all: "uv==$UV_VERSION" >&2 || return
    fi
    echo "$environment/bin/uv"
}

from_uv() {
    local uv
    uv=$(find_uv) || return
    echo "python: installing Python $version with uv into $cache/downloads" >&2
    "$uv" python install --quiet --no-bin --install-dir "$cache/downloads" "$version" >&2 &&
        from_earlier_download
}

from_path || from_earlier_download || from_conda_forge || from_uv || {
    echo "python: install Python $version with venv, or micromamba or uv, which can fetch it" >&2
    exit 1
}

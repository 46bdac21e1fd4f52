# Installs and builds the examples in the cache directory. Their run.sh scripts source this file.
#
# Cache paths include a hash of their inputs. Directories are staged and then renamed into place,
# so an interrupted installation is never used.

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
CACHE=$("$REPOSITORY/tools/cache-dir.sh")
mkdir -p "$CACHE/examples"

die() {
    echo "error: $*" >&2
    exit 1
}

if [[ ! $(java --list-modules 2>/dev/null) =~ jdk\.compiler@([0-9]+) ]] ||
    ((BASH_REMATCH[1] < 25)); then
    die "install a JDK, version 25 or newer, such as Eclipse Temurin (https://adoptium.net), on the PATH"
fi

# Prints a cache path that changes with the standard input.
cache_path() { # name
    echo "$CACHE/examples/$1-$(cksum | cut -d ' ' -f 1)"
}

# Unless `directory` exists, runs the command with a staging directory as its last argument.
create_once() { # directory command...
    local directory=$1 staged
    shift
    [[ ! -d $directory ]] || return 0
    staged=$(mktemp -d "$CACHE/examples/.staged.XXXXXX")
    if ! "$@" "$staged" </dev/null >&2; then
        rm -rf "$staged"
        die "cannot create $directory"
    fi
    # A concurrent run may have finished first.
    if [[ -d $directory ]]; then rm -rf "$staged"; else mv "$staged" "$directory"; fi
}

download_jars() { # pom directory
    "$REPOSITORY/tools/deps.sh" maven || return
    echo "downloading the libraries in $1"
    mvn -q -B -f "$1" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$2"
}

# Prints the directory with the jars that an example's pom.xml lists.
maven_jars() { # example_directory
    local jars
    jars=$(cache_path "$(basename "$1")-jars" <"$1/pom.xml")
    create_once "$jars" download_jars "$1/pom.xml"
    echo "$jars"
}

# Compiles a source file, and prints the class path that runs it.
compile() { # source_file class_path
    local classes
    classes=$({ cat "$1" && echo "$2"; } | cache_path "$(basename "$1" .java)-classes")
    create_once "$classes" javac -proc:none -cp "$2" "$1" -d
    echo "$classes:$2"
}

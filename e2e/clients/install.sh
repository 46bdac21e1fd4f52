# Installs and builds the test clients in the cache directory. Source it after peers.sh.
#
# Cache paths include a hash of their inputs, so a change to the sources or dependencies triggers a
# new installation. Directories are staged and then renamed into place. If the rename fails, a
# concurrent run finished first and the staged copy is discarded.

# Creates a Python virtual environment from a client's requirements.txt and prints its path.
python_environment() { # client_directory
    local requirements=$1/requirements.txt environment
    environment=$E2E_CACHE/python-$(basename "$1")-$(sha256sum "$requirements" | cut -c 1-12)
    if [[ ! -e $environment/installed ]]; then
        echo "installing $(paste -sd ' ' "$requirements") into $environment" >&2
        rm -rf "$environment"
        python3 -m venv "$environment" ||
            die "python3 cannot create a virtual environment: apt-get install python3-venv"
        timeout 500 "$environment/bin/pip" install -q --disable-pip-version-check \
            -r "$requirements" >&2 || die "pip could not install $requirements"
        touch "$environment/installed"
    fi
    echo "$environment"
}

# Compiles the programs in java/ and prints the class directory.
java_classes() {
    local sources=$CLIENTS_HOME/java classes
    classes=$E2E_CACHE/java-$KAFKA_VERSION-$(cat "$sources"/*.java | sha256sum | cut -c 1-12)
    if [[ ! -d $classes ]]; then
        command -v javac >/dev/null ||
            die "javac (17 or newer) is required: apt-get install default-jdk-headless"
        local staged
        staged=$(mktemp -d "$E2E_CACHE/.classes.XXXXXX")
        javac -d "$staged" -cp "$KAFKA_JARS/kafka-clients-$KAFKA_VERSION.jar" \
            "$sources"/*.java >&2 || die "the Java programs do not compile"
        mv -T "$staged" "$classes" 2>/dev/null || rm -rf "$staged"
    fi
    echo "$classes"
}

# Prints the command that runs kcat, or nothing if kcat is unavailable. If kcat is not on the PATH,
# this unpacks Debian's packages into the cache directory.
kcat_command() {
    if command -v kcat; then
        return
    fi
    local dir=$E2E_CACHE/kcat
    if [[ ! -e $dir/installed ]]; then
        command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null || return 0
        echo "unpacking kcat into $dir" >&2
        rm -rf "$dir"
        mkdir -p "$dir"
        (
            cd "$dir"
            timeout 200 apt-get download -q kcat librdkafka1 libyajl2 >/dev/null 2>&1 || exit 1
            for package in *.deb; do dpkg-deb -x "$package" . || exit 1; done
        ) || return 0
        touch "$dir/installed"
    fi
    local libraries
    libraries=$(dirname "$(find "$dir/usr/lib" -name 'librdkafka.so.1' | head -n 1)")
    echo "env LD_LIBRARY_PATH=$libraries $dir/usr/bin/kcat"
}

# Builds the franz-go group member and prints its path, or nothing if Go is not installed.
franz_go_member() {
    local sources=$CLIENTS_HOME/groups/franz-go program
    command -v go >/dev/null || return 0
    program=$E2E_CACHE/franz-go-member-$(cat "$sources"/{main.go,go.mod,go.sum} | sha256sum | cut -c 1-12)
    if [[ ! -x $program ]]; then
        echo "building the franz-go member into $program" >&2
        (cd "$sources" && timeout 500 go build -buildvcs=false -o "$program.$$" . >&2) ||
            die "go could not build the franz-go member"
        mv "$program.$$" "$program"
    fi
    echo "$program"
}

# Installs the KafkaJS group member and prints its directory, or nothing if npm is not installed.
kafkajs_member() {
    local sources=$CLIENTS_HOME/groups/kafkajs dir
    command -v node >/dev/null && command -v npm >/dev/null || return 0
    dir=$E2E_CACHE/kafkajs-member-$(cat "$sources"/* | sha256sum | cut -c 1-12)
    if [[ ! -d $dir ]]; then
        echo "installing KafkaJS into $dir" >&2
        local staged
        staged=$(mktemp -d "$E2E_CACHE/.kafkajs.XXXXXX")
        cp "$sources"/* "$staged"
        (cd "$staged" && timeout 300 npm ci --silent --no-audit --no-fund >&2) ||
            die "npm could not install KafkaJS"
        mv -T "$staged" "$dir" 2>/dev/null || rm -rf "$staged"
    fi
    echo "$dir"
}

# Builds one of the programs in go/ and prints its path.
go_program() { # name
    local sources=$CLIENTS_HOME/go program
    command -v go >/dev/null || die "go (1.26 or newer) is required for $1"
    program=$E2E_CACHE/go-$1-$(cat "$sources"/{go.mod,go.sum} "$sources/statements"/*.go \
        "$sources/$1"/*.go | sha256sum | cut -c 1-12)
    if [[ ! -x $program ]]; then
        echo "building $1 into $program" >&2
        (cd "$sources" && timeout 580 go build -buildvcs=false -o "$program.$$" "./$1" >&2) ||
            die "go could not build $1"
        mv "$program.$$" "$program"
    fi
    echo "$program"
}

# Installs the npm dependencies, copies the programs in node/ next to them, and prints the directory
# of the copies.
node_programs() {
    local sources=$CLIENTS_HOME/node packages dir staged
    command -v npm >/dev/null || die "npm is required for KafkaJS and @platformatic/kafka"
    packages=$E2E_CACHE/node-packages-$(sha256sum "$sources/package-lock.json" | cut -c 1-12)
    if [[ ! -d $packages ]]; then
        echo "installing KafkaJS and @platformatic/kafka into $packages" >&2
        staged=$(mktemp -d "$E2E_CACHE/.node.XXXXXX")
        cp "$sources"/*.json "$staged"
        (cd "$staged" && timeout 500 npm ci --silent --no-audit --no-fund >&2) ||
            die "npm could not install the packages in node/package-lock.json"
        mv -T "$staged" "$packages" 2>/dev/null || rm -rf "$staged"
    fi
    dir=$packages/programs-$(cat "$sources"/*.mjs "$sources"/*/*.mjs | sha256sum | cut -c 1-12)
    if [[ ! -d $dir ]]; then
        staged=$(mktemp -d "$E2E_CACHE/.node.XXXXXX")
        cp -r "$sources"/*.mjs "$sources"/*/ "$staged"
        mv -T "$staged" "$dir" 2>/dev/null || rm -rf "$staged"
    fi
    echo "$dir"
}

# Prints the command for Node 24 or later: the system's node if it is recent enough, or else the one
# from the npm dependencies.
node_command() { # programs_directory
    local major
    major=$(node --version 2>/dev/null | sed 's/^v\([0-9]*\).*/\1/' || true)
    if ((${major:-0} >= 24)); then
        echo node
    else
        [[ -x $1/../node_modules/.bin/node ]] ||
            die "node (24 or newer) is required, and npm has no build for this platform"
        echo "$1/../node_modules/.bin/node"
    fi
}

# Builds the program in rdkafka/ and prints its path. Compiling librdkafka takes minutes, so the
# cargo target directory is reused until Cargo.lock changes.
rdkafka_program() {
    local sources=$CLIENTS_HOME/rdkafka program target
    command -v cargo >/dev/null || die "cargo is required for rdkafka"
    program=$E2E_CACHE/rdkafka-$(cat "$sources"/{Cargo.toml,Cargo.lock,build.rs} \
        "$sources"/src/*.rs | sha256sum | cut -c 1-12)
    if [[ ! -x $program ]]; then
        echo "building rdkafka into $program" >&2
        target=$E2E_CACHE/rdkafka-target-$(sha256sum "$sources/Cargo.lock" | cut -c 1-12)
        (cd "$sources" && CARGO_TARGET_DIR=$target timeout 1800 cargo build --quiet --locked >&2) ||
            die "cargo could not build rdkafka (a C compiler, make and the zlib headers are required)"
        cp "$target/debug/millrace-clients-rdkafka" "$program.$$"
        mv "$program.$$" "$program"
    fi
    echo "$program"
}

# Builds the C program against Debian's librdkafka, which it unpacks into the cache directory.
# Prints the command that runs it, or nothing if the compiler or the packages are unavailable.
c_program() {
    local sources=$CLIENTS_HOME/c dir=$E2E_CACHE/librdkafka-dev library program
    command -v cc >/dev/null || return 0
    if [[ ! -e $dir/installed ]]; then
        command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null || return 0
        echo "unpacking librdkafka and its headers into $dir" >&2
        rm -rf "$dir"
        mkdir -p "$dir"
        (
            cd "$dir"
            timeout 200 apt-get download -q librdkafka1 librdkafka-dev >/dev/null 2>&1 || exit 1
            for package in *.deb; do dpkg-deb -x "$package" . || exit 1; done
        ) || return 0
        touch "$dir/installed"
    fi
    library=$(find "$dir/usr/lib" -name 'librdkafka.so.1' | head -n 1)
    program=$E2E_CACHE/c-$(cat "$sources"/* | sha256sum | cut -c 1-12)
    if [[ ! -x $program ]]; then
        cc -std=gnu11 -Wall -Wextra -Werror -O1 -I "$dir/usr/include" -o "$program.$$" \
            "$sources/main.c" "$library" -Wl,--allow-shlib-undefined >&2 ||
            die "the C program does not compile"
        mv "$program.$$" "$program"
    fi
    echo "env LD_LIBRARY_PATH=$(dirname "$library") $program"
}

# Downloads Kafka Streams and Connect from Maven and prints the jar directory.
framework_jars() {
    local pom=$CLIENTS_HOME/frameworks/pom.xml jars staged
    jars=$E2E_CACHE/frameworks-$KAFKA_VERSION-$(sha256sum "$pom" | cut -c 1-12)
    if [[ ! -d $jars ]]; then
        command -v java >/dev/null && command -v mvn >/dev/null ||
            die "java (17 or newer) and mvn are required: apt-get install default-jdk-headless maven"
        echo "installing Kafka Streams and Connect $KAFKA_VERSION from Maven into $jars" >&2
        staged=$(mktemp -d "$E2E_CACHE/.frameworks.XXXXXX")
        timeout 580 mvn -q -B -f "$pom" -Dkafka="$KAFKA_VERSION" dependency:copy-dependencies \
            -DoutputDirectory="$staged" -DincludeScope=runtime </dev/null >&2 ||
            die "mvn could not fetch Kafka Streams and Connect $KAFKA_VERSION"
        mv -T "$staged" "$jars" 2>/dev/null || rm -rf "$staged"
    fi
    echo "$jars"
}

# Compiles the programs in frameworks/ with java/Statements.java and prints the class directory.
framework_classes() {
    local sources=$CLIENTS_HOME/frameworks classes staged
    classes=$E2E_CACHE/frameworks-classes-$KAFKA_VERSION-$(
        cat "$sources"/*.java "$CLIENTS_HOME/java/Statements.java" | sha256sum | cut -c 1-12
    )
    if [[ ! -d $classes ]]; then
        command -v javac >/dev/null ||
            die "javac (17 or newer) is required: apt-get install default-jdk-headless"
        staged=$(mktemp -d "$E2E_CACHE/.classes.XXXXXX")
        javac -d "$staged" -cp "$(framework_jars)/*" \
            "$sources"/*.java "$CLIENTS_HOME/java/Statements.java" >&2 ||
            die "the Streams and Connect programs do not compile"
        mv -T "$staged" "$classes" 2>/dev/null || rm -rf "$staged"
    fi
    echo "$classes"
}

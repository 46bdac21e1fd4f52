#!/usr/bin/env bash
# Usage: jvm-image-root.sh streams|connect-jvm
#
# Builds target/image/NAME, the root file system of an image with a JVM. It contains a runtime that
# jlink makes from this machine's JDK, its shared libraries, and the service's classes and jars.
set -euo pipefail
cd "$(dirname "$0")/.."

case ${1-} in
streams) install=("Apache Flink" streams kubernetes) ;;
connect-jvm) install=("Apache Kafka Connect" connect-jvm) ;;
*) echo "usage: $0 streams|connect-jvm" >&2 && exit 2 ;;
esac
MODULES=java.se,jdk.crypto.ec,jdk.httpserver,jdk.localedata,jdk.charsets,jdk.management
MODULES+=,jdk.naming.dns,jdk.net,jdk.security.auth,jdk.security.jgss,jdk.unsupported,jdk.zipfs

tools/deps.sh java
class_path=$(services/java-class-path.sh "${install[@]}")
jdk=${JAVA_HOME:-$(dirname "$(dirname "$(readlink -f "$(command -v java)")")")}
root=target/image/$1
rm -rf "$root"
mkdir -p "$root"/{etc,opt/millrace/lib}
mkdir -m 1777 "$root/tmp"

"$jdk/bin/jlink" --add-modules "$MODULES" --no-header-files --no-man-pages --output "$root/opt/java"
# Distributions keep the trusted CAs outside the JDK's modules.
cp -L --remove-destination "$jdk/lib/security/cacerts" "$root/opt/java/lib/security/cacerts"
# The native code in jars, such as RocksDB's, needs libraries that the JVM itself may not. They are
# taken from libc's directory, where the distribution keeps them and the image's loader finds them.
libc=$(dirname "$(ldd "$jdk/bin/java" | grep -o '/[^ ]*/libc\.so[^ ]*')")
{
    ldd "$jdk/bin/java" "$jdk"/lib/{server/libjvm,libjava,libnet,libnio,libzip}.so
    ls "$libc"/lib{dl.so.2,gcc_s.so.1,m.so.6,pthread.so.0,rt.so.1,stdc++.so.6}
} | grep -o '/[^ :]*' | grep -v '/jvm/' | grep -vF "$jdk/" | sort -u | while read -r library; do
    install -D -m 755 "$(readlink -f "$library")" "$root$library"
done
echo 'millrace:x:10001:10001::/tmp:/nonexistent' >"$root/etc/passwd"
echo 'millrace:x:10001:' >"$root/etc/group"

IFS=: read -ra entries < <(cut -d '"' -f 2 "$class_path")
cp -r "${entries[0]}" "$root/opt/millrace/classes"
cp "${entries[@]:1}" "$root/opt/millrace/lib"
{
    cat "services/$1/jvm.options"
    echo "-XX:+ExitOnOutOfMemoryError"
    # Under a user ID that /etc/passwd lacks, the JVM would set both properties to "?".
    echo "-Duser.name=millrace -Duser.home=/tmp"
    printf -- '-cp /opt/millrace/classes'
    basename -a "${entries[@]:1}" | xargs printf ':/opt/millrace/lib/%s'
    echo
} >"$root/opt/millrace/jvm.options"
"$(tools/python.sh)" tools/sbom.py "millrace.invalid/$1" "$root/usr/share/doc/millrace" "$root"
du -sm "$root"

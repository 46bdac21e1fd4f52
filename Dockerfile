# Builds the images from source. Only dev has a shell. See docs/contributing/releases.md.
#
#   docker build --tag millrace.invalid/broker .                       the broker and Kafka's tools
#   docker build --tag millrace.invalid/operator --target operator .   the Kubernetes operator
#
# The optional images are the targets gateway (REST API, console and schema registry), streams
# (Apache Flink), connect (the native connectors) and connect-jvm (Apache Kafka Connect).
# The target dev combines the broker and the gateway, for development and for Testcontainers.
#
# The targets NAME-prebuilt compile nothing and pull nothing. They copy
# target/image, which tools/images.sh prepares from binaries that were built on the host.
#
# Docker's legacy builder runs every stage that precedes the target. The prebuilt stages therefore
# come before the build stage, and must succeed when target/image does not exist.

# A Debian or Ubuntu image with rustup, make and g++. The version must match rust-toolchain.toml.
# The programs need the glibc of this image or a newer one, so it is the oldest supported Debian.
ARG BUILDER=docker.io/library/rust:1.100.1-bookworm
# A Debian or Ubuntu image with Node.js, which builds the console.
ARG NODE_BUILDER=docker.io/library/node:26-bookworm-slim
# Debian's Python and JDK are too old. These images have them in /usr/local and /opt/java/openjdk.
ARG PYTHON_SOURCE=docker.io/library/python:3.14-slim-bookworm
ARG JDK_SOURCE=docker.io/library/eclipse-temurin:25-jdk
ARG VERSION=0.1.0

# --- Image metadata ---

FROM scratch AS operator-base
ARG VERSION
LABEL org.opencontainers.image.title="Millrace operator" \
      org.opencontainers.image.description="Kafka clusters and topics on Kubernetes" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
# A numeric id lets Kubernetes verify runAsNonRoot.
USER 10001:10001
# Metrics and probes.
EXPOSE 8080
STOPSIGNAL SIGTERM
ENTRYPOINT ["/opt/millrace/bin/millrace-operator"]

FROM scratch AS gateway-base
ARG VERSION
LABEL org.opencontainers.image.title="Millrace gateway" \
      org.opencontainers.image.description="REST API, web console and schema registry" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
USER 10001:10001
# 8082 is for the REST API and the console, 8081 for the schema registry.
EXPOSE 8081 8082
STOPSIGNAL SIGTERM
# The file is part of the entry point, so that arguments such as --override add to it.
ENTRYPOINT ["/opt/millrace/bin/millrace-gateway", "/etc/millrace/gateway.properties"]

FROM scratch AS streams-base
ARG VERSION
LABEL org.opencontainers.image.title="Millrace streams" \
      org.opencontainers.image.description="Continuous SQL on Apache Flink" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0 AND GPL-2.0-only WITH Classpath-exception-2.0"
USER 10001:10001
WORKDIR /tmp
ENTRYPOINT ["/opt/java/bin/java", "@/opt/millrace/jvm.options", "dev.millrace.sql.cli.Main"]

FROM scratch AS connect-base
ARG VERSION
LABEL org.opencontainers.image.title="Millrace connectors" \
      org.opencontainers.image.description="Native connectors with Kafka Connect's API" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
USER 10001:10001
EXPOSE 8083
ENTRYPOINT ["/opt/millrace/bin/millrace-connect"]

FROM scratch AS connect-jvm-base
ARG VERSION
LABEL org.opencontainers.image.title="Apache Kafka Connect for Millrace" \
      org.opencontainers.image.description="Workers for JVM connector plugins" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0 AND GPL-2.0-only WITH Classpath-exception-2.0"
USER 10001:10001
WORKDIR /tmp
EXPOSE 8083
ENTRYPOINT ["/opt/java/bin/java", "@/opt/millrace/jvm.options", "dev.millrace.connect.Worker"]

FROM scratch AS broker-base
ARG VERSION
LABEL org.opencontainers.image.title="Millrace" \
      org.opencontainers.image.description="A Kafka-compatible broker written in Rust" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
USER 10001:10001
ENV PATH=/opt/millrace/bin
# A broker that starts with this file also reads the variables of Apache's image (docs/operations/docker.md).
ENV IMAGE_SETTINGS_FILE=/etc/millrace/server.properties
WORKDIR /var/lib/millrace
# By default the only path that the broker writes to. The root file system can be read-only.
VOLUME /var/lib/millrace
# 9092 is for clients, 9644 for metrics and probes.
EXPOSE 9092 9644
STOPSIGNAL SIGTERM
ENTRYPOINT ["/opt/millrace/bin/millrace", "server"]
CMD ["/etc/millrace/server.properties"]

FROM broker-base AS dev-base
LABEL org.opencontainers.image.title="Millrace for development" \
      org.opencontainers.image.description="Broker, schema registry and console for tests" \
      org.opencontainers.image.licenses="Apache-2.0 AND GPL-2.0-only AND GPL-3.0-or-later"
ENV PATH=/opt/millrace/bin:/bin
ENV KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
# Python's Testcontainers module writes a file here, which must not be in the log directory.
WORKDIR /tmp
EXPOSE 8081 8082
# Testcontainers replaces the command with a shell, and keeps the entry point.
ENTRYPOINT []
CMD ["/etc/kafka/docker/run"]

# --- Images from prebuilt binaries ---
#
# The brackets make the path a pattern, which may match nothing if another source exists.

FROM operator-base AS operator-prebuilt
COPY LICENSE target/image/[o]perator /

FROM broker-base AS broker-prebuilt
COPY LICENSE target/image/[b]roker /

FROM gateway-base AS gateway-prebuilt
COPY LICENSE target/image/[g]ateway /

FROM streams-base AS streams-prebuilt
COPY LICENSE target/image/[s]treams /

FROM connect-base AS connect-prebuilt
COPY LICENSE target/image/[c]onnect /

FROM connect-jvm-base AS connect-jvm-prebuilt
COPY LICENSE target/image/[c]onnect-jvm /

FROM dev-base AS dev-prebuilt
COPY LICENSE target/image/[b]roker target/image/[g]ateway target/image/[d]ev /

# --- Images from source ---

FROM ${NODE_BUILDER} AS console
WORKDIR /src
COPY tools tools
COPY services/gateway/console services/gateway/console
RUN tools/console.sh build

FROM ${PYTHON_SOURCE} AS python

FROM ${BUILDER} AS builder
COPY --from=python /usr/local /usr/local
WORKDIR /src

FROM builder AS build
# Releases are compiled with Debian's GCC, which tools/deps.sh accepts only on request.
ENV CXX=g++
# Install the build dependencies in a layer that survives changes to the source code.
COPY rust-toolchain.toml ./
COPY tools/deps.sh tools/toolchain.sh tools/
RUN tools/deps.sh && tools/deps.sh kerberos
COPY . .
COPY --from=console /src/services/gateway/console/dist services/gateway/console/dist
# The cargo profile: dist, release or dev.
ARG PROFILE=dist
# CI=1 rejects an outdated Cargo.lock. The intermediate files take several GB, and no later build
# could reuse them from this layer.
RUN make image-root CI=1 PROFILE="${PROFILE}" \
        CARGO_TARGET_DIR=/tmp/build/target MILLRACE_CACHE_DIR=/tmp/build/cache \
    && rm -rf /tmp/build

FROM operator-base AS operator
COPY --from=build /src/LICENSE /src/target/image/operator /

FROM gateway-base AS gateway
COPY --from=build /src/LICENSE /src/target/image/gateway /

FROM connect-base AS connect
COPY --from=build /src/LICENSE /src/target/image/connect /

FROM dev-base AS dev
COPY --from=build /src/LICENSE /src/target/image/broker /src/target/image/gateway \
    /src/target/image/dev /

FROM ${JDK_SOURCE} AS jdk

FROM builder AS build-jvm
ENV JAVA_HOME=/opt/java/openjdk
COPY --from=jdk /opt/java/openjdk /opt/java/openjdk
COPY . .
RUN tools/jvm-image-root.sh streams && tools/jvm-image-root.sh connect-jvm

FROM streams-base AS streams
COPY --from=build-jvm /src/LICENSE /src/target/image/streams /

FROM connect-jvm-base AS connect-jvm
COPY --from=build-jvm /src/LICENSE /src/target/image/connect-jvm /

# The last stage is the default target.
FROM broker-base AS broker
COPY --from=build /src/LICENSE /src/target/image/broker /

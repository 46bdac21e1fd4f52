# Two images built from scratch out of prebuilt binaries. `make image` builds both:
#
#   millrace/broker    the broker and the Kafka tools (the default target of `docker build .`)
#   millrace/operator  the Kubernetes operator
#
#   docker run -v millrace:/var/lib/millrace -p 9092:9092 -e MILLRACE_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092 millrace/broker:0.1.0
#   docker run --network host --entrypoint /opt/millrace/bin/kafka-topics.sh millrace/broker:0.1.0 --bootstrap-server localhost:9092 --list
#
# tools/image-root.sh prepares target/image with the stripped binaries, their shared libraries and
# the config. The images contain no shell.
FROM scratch AS operator
ARG VERSION=0.1.0
LABEL org.opencontainers.image.title="Millrace operator" \
      org.opencontainers.image.description="Kafka clusters and topics on Kubernetes" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY target/image/operator/ /
# A numeric id lets Kubernetes verify runAsNonRoot.
USER 10001:10001
# Metrics and probes.
EXPOSE 8080
STOPSIGNAL SIGTERM
ENTRYPOINT ["/opt/millrace/bin/millrace-operator"]

FROM scratch AS broker
ARG VERSION=0.1.0
LABEL org.opencontainers.image.title="Millrace" \
      org.opencontainers.image.description="A Kafka-compatible broker written in Rust" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY target/image/broker/ /
# COPY sets the owner of a directory's contents but not of the directory itself, so copy the parent.
# A new volume inherits this owner.
COPY --chown=10001:10001 target/image/broker/var/lib /var/lib
USER 10001:10001
ENV PATH=/opt/millrace/bin
WORKDIR /var/lib/millrace
# The only path that the broker writes to. The root file system can be read-only.
VOLUME /var/lib/millrace
# 9092 is for clients, 9644 for metrics and probes.
EXPOSE 9092 9644
STOPSIGNAL SIGTERM
ENTRYPOINT ["/opt/millrace/bin/millrace", "server"]
CMD ["/etc/millrace/server.properties"]

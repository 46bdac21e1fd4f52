"""Debezium's plugins for Apache Kafka Connect, which Maven downloads on first use."""

import hashlib
import shutil

from .installed import cached, maven_file

# The version and the SHA-256 of each connector's archive.
CONNECTORS = {
    "postgres": ("3.8.0.Final", "2c06bbc7e25dda9c7abcd260fff326896a8b6f54b7e7a77beb1867cd27649346"),
    # Maven found no newer release of this connector.
    "jdbc": ("3.6.0.Final", "c23af8d416f0f801ffb0271b1a8fd9b5360ff8d66b0dd650e066bb56ecfddc05"),
}


def archive(connector):
    """Returns the path of a connector's archive."""
    version, sha256 = CONNECTORS[connector]
    path = maven_file(f"io.debezium:debezium-connector-{connector}:{version}:tar.gz:plugin")
    actual = hashlib.sha256(path.read_bytes()).hexdigest()
    assert actual == sha256, f"the SHA-256 of {path} is {actual} instead of {sha256}"
    return path


def plugin_path(connector):
    """Returns a value for `plugin.path` that holds only this connector."""

    def unpack(directory):
        shutil.unpack_archive(archive(connector), directory)

    return cached(f"debezium-{connector}", CONNECTORS[connector], unpack)

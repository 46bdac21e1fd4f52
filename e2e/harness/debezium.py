"""Debezium's plugins for Apache Kafka Connect, which Maven downloads on first use."""

import hashlib
import subprocess
import tempfile
from pathlib import Path

from .installed import REPOSITORY

# The version and the SHA-256 of each connector's archive.
CONNECTORS = {
    "postgres": ("3.7.1.Final", "0b2ec2bb5b84dacf4501773aca754bba05c299ca2ae278985f1af260460af955"),
    "jdbc": ("3.6.0.Final", "c23af8d416f0f801ffb0271b1a8fd9b5360ff8d66b0dd650e066bb56ecfddc05"),
}
DOWNLOAD_TIMEOUT_S = 280


def archive(connector):
    """Returns the path of a connector's archive."""
    version, sha256 = CONNECTORS[connector]
    cache = subprocess.check_output([REPOSITORY / "tools" / "cache-dir.sh"], text=True).strip()
    name = f"debezium-connector-{connector}"
    path = Path(cache) / "connect-plugins" / f"{name}-{version}-plugin.tar.gz"
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        command = ["mvn", "-q", "-B", "dependency:copy", f"-DoutputDirectory={path.parent}"]
        command.append(f"-Dartifact=io.debezium:{name}:{version}:tar.gz:plugin")
        # Maven prints errors to stdout, which belongs to the caller.
        subprocess.run(command, cwd=path.parent, stdout=2, check=True, timeout=DOWNLOAD_TIMEOUT_S)
    actual = hashlib.sha256(path.read_bytes()).hexdigest()
    assert actual == sha256, f"the SHA-256 of {path} is {actual} instead of {sha256}"
    return path


def plugin_path(connector):
    """Returns a value for `plugin.path` that holds only this connector."""
    source = archive(connector)
    path = source.with_name(source.name.removesuffix(".tar.gz"))
    if not path.exists():
        unpacked = Path(tempfile.mkdtemp(dir=path.parent))
        subprocess.run(["tar", "-xzf", source, "-C", unpacked], check=True)
        unpacked.rename(path)
    return path

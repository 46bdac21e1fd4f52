"""The command lines and settings that differ between Millrace and Apache Kafka."""

import os
import subprocess
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
PEERS = REPOSITORY / "e2e" / "peers"


class Millrace:
    """Runs the binaries in $PROGRAMS, by default those of `make build-tests`."""

    name = "millrace"

    def __init__(self):
        target = REPOSITORY / os.environ.get("CARGO_TARGET_DIR", "target")
        programs = Path(os.environ.get("PROGRAMS", target / "debug"))
        self._broker, self.tools = programs / "millrace", programs / "millrace-tools"
        for program in (self._broker, self.tools):
            if not program.exists():
                raise FileNotFoundError(f"{program} does not exist: run `make build-tests`")

    def node_settings(self, ports):
        return {
            "millrace.metrics.listener": f"127.0.0.1:{ports.take()}",
            "millrace.control.listener": f"127.0.0.1:{ports.take()}",
        }

    def peer_secret_settings(self, path):
        return {"millrace.peer.secret.files": path}

    def storage_command(self):
        return [self.tools, "kafka-storage"]

    def server_command(self, properties):
        return [self._broker, "server", properties]


class Kafka:
    """Runs the Apache Kafka version of peers/pom.xml, which is downloaded on first use."""

    name = "kafka"

    def __init__(self):
        install = '. "$0" && kafka_jars >&2 && printf %s "$KAFKA_JARS"'
        self.jars = subprocess.check_output(["bash", "-c", install, PEERS / "peers.sh"], text=True)

    def node_settings(self, ports):
        return {}

    def peer_secret_settings(self, path):
        return {}

    def storage_command(self):
        return self.java("tools", "kafka.tools.StorageTool")

    def server_command(self, properties):
        return self.java("server", "kafka.Kafka", properties)

    def java(self, log_config, *arguments, classes=None):
        # The serial collector and a single compiler tier halve the startup time.
        options = ["-Xmx512M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
        log = f"-Dlog4j2.configurationFile={PEERS / f'log4j2-{log_config}.yaml'}"
        class_path = f"{classes}:{self.jars}/*" if classes else f"{self.jars}/*"
        return ["java", *options, log, "-cp", class_path, *arguments]


SYSTEMS = {system.name: system for system in (Millrace, Kafka)}

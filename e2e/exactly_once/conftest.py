"""Fixtures that run Apache Kafka's Java programs."""

import subprocess
from pathlib import Path

import pytest
from harness.program import Program
from harness.systems import PEERS

HERE = Path(__file__).resolve().parent


@pytest.fixture(scope="session")
def class_path(tmp_path_factory):
    """Kafka's tools, Kafka Streams with its test programs, and the classes of this directory."""
    install = """set -e; . "$0/peers.sh"; CLIENTS_HOME=$0/../clients; . "$CLIENTS_HOME/install.sh"
        kafka_jars >&2; frameworks=$(framework_jars); printf %s "$KAFKA_JARS/*:$frameworks/*" """
    jars = subprocess.check_output(["bash", "-c", install, PEERS], text=True)
    classes = tmp_path_factory.mktemp("classes")
    subprocess.run(
        ["javac", "-proc:none", "-d", classes, "-cp", jars, *HERE.glob("*.java")], check=True
    )
    return f"{classes}:{jars}"


@pytest.fixture
def java(class_path, tmp_path):
    """Returns a function that starts a main class. The process is killed when the test ends."""
    programs = []

    def start(main_class, *arguments):
        command = [
            *("java", "-Xmx256M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"),
            f"-Djava.io.tmpdir={tmp_path}",
            f"-Dlog4j2.configurationFile={PEERS / 'log4j2-tools.yaml'}",
            *("-cp", class_path, main_class, *map(str, arguments)),
        ]
        name = f"{main_class.split('.')[-1]}-{len(programs) + 1}"
        programs.append(Program(command, tmp_path / name))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()
        print(f"--- {program.log_path}\n{program.log_path.read_text(errors='replace')[-2000:]}")

"""Fixtures that run Apache Kafka's Java programs."""

import subprocess
from pathlib import Path

import pytest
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


class Program:
    """A Java process that writes its output to NAME.out and its log to NAME.log."""

    def __init__(self, command, path):
        self.command, self.process = command, None
        self.output_path, self.log_path = path.with_suffix(".out"), path.with_suffix(".log")
        self.start()

    def start(self):
        with self.output_path.open("ab") as output, self.log_path.open("ab") as log:
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=output, stderr=log
            )

    def kill(self):
        self.process.kill()
        self.process.wait()

    def assert_no_failure(self):
        assert not self.process.poll(), f"the program failed, see {self.log_path}"

    def wait(self, timeout_s):
        """Waits until the program has exited successfully, and returns its output."""
        self.process.wait(timeout_s)
        self.assert_no_failure()
        return self.output_path.read_text()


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

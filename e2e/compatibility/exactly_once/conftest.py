"""Fixtures that run Apache Kafka's Java programs."""

from pathlib import Path

import pytest
from harness import systems
from harness.installed import E2E, java_classes, kafka_jars, maven_jars
from harness.program import Program


@pytest.fixture(scope="session")
def class_path():
    """Kafka Streams with its test programs, and the classes of this directory."""
    frameworks = f"{maven_jars(E2E / 'compatibility' / 'clients' / 'frameworks' / 'pom.xml')}/*"
    classes = java_classes(Path(__file__).parent.glob("*.java"), f"{kafka_jars()}/*:{frameworks}")
    return f"{classes}:{frameworks}"


@pytest.fixture
def java(class_path, tmp_path):
    """Returns a function that starts a main class. The process is killed when the test ends."""
    programs = []
    # A killed Kafka Streams process leaves RocksDB's library in its temporary directory.
    options = [*systems.FAST_STARTUP, f"-Djava.io.tmpdir={tmp_path}"]

    def start(main_class, *arguments):
        command = systems.java(main_class, *arguments, classes=class_path, options=options)
        name = f"{main_class.split('.')[-1]}-{len(programs) + 1}"
        programs.append(Program(command, tmp_path / name))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()
        print(f"--- {program.log_path}\n{program.log_path.read_text(errors='replace')[-2000:]}")

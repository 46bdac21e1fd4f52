"""Builds the client programs on first use. Each function returns the command that runs one."""

import shutil
import sys
from pathlib import Path

from harness import installed
from harness.systems import java

SOURCES = Path(__file__).parent


def python_command(module):
    return [
        "env",
        "--chdir",
        installed.E2E,
        sys.executable,
        "-m",
        f"compatibility.clients.{module}",
    ]


def java_command(main_class):
    return java(main_class, classes=installed.java_classes(SOURCES.glob("java/*.java")))


def framework_command(main_class):
    jars = f"{installed.maven_jars(SOURCES / 'frameworks' / 'pom.xml')}/*"
    sources = [*SOURCES.glob("frameworks/*.java"), SOURCES / "java" / "Checks.java"]
    return java(main_class, classes=f"{installed.java_classes(sources, jars)}:{jars}")


def go_command(package):
    return [installed.go_program(SOURCES / "go", package)]


def franz_go_tests_command():
    """The tests that franz-go ships, in the version of go/go.mod."""
    module = SOURCES / "go"

    def build(directory):
        options = ["-c", "-vet=off", "-o", directory / "program"]
        installed.go("test", *options, "github.com/twmb/franz-go/pkg/kgo", cwd=module)

    return [installed.cached("franz-go-tests", sorted(module.glob("go.*")), build) / "program"]


def node_command(script):
    sources = SOURCES / "node"
    modules = installed.node_modules(sources)

    def build(directory):
        # An ES module finds its packages only in the directories above it.
        shutil.copytree(sources, directory, dirs_exist_ok=True)
        (directory / "node_modules").symlink_to(modules)

    scripts = installed.cached("scripts", [str(modules), *sorted(sources.rglob("*.?js"))], build)
    return ["node", scripts / script]


def rust_command():
    sources = SOURCES / "rdkafka"

    def build(directory):
        # Compiling librdkafka takes minutes, so all builds share a target directory.
        target = directory.with_name("rdkafka-target")
        installed.execute("cargo", "build", "-q", "--locked", "--target-dir", target, cwd=sources)
        shutil.copy(target / "debug" / "millrace-clients-rdkafka", directory / "program")

    inputs = sorted([*sources.glob("Cargo.*"), *sources.rglob("*.rs")])
    return [installed.cached("rdkafka", inputs, build) / "program"]


def c_command():
    def build(directory):
        options = ["-std=gnu23", "-Wall", "-Wextra", "-Werror", "-O1", "-o", directory / "program"]
        installed.execute("cc", *options, SOURCES / "c" / "main.c", "-lrdkafka")

    installed.ensure_installed("librdkafka")
    return [installed.cached("c", sorted(SOURCES.glob("c/*")), build) / "program"]

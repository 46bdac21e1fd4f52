"""Installs the servers, libraries and client programs of the tests, on first use.

Each installation is a directory in the cache, named after a hash of its inputs. A change to the
sources or to a lock file therefore causes a new installation. Call these functions from fixtures,
never at import time: collecting the tests must install nothing.
"""

import fcntl
import functools
import hashlib
import re
import shutil
import subprocess
from pathlib import Path

E2E = Path(__file__).resolve().parents[1]
REPOSITORY = E2E.parent
KAFKA_FILES = E2E / "harness" / "kafka"
KAFKA_VERSION = re.search(r"<kafka>(.*)</kafka>", (KAFKA_FILES / "pom.xml").read_text())[1]
INSTALL_TIMEOUT_S = 3600
NODE_VERSION = 26


def execute(*command, **options):
    """Runs one step of an installation and returns its output."""
    result = subprocess.run(
        list(map(str, command)),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        text=True,
        timeout=INSTALL_TIMEOUT_S,
        **options,
    )
    if result.returncode:
        raise RuntimeError(f"{result.args} exited with {result.returncode}:\n{result.stdout}")
    return result.stdout.strip()


@functools.cache
def cache_directory():
    return Path(execute(REPOSITORY / "tools" / "cache-dir.sh"))


def cached(name, inputs, build):
    """Returns a directory that `build(directory)` has filled for these `inputs`.

    An input is a string, or the `Path` of a file whose contents count. A concurrent caller waits
    for the first one, and an interrupted build starts again in an empty directory.
    """
    parts = [part.read_bytes() if isinstance(part, Path) else part.encode() for part in inputs]
    digest = hashlib.sha256(b"\0".join(parts)).hexdigest()[:12]
    directory = cache_directory() / "e2e" / f"{name}-{digest}"
    directory.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{directory}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / ".complete").exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            build(directory)
            (directory / ".complete").touch()
    return directory


@functools.cache
def ensure_installed(dependency):
    """Installs missing system packages. `dependency` is an argument of tools/deps.sh."""
    execute(REPOSITORY / "tools" / "deps.sh", dependency)


def cargo(arguments, workspace=REPOSITORY, **variables):
    """Runs cargo as the workspace's Makefile does, with further environment variables."""
    toolchain = f"RUSTUP_TOOLCHAIN={execute(workspace / 'tools' / 'toolchain.sh')}"
    variables["PREBUILT_ROCKSDB"] = execute(workspace / "tools" / "rocksdb.sh")
    assignments = [f"{name}={value}" for name, value in variables.items()]
    execute("env", toolchain, *assignments, "cargo", *arguments.split(), cwd=workspace)


def go(*arguments, **options):
    """Runs go and returns its output."""
    return execute(REPOSITORY / "tools" / "go.sh", *arguments, **options)


def conda_prefix(package, version):
    return execute(REPOSITORY / "tools" / "conda.sh", package, version)


def python_environment(sources):
    """Returns the bin directory of an environment with the requirements.txt in `sources`."""
    requirements = sources / "requirements.txt"
    python = execute(REPOSITORY / "tools" / "python.sh")

    def build(directory):
        execute(python, "-m", "venv", directory)
        execute(directory / "bin" / "pip", "install", "--quiet", "--requirement", requirements)

    return cached("venv", [python, requirements], build) / "bin"


def node_modules(sources):
    """Returns the node_modules directory for the package-lock.json in `sources`."""
    _require_node()
    files = sorted(sources.glob("package*.json"))

    def build(directory):
        for file in files:
            shutil.copy(file, directory)
        execute("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", cwd=directory)

    return cached("node", files, build) / "node_modules"


def go_program(module, package="."):
    """Builds a main package of the Go module in the directory `module`, and returns the binary."""

    def build(directory):
        output = directory / "program"
        go("build", "-buildvcs=false", "-o", output, f"./{package}", cwd=module)

    files = sorted([*module.rglob("*.go"), *module.glob("go.*")])
    return cached("go", [package, *files], build) / "program"


def maven_jars(pom, kafka_version=KAFKA_VERSION):
    """Returns a directory with the dependencies in a pom.xml, which may refer to ${kafka}."""

    def build(directory):
        options = ["-f", pom, f"-Dkafka={kafka_version}", "-DincludeScope=runtime"]
        _maven("dependency:copy-dependencies", directory, *options)

    return cached("jars", [pom, kafka_version], build)


def kafka_jars(version=KAFKA_VERSION):
    """Returns a directory with Apache Kafka's broker, clients and tools."""
    return maven_jars(KAFKA_FILES / "pom.xml", version)


def maven_file(coordinates):
    """Downloads the artifact GROUP:ARTIFACT:VERSION:TYPE[:CLASSIFIER] and returns its path."""
    name = coordinates.split(":")[1]

    def build(directory):
        _maven("dependency:copy", directory, f"-Dartifact={coordinates}")

    return next(cached(f"{name}-file", [coordinates], build).glob(f"{name}-*"))


def maven_archive(coordinates):
    """Unpacks the distribution GROUP:ARTIFACT:VERSION:TYPE[:CLASSIFIER] and returns its root."""

    def build(directory):
        _maven("dependency:copy", directory, f"-Dartifact={coordinates}")
        (archive,) = directory.iterdir()
        shutil.unpack_archive(archive, directory)
        archive.unlink()
        # Python does not restore the file modes of a zip archive.
        execute("chmod", "-R", "u+x", *directory.glob("*/bin"))

    directory = cached(coordinates.split(":")[1], [coordinates], build)
    return next(path for path in directory.iterdir() if path.is_dir())


def java_classes(sources, class_path=None):
    """Compiles Java files, by default against Apache Kafka, and returns the class directory."""
    sources, class_path = sorted(sources), class_path or f"{kafka_jars()}/*"

    def build(directory):
        execute("javac", "-proc:none", "-d", directory, "-cp", class_path, *sources)

    return cached("classes", [class_path, *sources], build)


@functools.cache
def service_class_path(service, profile=""):
    """Installs a Java service of services/ as its launcher does, and returns its class path."""
    ensure_installed("java")
    script = REPOSITORY / "services" / "java-class-path.sh"
    argument_file = Path(execute(script, service, service, profile))
    return re.match(r'-cp "(.*)"', argument_file.read_text())[1]


def _require_node():
    version = execute("node", "--print", "process.versions.node") if shutil.which("node") else "0"
    if int(version.split(".")[0]) < NODE_VERSION:
        raise RuntimeError(f"install Node.js {NODE_VERSION} or later: https://nodejs.org")


def _maven(goal, directory, *options):
    ensure_installed("java")
    ensure_installed("maven")
    execute("mvn", "-q", "-B", goal, f"-DoutputDirectory={directory}", *options, cwd=directory)

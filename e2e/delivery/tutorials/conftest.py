"""One `make run`, and the directory and environment of the reader's terminals."""

from pathlib import Path

import pytest
from harness.installed import REPOSITORY, execute, go_program, maven_jars
from harness.make_run import MakeRun
from harness.sql import JAVA_OPTIONS, LAUNCHER
from harness.systems import Millrace


@pytest.fixture(scope="session")
def make_run(tmp_path_factory):
    with MakeRun(tmp_path_factory.mktemp("make-run")) as server:
        yield server


@pytest.fixture(scope="session")
def shell_prefix(tmp_path_factory):
    """Returns the start of a command line that runs a program as the reader does.

    The working directory has links to the repository, and receives the files that commands write.
    """
    # Installations must not count against the deadline of a command.
    execute(LAUNCHER, "--help")
    execute(REPOSITORY / "examples" / "kafka-streams" / "run.sh", "--install")
    go_program(REPOSITORY / "examples" / "first-app" / "go")
    maven_jars(REPOSITORY / "examples" / "first-app" / "java" / "pom.xml")

    # Hide the developer's millracectl contexts, but keep the settings of the package managers.
    config = tmp_path_factory.mktemp("config")
    for name in ("go", "pip"):
        if (settings := Path.home() / ".config" / name).exists():
            (config / name).symlink_to(settings)

    root = tmp_path_factory.mktemp("repository")
    for name in ("bin", "config", "examples", "tools"):
        (root / name).symlink_to(REPOSITORY / name)
    (root / "target").mkdir()
    (root / "target" / "release").symlink_to(Millrace().programs)
    (root / ".curlrc").write_text('fail-with-body\nsilent\nshow-error\nnoproxy = "*"\n')
    variables = {
        "CURL_HOME": root,
        "JAVA_OPTS": " ".join([*JAVA_OPTIONS, f"-Djava.io.tmpdir={root}"]),
        "MILLRACE_HOME": root,
        "PROGRAMS": Millrace().programs,
        "XDG_CONFIG_HOME": config,
    }
    assignments = [f"{name}={value}" for name, value in variables.items()]

    # Unbuffered, Python writes a line in two parts, and librdkafka's log can come between them.
    removals = ["--unset=MILLRACECTL_CONTEXT", "--unset=PYTHONUNBUFFERED"]
    return ["env", f"--chdir={root}", *removals, *assignments]

"""tools/deps.sh answers a toolchain that is too old with one line that says what to install."""

import os
import shutil
import subprocess

import pytest
from harness.installed import REPOSITORY

pytestmark = pytest.mark.quick

# Reports the version of Debian 12, and passes all other work to the real compiler.
OLD_GCC = f'[ "$1" = -E ] && echo 12 || exec {shutil.which("c++")} "$@"'


def check(directory, group, program, script, **variables):
    """Runs the script for `group`, with a shell script in place of `program`."""
    (directory / program).write_text(f"#!/bin/sh\n{script}\n")
    (directory / program).chmod(0o755)

    environment = os.environ | {"PATH": f"{directory}:{os.environ['PATH']}"}
    environment |= {"JAVA_HOME": "", "CXX": ""} | variables
    command = [REPOSITORY / "tools" / "deps.sh", group]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize(
    ("group", "program", "script", "advice"),
    [
        ("build", "c++", OLD_GCC, "install GCC 16"),
        ("java", "java", "echo jdk.compiler@17.0.2", "install a JDK, version 25"),
        ("maven", "mvn", "echo 3.9.16", "install Maven 3.10"),
    ],
    ids=["gcc", "jdk", "maven"],
)
def test_old_version_is_rejected_in_one_line(tmp_path, group, program, script, advice):
    result = check(tmp_path, group, program, script)
    assert result.returncode == 1
    [line] = result.stderr.splitlines()
    assert advice in line


def test_newer_version_is_accepted(tmp_path):
    assert check(tmp_path, "maven", "mvn", "echo 4.0.1").returncode == 0


def test_cxx_selects_an_older_compiler(tmp_path):
    assert check(tmp_path, "build", "c++", OLD_GCC, CXX="c++").returncode == 0

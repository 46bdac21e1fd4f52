"""The launcher and the installer. These tests need no broker and no network."""

import pytest
from harness.installed import REPOSITORY, ensure_installed
from harness.sql import LAUNCHER
from harness.tools import run

LOCK_FILE = REPOSITORY / "services" / "streams" / "libraries.lock"


def test_jar_with_a_wrong_checksum_is_rejected(tmp_path):
    ensure_installed("java")
    first = next(line for line in LOCK_FILE.read_text().splitlines() if not line.startswith("#"))
    sha256, size, path = first.split()
    mirror, cache = tmp_path / "mirror", tmp_path / "cache"
    (mirror / path).parent.mkdir(parents=True)
    (mirror / path).write_bytes(bytes(int(size)))

    environment = {"MAVEN_REPOSITORY": mirror.as_uri(), "MILLRACE_CACHE_DIR": str(cache)}
    result = run([LAUNCHER, "--help"], environment, check=False)

    assert result.returncode == 1
    assert path in result.stderr
    assert f"instead of {sha256}" in result.stderr
    assert [file for file in cache.rglob("*") if file.is_file() and file.stat().st_size] == []


@pytest.mark.quick
@pytest.mark.parametrize(
    "modules",
    [None, "java.base@21.0.1", "java.base@11.0.2 jdk.compiler@11.0.2"],
    ids=["no Java", "no compiler", "Java 11"],
)
def test_launcher_explains_how_to_get_java(tmp_path, modules):
    if modules:
        java = tmp_path / "bin" / "java"
        java.parent.mkdir()
        java.write_text(f"#!/bin/sh\nprintf '%s\\n' {modules}\n")
        java.chmod(0o755)

    result = run([LAUNCHER, "--help"], {"JAVA_HOME": str(tmp_path)}, check=False)

    assert result.returncode == 1
    assert "needs a JDK, version 17 or newer" in result.stderr
    assert "apt-get install default-jdk-headless" in result.stderr

"""The launcher's first use. The tests need no broker, and install from a mirror on the disk."""

import hashlib
import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest
from harness.installed import REPOSITORY, cache_directory, execute, service_class_path
from harness.sql import LAUNCHER
from harness.tools import run
from harness.wait import wait_until


@pytest.fixture
def mirror(tmp_path, monkeypatch):
    """A mirror with links to the files of the real installation."""
    service_class_path("streams")
    mirror = tmp_path / "mirror"
    shutil.copytree(cache_directory() / "java" / "repository", mirror, copy_function=os.symlink)
    monkeypatch.setenv("MAVEN_REPOSITORY", mirror.as_uri())
    return mirror


@pytest.fixture
def cache(tmp_path, monkeypatch, mirror):
    """The launcher's cache. It contains only Maven, whose archive the mirror lacks."""
    cache = tmp_path / "the cache" / "java"
    cache.mkdir(parents=True)
    for maven in cache_directory().glob("java/apache-maven-*"):
        (cache / maven.name).symlink_to(maven)
    monkeypatch.setenv("MILLRACE_CACHE_DIR", str(cache.parent))
    yield cache
    shutil.rmtree(cache)


def test_tampered_maven_is_rejected(mirror, cache):
    for maven in list(cache.iterdir()):
        maven.unlink()
        directory = mirror / "org/apache/maven/apache-maven" / maven.name.split("-")[-1]
        directory.mkdir(parents=True)
        (directory / f"{maven.name}-bin.zip").write_bytes(b"tampered")

    result = run([LAUNCHER, "--help"], check=False)

    assert result.returncode == 1
    assert f"SHA-256 is {hashlib.sha256(b'tampered').hexdigest()} instead of" in result.stderr
    assert [path.name for path in cache.iterdir()] == ["lock"]


@pytest.mark.parametrize(
    "pattern",
    [
        "maven-compiler-plugin-*.jar",
        pytest.param("avro-1*.pom", marks=pytest.mark.long),
        "avro-1*.jar",
    ],
)
def test_tampered_download_is_rejected(mirror, cache, pattern):
    digests = []
    for path in list(mirror.rglob(pattern)):
        # The file stays usable, and the mirror's own checksums match it.
        content = path.read_bytes() + b"\n"
        for link in list(path.parent.glob(f"{path.name}*")):
            link.unlink()
        path.write_bytes(content)
        for algorithm in ("sha1", "sha256"):
            Path(f"{path}.{algorithm}").write_text(hashlib.new(algorithm, content).hexdigest())
        digests.append(hashlib.sha256(content).hexdigest())

    result = run([LAUNCHER, "--help"], check=False)

    assert result.returncode == 1
    assert "Checksum validation failed" in result.stderr
    assert any(digest in result.stderr for digest in digests)
    assert [*cache.rglob(pattern), *cache.glob("streams-*")] == []


def test_missing_pom_does_not_shorten_the_class_path(mirror, cache):
    for path in list(mirror.rglob("flink-statebackend-rocksdb-*.pom")):
        path.unlink()

    result = run([LAUNCHER, "--help"], check=False)

    assert result.returncode == 1
    assert "flink-statebackend-rocksdb" in result.stderr
    assert "MAVEN_REPOSITORY" in result.stderr
    assert list(cache.glob("streams-*")) == []


def test_interrupted_download_is_retried(mirror, cache, monkeypatch):
    interrupted = []

    class Handler(SimpleHTTPRequestHandler):
        def copyfile(self, source, output):
            if not interrupted and Path(self.path).match("avro-1*.jar"):
                interrupted.append(self.path)
                output.write(source.read(100))
            else:
                super().copyfile(source, output)

    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Handler, directory=mirror)) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        monkeypatch.setenv("MAVEN_REPOSITORY", f"http://127.0.0.1:{server.server_port}")
        try:
            assert "usage:" in execute(LAUNCHER, "--help")
        finally:
            server.shutdown()
    assert interrupted


def test_download_without_a_checked_in_checksum_is_rejected(mirror, cache):
    pom = mirror / "example" / "plugin" / "1" / "plugin-1.pom"
    pom.parent.mkdir(parents=True)
    pom.write_text("<project/>")
    Path(f"{pom}.sha256").write_text(hashlib.sha256(pom.read_bytes()).hexdigest())

    result = run([REPOSITORY / "services" / "mvnw", "example:plugin:1:goal"], check=False)

    assert result.returncode == 1
    assert "trusted checksum(s) [SHA-256] for artifact example:plugin" in result.stdout


def test_killed_installation_is_completed_by_concurrent_starts(mirror, cache):
    with subprocess.Popen([LAUNCHER, "--help"], start_new_session=True) as first:
        try:
            wait_until("the build has begun", lambda: any(cache.glob("streams-*/classes")), 120)
        finally:
            os.killpg(first.pid, signal.SIGKILL)
    assert list(cache.glob("*.arguments")) == []

    with ThreadPoolExecutor() as pool:
        for start in [pool.submit(execute, LAUNCHER, "--help") for _ in range(2)]:
            assert "usage:" in start.result()

    # A later start needs neither the mirror nor Maven.
    shutil.rmtree(mirror)
    for maven in list(cache.glob("apache-maven-*")):
        maven.unlink()
    assert run([LAUNCHER, "--help"]).stderr == ""


@pytest.mark.quick
@pytest.mark.parametrize(
    "modules",
    [None, "java.base@25.0.1", "java.base@21.0.2 jdk.compiler@21.0.2"],
    ids=["no Java", "no compiler", "Java 21"],
)
def test_launcher_explains_how_to_get_java(tmp_path, modules):
    if modules:
        java = tmp_path / "bin" / "java"
        java.parent.mkdir()
        java.write_text(f"#!/bin/sh\nprintf '%s\\n' {modules}\n")
        java.chmod(0o755)

    result = run([LAUNCHER, "--help"], {"JAVA_HOME": str(tmp_path)}, check=False)

    assert result.returncode == 1
    [line] = result.stderr.splitlines()
    assert "needs a JDK, version 25 or newer" in line
    assert "Eclipse Temurin" in line

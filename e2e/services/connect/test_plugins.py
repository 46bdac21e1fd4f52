"""The init container that installs JVM plugins."""

import hashlib
import io
import tarfile
import threading
import zipfile
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from harness.installed import service_class_path
from harness.tools import run


@pytest.fixture
def install(tmp_path):
    """Returns a function that serves files through a redirect and installs them as one plugin."""
    served, classes = {}, service_class_path("connect-jvm")

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            directory, name = self.path.rsplit("/", 1)
            self.send_response(200 if directory else 302)
            self.send_header("Location", f"/files/{name}")
            self.end_headers()
            self.wfile.write(served[name] if directory else b"")

    def run_plugins(files, sha256=None):
        served.update(files)
        command = ["java", "-cp", classes, "dev.millrace.connect.Plugins", tmp_path / "plugins"]
        for name, content in files.items():
            url = f"http://127.0.0.1:{server.server_port}/{name}"
            command += ["example", url, sha256 or hashlib.sha256(content).hexdigest()]
        return run(command, check=False)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield run_plugins
        server.shutdown()


def tar_with(name, kind=tarfile.REGTYPE):
    entry, output = tarfile.TarInfo(name), io.BytesIO()
    entry.type = kind
    with tarfile.open(fileobj=output, mode="w:gz") as archive:
        archive.addfile(entry)
    return output.getvalue()


def zip_with(name, mode=0o100644):
    entry, output = zipfile.ZipInfo(name), io.BytesIO()
    entry.external_attr = mode << 16
    with zipfile.ZipFile(output, "w") as archive:
        archive.writestr(entry, "content")
    return output.getvalue()


def files_in(directory):
    files = [path for path in directory.rglob("*") if path.is_file()]
    return sorted(str(path.relative_to(directory)) for path in files)


def test_artifacts_share_a_directory_and_installation_is_repeatable(install, tmp_path):
    files = {"a.tar.gz": tar_with("lib/a.jar"), "b.zip": zip_with("b.jar"), "c.jar": b"content"}
    for _ in range(2):
        result = install(files)
        assert result.returncode == 0, result.stderr
        assert files_in(tmp_path / "plugins" / "example") == ["b.jar", "c.jar", "lib/a.jar"]


def test_wrong_checksum_is_reported_with_both_digests(install, tmp_path):
    result = install({"a.jar": b"content"}, sha256="0" * 64)
    actual = hashlib.sha256(b"content").hexdigest()
    assert result.returncode == 1
    assert f"/a.jar: its SHA-256 is {actual} instead of {'0' * 64}" in result.stderr
    assert files_in(tmp_path) == []


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({"a.tgz": tar_with("../escaped")}, "is outside"),
        ({"a.zip": zip_with("../escaped")}, "is outside"),
        ({"a.tgz": tar_with("link", tarfile.SYMTYPE)}, "is a link"),
        ({"a.zip": zip_with("link", 0o120777)}, "is a link"),
    ],
)
def test_unsafe_entry_is_rejected(install, tmp_path, files, reason):
    result = install(files)
    assert (result.returncode, reason in result.stderr) == (1, True), result.stderr
    assert files_in(tmp_path) == []

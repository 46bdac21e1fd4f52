"""An image with this machine's JVM, Python environment and compiled clients.

Each file has the same path as on the host, so the host's command lines work, and no registry is
needed. The Python sources change often and are not in the image.
"""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

from compatibility.clients.programs import go_command
from harness.installed import E2E, KAFKA_FILES, execute, java_classes, kafka_jars

from ..support.images import NodeImage

IMAGE = "e2e.local/clients:e2e"
# `kubectl cp` needs tar and test.
UTILITIES = ("env", "sleep", "tar", "test", "touch")
STANDARD_LIBRARY = sysconfig.get_path("stdlib")
UNUSED = (
    *("jmods", "src.zip", "playwright", "ruff", f"{sys.prefix}/lib64"),
    *(f"{STANDARD_LIBRARY}/{name}" for name in ("site-packages", "test", "config-*")),
)


def load_client_image(kind, node):
    jars, java_home = kafka_jars(), Path(shutil.which("java")).resolve().parents[1]
    chaos_classes = java_classes(E2E.glob("broker/chaos/clients/java/*.java"))
    utilities = [Path(shutil.which(name)) for name in UTILITIES]
    native = [java_home, sys.prefix, STANDARD_LIBRARY, *utilities, *go_command("sarama")]
    java_files = [
        jars,
        KAFKA_FILES,
        chaos_classes,
        java_classes(E2E.glob("compatibility/clients/java/*.java")),
    ]
    # The path of an installation in the cache contains a hash of its sources.
    inputs = [Path(__file__), *sorted(KAFKA_FILES.glob("*.yaml")), *map(str, native + java_files)]
    image = NodeImage(kind, IMAGE, inputs, [node])
    if image.is_current():
        return
    search_path = ":".join({f"{java_home}/bin", *(str(path.parent) for path in utilities)})
    variables = f"PATH={search_path} CLASSPATH={chaos_classes}:{jars}/*"
    pack = ["tar", "--create", "--dereference", "--hard-dereference", "--mode=a+rX"]
    pack += ["--ignore-failed-read", *(f"--exclude={pattern}" for pattern in UNUSED)]
    pack += [*native, *java_files, *_shared_libraries(native)]
    with subprocess.Popen(pack, stdout=subprocess.PIPE) as archive:
        changes = [
            f"--change={line}" for line in (f"ENV {variables}", "USER 10001", "WORKDIR /tmp")
        ]
        subprocess.run(["docker", "import", *changes, "-", IMAGE], stdin=archive.stdout, check=True)
    assert archive.returncode == 0
    image.load()


def _shared_libraries(paths):
    """Returns the libraries outside `paths` that the programs in `paths` link against."""
    skipped = ["-path", f"{STANDARD_LIBRARY}/site-packages", "-prune", "-o"]
    programs = ["-xtype", "f", "(", "-name", "*.so*", "-o", "-executable", ")", "-print"]
    files = execute("find", *paths, *skipped, *programs).splitlines()
    # ldd fails for the scripts among the files.
    output = subprocess.run(["ldd", *files], capture_output=True, text=True).stdout
    libraries = {Path(os.path.normpath(path)) for path in re.findall(r"(/\S+) \(0x", output)}
    return [library for library in libraries if not any(map(library.is_relative_to, paths))]

"""Builds images and copies them to the nodes, unless the nodes have them already.

Each node records a hash of the inputs of each of its images. tools/images.sh strips the binaries.
"""

import hashlib
import os
from pathlib import Path

from harness.installed import REPOSITORY, execute
from harness.systems import Millrace

from .commands import CLUSTER_SCRIPT, docker

# `make kind` loads other binaries into the same cluster, with the version as their tag.
TAG = "e2e"
PROGRAMS = {
    "broker": ["millrace", "millrace-tools", "millracectl"],
    "operator": ["millrace-operator"],
    "gateway": ["millrace-gateway"],
    "connect": ["millrace-connect"],
}


def image_name(name):
    return f"millrace.invalid/{name}:{TAG}"


class NodeImage:
    """An image on some nodes. An input is a string, or the `Path` of a file."""

    def __init__(self, kind, image, inputs, nodes=None):
        self._kind, self._image, self._nodes = kind, image, nodes or kind.nodes
        self._record = f"/var/lib/{image.replace('/', '-')}.sha256"
        digest = hashlib.sha256()
        for part in inputs:
            digest.update(part.read_bytes() if isinstance(part, Path) else part.encode())
        self._digest = digest.hexdigest()

    def is_current(self):
        script = f"cat {self._record} || true"
        return all(self._kind.shell(node, script) == self._digest for node in self._nodes)

    def load(self):
        self._write_record("")
        execute(CLUSTER_SCRIPT, "load", "--nodes", ",".join(self._nodes), self._image)
        self._write_record(self._digest)

    def _write_record(self, digest):
        for node in self._nodes:
            self._kind.shell(node, f"cat >{self._record}", digest)


def load_images(kind, *names, programs=None):
    """Ensures that every node has the current millrace.invalid/NAME for each name.

    `programs` is a directory with other binaries. A later call without it restores the images.
    """
    build = Millrace(programs)
    images = {name: NodeImage(kind, image_name(name), _inputs(name, build)) for name in names}
    if outdated := [name for name in names if not images[name].is_current()]:
        environment = os.environ | {"PROGRAMS": str(build.programs)}
        built = execute(REPOSITORY / "tools" / "images.sh", *outdated, env=environment).split()
        for name, image in zip(outdated, built, strict=True):
            docker("tag", image, image_name(name))
            images[name].load()


def _inputs(name, build):
    patterns = ["Dockerfile", ".dockerignore", "tools/*image*.sh"]
    if name in PROGRAMS:
        patterns += ["bin/*", "config/image/*"]
    else:
        patterns += ["services/*", "services/.mvn/**/*"]
        patterns += [f"services/{name}/*", f"services/{name}/src/main/**/*"]
    files = [path for pattern in patterns for path in REPOSITORY.glob(pattern) if path.is_file()]
    # The names count too, because the files in bin/ are links to one script.
    names = sorted(str(path.relative_to(REPOSITORY)) for path in files)
    return [*names, *sorted(files), *map(build.program, PROGRAMS.get(name, []))]

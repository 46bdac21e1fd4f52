"""Installs the dependencies of a test program in the cache directory, on first use."""

import functools
import hashlib
import shutil
import subprocess
import tempfile
from pathlib import Path

from .systems import PEERS, REPOSITORY

INSTALL_TIMEOUT_S = 580


@functools.cache
def python_environment(directory):
    """Returns the bin directory of an environment with the requirements.txt in `directory`."""
    script = 'set -e; . "$0/peers.sh"; . "$0/../clients/install.sh"; python_environment "$1"'
    prefix = subprocess.check_output(["bash", "-c", script, PEERS, directory], text=True)
    return Path(prefix.strip()) / "bin"


def node_modules(directory):
    """Returns the node_modules directory for the package-lock.json in `directory`."""
    files = sorted(directory.glob("package*.json"))
    command = ["npm", "ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"]
    return _build("node", files, command) / "node_modules"


def go_program(directory):
    command = ["go", "build", "-buildvcs=false", "-o", "program", "."]
    return _build("go", sorted(directory.iterdir()), command) / "program"


def _build(kind, files, command):
    """Runs `command` on a copy of `files`, once for each version of their contents."""
    cache = subprocess.check_output([REPOSITORY / "tools" / "cache-dir.sh"], text=True).strip()
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()[:12]
    result = Path(cache) / "e2e" / f"{kind}-{digest}"
    if not result.exists():
        result.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=result.parent) as parent:
            staged = Path(parent) / "staged"
            staged.mkdir()
            for file in files:
                shutil.copy(file, staged)
            subprocess.run(command, cwd=staged, check=True, timeout=INSTALL_TIMEOUT_S)
            if not result.exists():
                staged.rename(result)
    return result

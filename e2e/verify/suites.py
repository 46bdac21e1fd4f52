"""The table of suites, and the hash of everything that a suite's result depends on."""

import functools
import hashlib
import os
import subprocess
import tomllib
from dataclasses import dataclass, field
from fnmatch import fnmatch

TABLE = "e2e/suites.toml"
RECORD = "e2e/verified.txt"
# The prefixes of the environment variables that change what a suite tests, such as a seed.
PARAMETERS = (
    *("CHAOS_", "CLIENTS_", "CONSOLE_", "FAULT_INJECTION_", "FUZZ_", "MILLRACE_", "OLD_PROGRAMS"),
    *("PROGRAMS", "PYTEST_ADDOPTS", "SEED", "SOAK_", "TOPICS", "UPDATE_", "UPGRADE_"),
)
# The directories of e2e/ that only group packages by subject.
SUBJECTS = ("broker", "compatibility", "delivery", "services")
# A crate's own tests are not part of its programs.
CRATE_TESTS = ("*/tests/*", "*tests.rs", "*/benches/*")
# Most suites keep two cores busy. More load than that saves no time, and makes tests time out.
DEFAULT_CORES = 2


@dataclass
class Suite:
    """One entry of suites.toml, which explains the fields."""

    name: str
    tests: list = field(default_factory=list)
    command: str = ""
    long_command: str = ""
    programs: list = field(default_factory=list)
    inputs: list = field(default_factory=list)
    options: str = ""
    cores: float = DEFAULT_CORES
    alone: bool = False
    shares_operator: bool = False
    optimized_if_long: bool = False

    @property
    def is_kubernetes(self):
        return self.name.startswith("kubernetes-")

    @property
    def has_containers(self):
        return "images" in self.programs

    @property
    def packages(self):
        """The packages that hold the suite's tests, such as e2e/broker/chaos or e2e/kubernetes."""
        packages = set()
        for path in self.tests:
            parts = path.split("/")
            depth = 2 if parts[0] in SUBJECTS else 1
            packages.add("/".join(["e2e", *parts[:depth]]))
        return packages


class Suites:
    """The suites of the repository at `root`."""

    def __init__(self, root):
        self.root = root
        table = tomllib.loads((root / TABLE).read_text())
        self._common, self._programs = table["common"], table["programs"]
        self.all = [Suite(name, **fields) for name, fields in table["suites"].items()]

    def select(self, names):
        """Returns the named suites, or all of them. "kubernetes" and "local" name groups."""

        def names_of(suite):
            return {suite.name, "kubernetes" if suite.is_kubernetes else "local"}

        known = {name for suite in self.all for name in names_of(suite)}
        if unknown := set(names) - known:
            raise ValueError(f"no suite is named {min(unknown)}; use {', '.join(sorted(known))}")
        return [suite for suite in self.all if not names or names_of(suite) & set(names)]

    def files(self, suite):
        """Returns the paths of a suite's tests, of their helpers and of its programs' sources."""
        files = self.list_files(suite.inputs)
        if suite.tests:
            # Several suites can share a package. Each depends on all of it but the others' tests.
            all_tests = [f"e2e/{path}" for each in self.all for path in each.tests]
            shared = self.list_files(suite.packages) - self.list_files(all_tests)
            files |= {path for path in shared if not path.endswith("README.md")}
            files |= self.list_files(self._common["inputs"])
            files |= self.list_files([f"e2e/{path}" for path in suite.tests])

        programs = suite.programs + (self._common["programs"] if suite.tests else [])
        for program in programs:
            for path in self.list_files(self._with_linked_crates(self._programs[program])):
                if not any(fnmatch(path, pattern) for pattern in CRATE_TESTS):
                    files.add(path)
        return sorted(files - {RECORD})

    def _with_linked_crates(self, paths):
        """Adds the directories of the workspace's crates that the crates among `paths` link."""
        declared = _manifest(self.root)["workspace"]["dependencies"]
        found = set()
        pending = set(paths)
        while pending:
            path = pending.pop()
            found.add(path)
            names = _manifest(self.root / path).get("dependencies", {})
            pending |= {declared[name]["path"] for name in names if name.startswith("millrace-")}
            pending -= found
        return found

    def digest(self, suite):
        parts = [suite.tests, suite.options, suite.command, suite.long_command]
        parts += sorted(parameters().items())
        parts += [(path, _fingerprint(self.root / path)) for path in self.files(suite)]
        if programs := os.environ.get("PROGRAMS"):
            # These binaries may not have been built from the sources, so their results must not
            # count for the sources.
            binaries = sorted((self.root / programs).glob("millrace*"))
            parts += [programs, *(binary.stat().st_mtime_ns for binary in binaries)]
        return hashlib.sha256(repr(parts).encode()).hexdigest()[:16]

    def list_files(self, pathspecs):
        """Returns the existing files that match Git pathspecs, whether or not they are committed."""
        if not pathspecs:
            return set()
        command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"]
        output = subprocess.check_output([*command, *pathspecs], cwd=self.root, text=True)
        return {path for path in output.split("\0")[:-1] if os.path.lexists(self.root / path)}


def parameters():
    """Returns the environment variables that are set and change what a suite tests."""
    names = {name for name in os.environ if name.startswith(PARAMETERS)} - {"MILLRACE_CACHE_DIR"}
    return {name: os.environ[name] for name in names}


@functools.cache
def _manifest(directory):
    """Returns the Cargo.toml of a directory, or an empty table if it has none."""
    path = directory / "Cargo.toml"
    return tomllib.loads(path.read_text()) if path.exists() else {}


def _fingerprint(path):
    if path.is_symlink():
        return os.readlink(path)
    return hashlib.sha256(path.read_bytes()).hexdigest(), bool(path.stat().st_mode & 0o100)

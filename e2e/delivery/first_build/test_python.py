"""tools/python.sh finds or fetches the interpreter that .python-version names.

Fakes stand in for micromamba, uv and pip. They "install" the interpreter that runs the tests.
"""

import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from harness.installed import REPOSITORY

pytestmark = pytest.mark.quick

VERSION = (REPOSITORY / ".python-version").read_text().strip()
PYTHON = Path(sys.executable).resolve()

# The arguments are: create --quiet --yes --prefix PREFIX
MICROMAMBA = f'mkdir -p "$5/bin" && ln -s {PYTHON} "$5/bin/python3"'
# The arguments are: python install --quiet --no-bin --install-dir DIRECTORY VERSION
UV = f'bin=$6/cpython-$7.1-linux/bin && mkdir -p "$bin" && ln -s {PYTHON} "$bin/python3"'


class Machine:
    """A machine without Python, whose PATH has the directories `first` and `second`."""

    def __init__(self, root):
        self.root = root
        self._calls = root / "calls"
        self._calls.touch()
        (root / "second").mkdir()
        for program in ("bash", "cp", "dirname", "ln", "mkdir", "rm", "touch"):
            (root / "second" / program).symlink_to(shutil.which(program))

    def fake(self, name, body):
        path = self.root / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)
        return path

    def fake_installer(self, name, body):
        return self.fake(name, f'echo {Path(name).name} "$@" >>{self._calls}\n{body}')

    def installer_calls(self):
        return self._calls.read_text().splitlines()

    def run(self):
        path = f"{self.root}/first:{self.root}/second"
        return subprocess.run(
            [REPOSITORY / "tools" / "python.sh"],
            env={"PATH": path, "MILLRACE_CACHE_DIR": str(self.root / "a cache")},
            capture_output=True,
            text=True,
            timeout=60,
        )

    def assert_finds_python(self):
        result = self.run()
        assert (result.returncode, result.stdout) == (0, f"{PYTHON}\n"), result.stderr


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def python_after(statement):
    """Returns a fake of `python -I -c CODE ARGUMENT` that runs `statement` before the code."""
    return f'exec {PYTHON} -c "import sys; {statement}; sys.executable = \'/unsuitable\'$3" "$4"'


def test_all_files_name_the_same_version():
    project = tomllib.loads((REPOSITORY / "e2e" / "pyproject.toml").read_text())["project"]
    ruff = tomllib.loads((REPOSITORY / "ruff.toml").read_text())

    assert project["requires-python"] == f">={VERSION}"
    assert ruff["target-version"] == f"py{VERSION.replace('.', '')}"


@pytest.mark.parametrize("name", [f"python{VERSION}", "python3"])
def test_interpreter_behind_a_shim_is_preferred_to_a_download(machine, name):
    machine.fake(f"first/{name}", f'exec {PYTHON} "$@"')
    machine.fake_installer("first/micromamba", MICROMAMBA)

    machine.assert_finds_python()
    assert machine.installer_calls() == []


@pytest.mark.parametrize(
    "unsuitable",
    [
        pytest.param("echo 'pyenv: command not found' >&2; exit 127", id="broken shim"),
        pytest.param(python_after("sys.version_info = (3, 99)"), id="other version"),
        pytest.param(python_after("sys.modules['ensurepip'] = None"), id="no ensurepip"),
    ],
)
def test_unsuitable_interpreter_is_skipped(machine, unsuitable):
    machine.fake(f"first/python{VERSION}", unsuitable)
    machine.fake(f"second/python{VERSION}", f'exec {PYTHON} "$@"')

    machine.assert_finds_python()


def test_conda_forge_is_preferred_to_uv_and_asked_once(machine):
    machine.fake_installer("first/micromamba", MICROMAMBA)
    machine.fake_installer("first/uv", UV)

    machine.assert_finds_python()
    machine.assert_finds_python()

    (call,) = machine.installer_calls()
    assert call.endswith(f"conda-forge python={VERSION}")


def test_uv_is_asked_once_if_conda_forge_fails(machine):
    machine.fake_installer("first/micromamba", "exit 1")
    machine.fake_installer("first/uv", UV)

    machine.assert_finds_python()
    machine.assert_finds_python()

    assert [call.split()[0] for call in machine.installer_calls()] == ["micromamba", "uv"]


def test_python_of_another_version_installs_uv(machine):
    uv = machine.fake_installer("pypi/uv", UV)
    pip = machine.fake_installer("pypi/pip", f'cp {uv} "$(dirname "$0")"')
    # The arguments are: -m venv --clear DIRECTORY
    create_environment = f'[ "$2" = venv ] && mkdir -p "$4/bin" && cp {pip} "$4/bin"'
    # A pyenv shim fails below a .python-version that names a missing version.
    machine.fake("first/python3", f"[ ! -e .python-version ] && {create_environment}")

    machine.assert_finds_python()

    pip_call, _ = machine.installer_calls()
    assert " uv==" in pip_call


def test_without_any_source_one_line_says_what_to_install(machine):
    result = machine.run()

    assert (result.returncode, result.stdout) == (1, "")
    (line,) = result.stderr.splitlines()
    assert f"install Python {VERSION}" in line

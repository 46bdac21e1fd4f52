"""tools/deps.sh runs sudo only with the user's consent. Fakes stand in for sudo and apt-get."""

import os
import shutil
import subprocess

import pytest
from harness.installed import REPOSITORY

pytestmark = pytest.mark.quick

INSTALLATION = ["apt-get update -qq", "apt-get install -y -qq --no-install-recommends kcat"]
WITH_SUDO = [f"sudo {command}" for command in INSTALLATION]


@pytest.fixture
def install(tmp_path):
    """Returns a function that runs the script on a machine that lacks every dependency.

    The script has a terminal only if there is an `answer` to type. The function returns the
    finished process and the privileged commands that it ran.
    """
    calls = tmp_path / "calls"
    calls.touch()
    for program in ("bash", "dirname", "setsid"):
        (tmp_path / program).symlink_to(shutil.which(program))
    fakes = {name: f'echo {name} "$@" >>{calls}' for name in ("sudo", "apt-get")}
    for name, body in (fakes | {"id": 'echo "$FAKE_UID"'}).items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)

    def run(answer=None, uid=1000, **variables):
        keyboard, terminal = os.openpty()
        with open(keyboard, "w") as keyboard, open(terminal) as terminal:
            session = ["setsid", "--wait"]
            if answer is not None:
                session.append("--ctty")
                print(answer, file=keyboard, flush=True)
            result = subprocess.run(
                [*session, REPOSITORY / "tools" / "deps.sh", "kcat"],
                env={"PATH": str(tmp_path), "FAKE_UID": str(uid), **variables},
                stdin=subprocess.DEVNULL if answer is None else terminal,
                capture_output=True,
                text=True,
                timeout=60,
            )
        return result, calls.read_text().splitlines()

    return run


def test_one_consent_covers_the_installation(install):
    result, calls = install(answer="y")
    assert (result.returncode, calls) == (0, WITH_SUDO)


@pytest.mark.parametrize("answer", ["", "n"])
def test_sudo_does_not_run_without_consent(install, answer):
    result, calls = install(answer)
    assert (result.returncode, calls) == (1, [])
    assert "Install kcat" in result.stderr


@pytest.mark.parametrize("variables", [{}, {"CI": "false"}])
def test_without_a_terminal_the_error_says_what_to_run(install, variables):
    result, calls = install(**variables)
    assert (result.returncode, calls) == (1, [])
    assert "tools/deps.sh kcat" in result.stderr


def test_ci_is_not_asked(install):
    result, calls = install(CI="true")
    assert (result.returncode, calls) == (0, WITH_SUDO)


def test_root_needs_no_sudo(install):
    result, calls = install(uid=0)
    assert (result.returncode, calls) == (0, INSTALLATION)

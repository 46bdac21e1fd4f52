"""A container that runs systemd, and the log of the broker in it."""

import os
import signal
import subprocess
from pathlib import Path

from harness import logs, wait_until
from harness.installed import REPOSITORY
from harness.markdown import code
from harness.program import Program

GUIDE = REPOSITORY / "docs" / "operations" / "packages.md"
COMMAND_TIMEOUT_S = 180
# Scripts run as root, and the host may lack sudo.
PRELUDE = """
cd /root
sudo() {
    if [[ $1 == -u ]]; then setpriv --reuid "$2" --regid "$2" --init-groups "${@:3}"; else "$@"; fi
}
"""


def descendants(pid):
    """Yields the processes below a process, with each parent before its children."""
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True).stdout.split()
    for child in map(int, children):
        yield child
        yield from descendants(child)


class Machine:
    """A container whose working directory has links to the packages. See boot.sh."""

    def __init__(self, directory, artifacts):
        command = ["unshare", "--mount", Path(__file__).with_name("boot.sh"), directory, artifacts]
        self._container = Program(command, directory / "boot")
        self._init_pid = None

    def wait_until_booted(self):
        self._init_pid = wait_until("systemd runs", self._find_init, interval_s=0.25)
        self.wait_for("systemctl is-active basic.target")
        self.run("ln -s /artifacts/* .")

    def _find_init(self):
        self._container.assert_no_failure()
        candidates = subprocess.run(["pgrep", "-x", "systemd"], capture_output=True).stdout.split()
        ours = set(map(int, candidates)) & set(descendants(self._container.process.pid))
        return min(ours, default=None)

    def close(self):
        if self._init_pid:
            os.kill(self._init_pid, signal.SIGKILL)
        self._container.process.wait(COMMAND_TIMEOUT_S)

    def attempt(self, script, stdin=""):
        """Runs a bash script as root, and returns the completed process."""
        enter = ["nsenter", "--all", f"--target={self._init_pid}"]
        return subprocess.run(
            [*enter, "bash", "-euo", "pipefail", "-c", PRELUDE + script],
            env={"PATH": "/usr/sbin:/usr/bin:/usr/local/bin", "HOME": "/root"},
            input=stdin,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
        )

    def run(self, script, stdin=""):
        """Runs a script that must succeed, and returns its output."""
        result = self.attempt(script, stdin)
        assert result.returncode == 0, f"{script}\n{result.stdout}{result.stderr}"
        return result.stdout.strip()

    def wait_for(self, script):
        wait_until(
            f"`{script}` succeeds", lambda: self.attempt(script).returncode == 0, interval_s=0.25
        )

    def follow_guide(self, heading, setup=""):
        return self.run(f"{setup}\n{code(GUIDE, 'sh', heading)}")


class Journal(logs.Log):
    """The output of millrace.service."""

    def __init__(self, machine):
        super().__init__("the journal of millrace.service")
        self._machine, self._position = machine, 0

    def read_new_lines(self):
        lines = self._machine.run("journalctl --sync; journalctl -qt millrace -o cat").splitlines()
        new_lines, self._position = lines[self._position :], len(lines)
        return new_lines

"""Drives the interactive shell through a pseudo-terminal."""

import os
import re
import select
import subprocess
import termios

from harness import wait_until

TIMEOUT_S = 120
ROWS, COLUMNS = 40, 160
CONTROL_SEQUENCE = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]|\x1b[=>]|\x1b\(B|\r")


class Shell:
    """Each expectation searches the output that follows the previous expectation's match."""

    def __init__(self, command):
        self._terminal, child = os.openpty()
        termios.tcsetwinsize(child, (ROWS, COLUMNS))
        # Ctrl-C needs a controlling terminal, and a SIGINT that pytest's parent has not ignored.
        prefix = ["setsid", "--ctty", "env", "--default-signal=INT", "TERM=xterm"]
        self.process = subprocess.Popen(
            [*prefix, *command], stdin=child, stdout=child, stderr=child
        )
        os.close(child)
        self._output, self._position = b"", 0

    def enter(self, statement):
        """Waits for the prompt, and types a statement of one or more lines."""
        self.expect("sql>")
        os.write(self._terminal, (statement + "\n").replace("\n", "\r").encode())

    def press_ctrl_c(self):
        os.write(self._terminal, b"\x03")

    def expect(self, *patterns):
        """Waits until all regular expressions have matched, in any order."""
        expressions = [re.compile(pattern, re.M) for pattern in patterns]

        def find():
            has_exited = self.process.poll() is not None
            text = self._read()
            matches = [expression.search(text, self._position) for expression in expressions]
            assert all(matches) or not has_exited, f"the shell exited before it showed {patterns}"
            return all(matches) and matches

        matches = wait_until(f"the shell shows {patterns}", find, TIMEOUT_S)
        self._position = max(match.end() for match in matches)

    def wait_for_exit(self):
        def has_exited():
            self._read()
            return self.process.poll() is not None

        wait_until("the shell exits", has_exited, TIMEOUT_S)
        return self.process.returncode

    def close(self):
        self.process.kill()
        self.process.wait()
        print(f"--- the shell's output\n{self._read()[-6000:]}")
        os.close(self._terminal)

    def _read(self):
        """Returns all output so far, without control sequences."""
        try:
            while select.select([self._terminal], [], [], 0)[0]:
                self._output += os.read(self._terminal, 65536)
        except OSError:
            # Linux reports the end of a pseudo-terminal's output as EIO.
            pass
        return CONTROL_SEQUENCE.sub("", self._output.decode(errors="replace"))

"""Runs `make run` or `make demo`, which have fixed ports."""

import os
import signal

from .gateway import STOP_TIMEOUT_S
from .installed import REPOSITORY
from .server import Server
from .systems import Millrace

LAST_BANNER_LINE = "Ctrl-C stops the "
# The progress lines and the banner of tools/run.sh.
SCRIPT_OUTPUT = [
    r"^\[\d+:\d\d\] ",
    r"^  \w.*  +\S+$",
    "^(Try this|This quick build|Open the console)",
    LAST_BANNER_LINE,
]


class MakeRun(Server):
    is_log_checked = True

    def __init__(self, directory, target="run"):
        super().__init__(directory)
        self.command = ["make", "--silent", "--directory", REPOSITORY, target]
        self.command += [f"DATA={directory / 'data'}", f"DEMO_DATA={directory / 'demo'}"]
        self.command += [f"PROGRAMS={Millrace().programs}"]
        self.environment = {"MAKEFLAGS": "", "MILLRACE_LOG": "info"}
        self.checked_log.expected += SCRIPT_OUTPUT
        # Bash reports that SIGTERM has also ended its `sleep`.
        self.checked_log.expected.append("^Terminated")
        self.starts = 0

    def start(self):
        self.starts += 1
        super().start()

    def probe(self):
        # The ports would also answer if another `make run` had them.
        if self.log().count(LAST_BANNER_LINE) < self.starts:
            raise OSError("the banner has not appeared")

    def kill(self):
        # The programs have their own process groups, so the script must stop them.
        if self.process and self.process.poll() is None:
            self.checked_log.expect_exit(self.process)
            os.killpg(self.process.pid, signal.SIGTERM)
            self.process.wait(STOP_TIMEOUT_S)

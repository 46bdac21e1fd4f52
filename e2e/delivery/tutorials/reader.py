"""A reader who types the steps of one page into terminals, and compares what they show."""

import re
import signal
from contextlib import ExitStack, closing

from harness import wait_until
from harness.terminal import SQL_PROMPT, TIMEOUT_S, Terminal

from .steps import EVENTUALLY, KEEPS_RUNNING, UNTIL_CTRL_C

# The prompt shows the exit status of the previous command.
PROMPT = r"\[exit (\d+)\]"
BASH = ["PS1=[exit $?]", "PS2=", "bash", "--norc", "--noediting", "-o", "pipefail", "+o", "history"]
# The statuses of a program that Ctrl-C or `kill` has stopped.
STOPPED = (128 + signal.SIGINT, 128 + signal.SIGTERM)


class Reader(ExitStack):
    """A context manager that closes its terminals, and kills whatever still runs in them."""

    def __init__(self, shell_prefix):
        super().__init__()
        self._shell_prefix = shell_prefix
        # The terminal that waits at a prompt, and those whose last command keeps running.
        self._idle, self._busy = None, []

    def follow(self, steps):
        for step in steps:
            print(f"--- {step.text}", end="")
            if step.language == "sql":
                self._run_statement(step)
            else:
                self._run_command(step)

    def _run_command(self, step):
        terminal = self._idle = self._idle or self._open_terminal()
        if step.marker == EVENTUALLY and step.output:
            wait_until(f"{step.text} shows {step.output}", lambda: not _run(terminal, step))
        elif step.marker == UNTIL_CTRL_C:
            terminal.type(step.text)
            _expect_while_running(terminal, step, PROMPT)
            terminal.press_ctrl_c()
            status, output = _wait_for_prompt(terminal)
            assert status in (0, *STOPPED), f"{step.text} exited with {status}:\n{output}"
        elif step.marker == KEEPS_RUNNING:
            terminal.type(step.text)
            _expect_while_running(terminal, step, PROMPT)
            self._busy.append(terminal)
            self._idle = None
        else:
            problem = _run(terminal, step)
            assert not problem, f"{step.text}{problem}"

    def _run_statement(self, step):
        """Leaves the next prompt unread, because the next statement waits for it."""
        terminal = self._busy[-1]
        terminal.enter(step.text.strip())
        if step.marker == UNTIL_CTRL_C:
            _expect_while_running(terminal, step, SQL_PROMPT)
            terminal.press_ctrl_c()
        else:
            output = terminal.read_until(f"(?={SQL_PROMPT})")
            assert "error:" not in output and not _missing(step, output), f"{step.text}{output}"

    def _open_terminal(self):
        terminal = self.enter_context(closing(Terminal([*self._shell_prefix, *BASH])))
        terminal.expect(PROMPT)
        # An echoed command could pass for its own output.
        terminal.type("stty -echo\n")
        terminal.expect(PROMPT)
        return terminal


def _run(terminal, step):
    """Runs a command to its end, and returns what went wrong, if anything."""
    terminal.type(step.text)
    status, output = _wait_for_prompt(terminal)
    if status not in (0, *STOPPED):
        return f"exited with {status}:\n{output}"
    if missing := _missing(step, output):
        return f"did not show {missing}:\n{output}"
    return None


def _wait_for_prompt(terminal):
    output = terminal.read_until(PROMPT)
    return int(re.search(PROMPT, output)[1]), re.sub(PROMPT, "", output)


def _expect_while_running(terminal, step, prompt):
    def has_shown_output():
        output = terminal.unread()
        assert not re.search(prompt, output), f"{step.text}has ended:\n{output}"
        return not _missing(step, output)

    wait_until(f"{step.text} shows {step.output}", has_shown_output, TIMEOUT_S)


def _missing(step, output):
    return [pattern for pattern in step.output if not re.search(pattern, output, re.M)]

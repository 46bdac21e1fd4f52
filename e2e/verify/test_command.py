"""Runs the command on a small repository whose suites pass, fail or hang on demand."""

import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from harness import wait_until
from harness.installed import E2E

from .record import Record
from .suites import parameters

pytestmark = pytest.mark.quick

TABLE = """
common = { programs = [], inputs = [] }
programs = {}
[suites]
first = { command = "echo first >>runs", long_command = "echo long >>runs", inputs = ["first*"] }
second = { command = "echo second >>runs; . ./behavior", inputs = ["second*"] }
"""


class Repository:
    def __init__(self, root):
        self.root = root
        subprocess.run(["git", "init", "--quiet", root], check=True)
        self.write("e2e/suites.toml", TABLE)
        self.write("Makefile", "programs:")
        self.write("behavior", "true")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def add_pytest_suite(self, source):
        self.write("e2e/suites.toml", TABLE + 'third = { tests = ["third"] }')
        self.write(".gitignore", "__pycache__")
        self.write(Path("e2e", "third", "test_third.py"), source)

    def runs(self):
        """Returns the suites that the latest command has started."""
        return (self.root / "runs").read_text().split()

    def start(self, *arguments):
        self.write("runs", "")
        command = [sys.executable, "-m", "verify", "--root", self.root, "--cores=2", *arguments]
        return subprocess.Popen(command, cwd=E2E, stdout=subprocess.PIPE, text=True)

    def verify(self, *arguments):
        return finish(self.start(*arguments))

    def interrupt_during(self, suite, *arguments):
        process = self.start(*arguments)
        wait_until(f"{suite} runs", lambda: suite in self.runs())
        process.send_signal(signal.SIGINT)
        return finish(process)


def finish(process):
    """Returns the exit code, and the first word of each result in the table."""
    output, _ = process.communicate(timeout=60)
    return process.returncode, re.findall(r"^(?:first|second|third) +(not run|\w+)", output, re.M)


@pytest.fixture
def repository(tmp_path, monkeypatch):
    for name in parameters():
        monkeypatch.delenv(name)
    return Repository(tmp_path)


def test_only_suites_with_changed_inputs_run_again(repository):
    assert repository.verify() == (0, ["passed", "passed"])
    repository.write("second.txt", "a file that is not committed")
    assert repository.verify("--status") == (1, ["passed", "outdated"])
    assert repository.verify() == (0, ["passed", "passed"])
    assert repository.runs() == ["second"]
    repository.verify("--force")
    assert repository.runs() == ["first", "second"]


def test_long_run_builds_and_uses_the_optimized_programs(repository, monkeypatch):
    monkeypatch.delenv("CARGO_TARGET_DIR", raising=False)
    repository.write("Makefile", "tools:\n\techo RELEASE=$(RELEASE) >>runs")
    suite = 'third = { command = "echo ${PROGRAMS-quick} >>runs", optimized_if_long = true }'
    repository.write("e2e/suites.toml", TABLE + suite)

    repository.verify("third")
    assert repository.runs() == ["quick"]

    repository.verify("--long", "third")
    assert repository.runs() == ["RELEASE=1", "target/release"]


def test_pass_on_a_retry_is_a_failure_until_an_input_changes(repository):
    repository.write("behavior", "false")
    assert repository.verify("second") == (1, ["failed"])
    repository.write("behavior", "true")
    assert repository.verify("second") == (1, ["flaky"])
    assert repository.verify("second") == (1, ["flaky"])
    repository.write("second.txt", "the fix")
    assert repository.verify("second") == (0, ["passed"])


def test_interrupted_run_continues_in_another_directory(repository, tmp_path_factory):
    repository.write("behavior", "while :; do sleep 0.1; done")
    assert repository.interrupt_during("second") == (1, ["passed", "not run"])
    clone = Repository(tmp_path_factory.mktemp("clone"))
    clone.write("e2e/verified.txt", (repository.root / "e2e/verified.txt").read_text())
    assert clone.verify() == (0, ["passed", "passed"])
    assert clone.runs() == ["second"]


def test_interruption_does_not_hide_a_failed_test(repository):
    repository.add_pytest_suite("""
import pathlib, time
def test_fails(): assert False
def test_hangs(): pathlib.Path("../runs").write_text("third"); time.sleep(60)
""")
    assert repository.interrupt_during("third", "third") == (1, ["failed"])


def test_suite_that_skips_every_test_fails(repository):
    repository.add_pytest_suite("import pytest\ndef test_skipped(): pytest.skip()")
    assert repository.verify("third") == (1, ["failed"])


def test_brief_result_does_not_count_for_the_full_length(repository):
    repository.verify("first")
    assert repository.verify("first", "--long") == (0, ["passed"])
    assert repository.runs() == ["long"]


def test_pass_does_not_count_if_an_input_changed_during_the_run(repository):
    repository.write("behavior", "touch second.txt")
    assert repository.verify("second") == (1, ["outdated"])
    (repository.root / "second.txt").unlink()
    assert repository.verify("second", "--status") == (1, ["outdated"])


@pytest.mark.parametrize("variable", ["PROGRAMS", "CHAOS_SEED"])
def test_result_with_other_binaries_or_parameters_does_not_count(repository, monkeypatch, variable):
    monkeypatch.setenv(variable, "other")
    repository.verify("first")
    monkeypatch.delenv(variable)
    assert repository.verify("first", "--status") == (1, ["not run"])


def test_run_with_parameters_does_not_erase_a_failure(repository, monkeypatch):
    repository.write("behavior", "false")
    repository.verify("second")
    repository.write("behavior", "true")
    monkeypatch.setenv("MILLRACE_LOG", "debug")
    repository.verify("second")
    monkeypatch.delenv("MILLRACE_LOG")
    assert repository.verify("second") == (1, ["flaky"])


def test_hangup_does_not_interrupt_a_run_under_nohup(repository):
    repository.write("behavior", "kill -HUP $PPID")
    handler = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        assert repository.verify("second") == (0, ["passed"])
    finally:
        signal.signal(signal.SIGHUP, handler)


def test_suites_overlap_only_if_their_cores_fit(repository):
    # Each of the light suites ends only once the other has started.
    meet = "touch {0}; until [ -e {1} ]; do sleep 0.05; done; sleep 0.2; echo {0} >>runs"
    repository.write(
        "e2e/suites.toml",
        f"""
        common = {{ programs = [], inputs = [] }}
        programs = {{}}
        [suites]
        first = {{ command = "{meet.format("first", "third")}", cores = 1 }}
        second = {{ command = "echo second >>runs" }}
        third = {{ command = "{meet.format("third", "first")}", cores = 1 }}
        """,
    )
    assert repository.verify() == (0, ["passed"] * 3)
    assert repository.runs()[-1] == "second"


def test_cpu_time_of_a_build_is_recorded_apart(repository):
    # Each loop reads the precise CPU clock. `ulimit -t` counts timer ticks, which on a busy machine
    # include time that other processes used.
    (repository.root / "cargo").symlink_to(sys.executable)
    spin = "-S -c 'import time\nwhile time.process_time() < {}: pass'"
    repository.write("behavior", f"./cargo {spin.format(3)}; {sys.executable} {spin.format(1)}")
    repository.verify("second")

    result = Record(repository.root / "e2e/verified.txt").get("second", "brief")
    assert result.build_cpu_seconds in (2, 3)
    assert result.cpu_seconds + result.build_cpu_seconds == 4


def test_shard_runs_its_part(repository):
    assert repository.verify("--shard=2/2") == (0, ["passed"])
    assert repository.runs() == ["second"]


def test_unknown_suite_is_rejected(repository):
    assert repository.verify("first", "secnod") == (1, [])
    assert repository.runs() == []

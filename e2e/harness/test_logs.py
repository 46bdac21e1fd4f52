"""Runs sample tests in a second pytest process, to see which of them the log check fails."""

import re

import pytest

from .installed import E2E
from .logs import FileLog

pytestmark = pytest.mark.quick

SAMPLES = """
import json, pytest, subprocess
from harness import logs

def process(directory, is_silent=False):
    path = directory / "server.log"
    def write(message, level="WARN"):
        with path.open("a") as file:
            print(json.dumps({"level": level, "message": message}) if level else message, file=file)
    path.touch() if is_silent else write("started", "INFO")
    logs.watch(log := logs.FileLog(path))
    yield write
    logs.unwatch(log)

@pytest.fixture
def own(tmp_path): yield from process(tmp_path)
@pytest.fixture
def silent(tmp_path): yield from process(tmp_path, is_silent=True)
@pytest.fixture(scope="module")
def shared(tmp_path_factory): yield from process(tmp_path_factory.mktemp("shared"))
leaked = []

def test_passes_without_warnings(own): own("fine", "INFO")
def test_fails_for_a_warning(own): own("disk full")
def test_fails_for_an_error(own): own("disk full", "ERROR")
def test_fails_for_plain_text(own): own("thread panicked", None)
def test_fails_for_an_empty_log(silent): pass
def test_fails_for_a_warning_in_teardown(own, request): request.addfinalizer(lambda: own("late"))
def test_fails_for_a_fixture_requested_later(request): request.getfixturevalue("own")("disk full")

@pytest.mark.expect_warnings("disk full")
def test_passes_with_a_declared_warning(shared): shared("disk full")
def test_passes_after_an_earlier_test_caused_a_warning(shared): leaked.append(shared)
def test_passes_while_a_process_of_other_tests_warns(own): leaked[0]("disk full")
def test_passes_after_that_too(shared): pass
def test_fails_for_a_warning_that_an_earlier_test_declared(shared): shared("disk full")
@pytest.mark.expect_warnings("disk full")
def test_fails_for_another_warning(own): own("corrupt")

def test_passes_inside_a_block(own):
    with logs.expecting("disk full"): own("disk full")
def test_fails_before_a_block(own):
    own("disk full")
    with logs.expecting("disk full"): pass
def test_fails_after_a_block(own):
    with logs.expecting("disk full"): pass
    own("disk full")

@pytest.mark.xfail(raises=KeyError)
def test_fails_for_a_warning_beside_an_expected_failure(own): own("disk full"); raise KeyError
def test_fails_for_a_silent_crash(own):
    (child := subprocess.Popen("kill -KILL $$", shell=True)).wait()
    logs._watched[-1].processes.append(child)
"""


def test_log_check_fails_exactly_the_tests_with_unexpected_lines(pytester, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(E2E))
    pytester.makepyfile(test_samples=SAMPLES)
    output = pytester.runpytest_subprocess("-p", "harness.log_plugin", "-vv", "-rA").stdout.str()
    failed = re.findall(r"^(?:FAILED|ERROR) \S+::(\w+) - Failed: unexpected log", output, re.M)
    passed = re.findall(r"^PASSED \S+::(\w+)", output, re.M)
    assert set(failed) == set(re.findall(r"test_fails_\w+", SAMPLES))
    assert set(passed) >= set(re.findall(r"test_passes_\w+", SAMPLES))


@pytest.mark.parametrize(("end", "kept"), [('{"lev', ""), ("panicked", "panicked"), ("", "")])
def test_restart_drops_only_a_torn_json_line(tmp_path, end, kept):
    path = tmp_path / "server.log"
    path.write_text("{}\n" + end)
    FileLog(path).drop_torn_line()
    assert path.read_text() == "{}\n" + kept

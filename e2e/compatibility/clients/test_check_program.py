"""A program that fails, crashes or omits a check cannot pass. A shell script plays the program."""

from contextlib import closing

import pytest

from .check_program import CheckFailedError, CheckProgram

pytestmark = pytest.mark.quick

SCRIPT = """
check() { echo "check $1"; read command; [ "$command" != run ] || $2; }
echo '# fake 1.0'
check fails 'echo FAIL wrong offset'
check crashes 'exit 0'
check silent true
check passes 'echo ok'
"""


@pytest.mark.parametrize(
    "check, error, message",
    [
        ("fails", CheckFailedError, "wrong offset"),
        ("crashes", AssertionError, "exited with 0 during the check"),
        ("silent", AssertionError, "unexpected output"),
        ("missing", AssertionError, "without offering the check"),
    ],
)
def test_broken_check_fails_only_its_own_test(tmp_path, check, error, message):
    with closing(CheckProgram(["sh", "-c", SCRIPT], tmp_path)) as program:
        with pytest.raises(error, match=message):
            program.run(check)
        program.run("passes")
        assert program.finish() == ["fails", "crashes", "silent", "passes"]

"""Injects each violation of transactions into a small history and expects those findings."""

import pytest

from .test_checker import replaced, violations, without

pytestmark = pytest.mark.quick

# The transaction "no" copies two input records and aborts. "yes" copies them again and commits.
VALID = """
s in-0 p 0
s in-0 p 1
t no open
i no in-0 0
i no in-0 1
s out-0 no 0
s out-1 no 0
t no aborted
t yes open
i yes in-0 0
i yes in-0 1
s out-0 yes 0
s out-1 yes 0
t yes committing
t yes committed
o live committed
o last final
r last in-0 0 p 0
r last in-0 1 p 1
r last out-0 2 yes 0
r last out-1 2 yes 0
e last in-0 2 9.0
e last out-0 4 9.0
e last out-1 4 9.0
k in-0 2
l in-0 2 2
l out-0 4 4
l out-1 4 4
"""
UNKNOWN = without("t yes committed", VALID)
# A later transaction copies the same input again.
COPIED_AGAIN = """t again open
i again in-0 0
i again in-0 1
s out-0 again 0
t again committed
r last out-0 3 again 0
"""


def without_output(text):
    return without("r last out-0 2 yes 0", without("r last out-1 2 yes 0", text))


def test_valid_history_passes():
    assert violations(VALID) == {}


def test_aborted_record_in_a_live_read_is_found():
    assert violations(VALID + "r live out-0 0 no 0\n") == {"aborted_read": 1, "vanished": 1}


def test_aborted_record_in_the_final_read_is_found():
    text = replaced("r last in-0 0 p 0", "r last in-0 0 p 0\nr last out-0 0 no 0", VALID)
    assert violations(text) == {"aborted_read": 1, "miscopied": 2}


def test_transaction_that_never_requested_a_commit_counts_as_aborted():
    assert violations(without("t yes committing", UNKNOWN)) == {"aborted_read": 2}


def test_definitely_failed_commit_counts_as_aborted():
    assert violations(UNKNOWN + "t yes aborted\n") == {"aborted_read": 2}


def test_missing_committed_record_is_lost():
    assert violations(without("r last out-1 2 yes 0", VALID)) == {"lost": 1}


def test_committed_record_at_two_offsets_is_duplicated():
    assert violations(VALID + "r last out-0 3 yes 0\n") == {"duplicated": 1}


def test_committed_record_that_a_live_read_omits_is_skipped():
    text = VALID + "p live out-0 0\ns out-0 yes 1\nr last out-0 3 yes 1\nr live out-0 3 yes 1\n"
    assert violations(text) == {"skipped": 1}


def test_unknown_outcome_may_be_all_or_nothing():
    assert violations(UNKNOWN) == {}
    assert violations(without_output(UNKNOWN) + COPIED_AGAIN) == {}


def test_unknown_outcome_with_some_records_is_torn():
    assert violations(without("r last out-1 2 yes 0", UNKNOWN)) == {"torn": 1}


def test_offsets_without_output_are_miscopied():
    assert violations(without_output(UNKNOWN)) == {"miscopied": 2}


def test_output_without_offsets_is_miscopied():
    assert violations(replaced("k in-0 2", "k in-0 1", VALID)) == {"miscopied": 1, "unfinished": 1}


def test_input_that_is_copied_twice_is_miscopied():
    assert violations(VALID + COPIED_AGAIN) == {"miscopied": 2}


def test_offset_beyond_the_input_is_miscopied():
    assert violations(replaced("k in-0 2", "k in-0 3", VALID)) == {"miscopied": 1}


def test_last_stable_offset_below_the_high_watermark_is_hanging():
    assert violations(replaced("l out-0 4 4", "l out-0 4 5", VALID)) == {"hanging": 1}


def test_open_transaction_of_a_producer_is_hanging():
    assert violations(VALID + "l __consumer_offsets-0 9 9 1000\n") == {"hanging": 1}


def test_missing_final_state_is_unfinished():
    assert violations(without("l out-0 4 4", without("k in-0 2", VALID))) == {"unfinished": 2}

"""Injects each kind of violation into a small history and expects exactly those findings."""

import pytest

from .checker import check
from .history import History

pytestmark = pytest.mark.quick

# Two records that are acknowledged, read by a consumer and present in the final read.
VALID = """
s t-0 a 0
s t-0 a 1
a t-0 a 0 0 1.0
a t-0 a 1 1 2.0
o reader uncommitted
p reader t-0 0
r reader t-0 0 a 0
r reader t-0 1 a 1
o last final
p last t-0 0
r last t-0 0 a 0
r last t-0 1 a 1
e last t-0 2 9.0
"""


def violations(text):
    lines = [line for line in text.strip().splitlines(keepends=True) if line.strip()]
    lines[-1] = lines[-1].rstrip("\n") + "\n"
    return check(History().read(lines)).found()


def without(line, text=VALID):
    assert line + "\n" in text, line
    return text.replace(line + "\n", "")


def replaced(line, to, text=VALID):
    assert line + "\n" in text, line
    return text.replace(line + "\n", to + "\n")


def test_valid_history_passes():
    assert violations(VALID) == {}


def test_record_with_unknown_outcome_may_be_present_or_absent():
    unknown = VALID + "s t-0 a 2\nu t-0 a 2 3.0 timed out\n"
    assert violations(unknown) == {}
    assert (
        violations(replaced("e last t-0 2 9.0", "r last t-0 2 a 2\ne last t-0 3 9.0", unknown))
        == {}
    )


def test_an_acknowledged_record_that_is_absent_is_lost():
    assert violations(VALID + "s t-0 a 2\na t-0 a 2 2 3.0\n") == {"lost": 1}


def test_acknowledged_record_missing_from_the_final_read_is_lost():
    assert violations(without("r last t-0 0 a 0")) == {"lost": 1, "vanished": 1, "skipped": 1}


def test_another_record_in_place_of_an_acknowledged_one_is_a_loss():
    text = without(
        "r reader t-0 1 a 1",
        replaced("r last t-0 1 a 1", "r last t-0 1 b 0", VALID + "s t-0 b 0\n"),
    )
    assert violations(text) == {"lost": 1, "inconsistent": 1}


def test_duplicate_acknowledged_without_an_offset_must_be_in_the_log():
    assert violations(replaced("a t-0 a 1 1 2.0", "w t-0 a 1 2.0")) == {}
    assert violations(VALID + "s t-0 a 2\nw t-0 a 2 3.0\n") == {"lost": 1}


def test_a_record_at_two_offsets_is_duplicated():
    assert violations(replaced("e last t-0 2 9.0", "r last t-0 2 a 1\ne last t-0 3 9.0")) == {
        "duplicated": 1
    }


def test_acknowledgment_at_another_offset_is_a_duplicate_and_a_loss():
    assert violations(replaced("a t-0 a 1 1 2.0", "a t-0 a 1 7 2.0")) == {
        "duplicated": 1,
        "lost": 1,
    }


def test_delivery_failure_excuses_duplicates_but_not_loss():
    text = (
        replaced("e last t-0 2 9.0", "r last t-0 2 a 1\ne last t-0 3 9.0")
        + "s t-1 a 0\nu t-1 a 0 3.0 timed out\ne last t-1 0 9.0\n"
    )
    assert violations(text) == {}
    assert violations(text + "s t-0 a 2\na t-0 a 2 3 4.0\n") == {"lost": 1}


def test_a_read_that_differs_from_another_is_inconsistent():
    assert violations(
        replaced("r reader t-0 1 a 1", "r reader t-0 1 b 0", VALID + "s t-0 b 0\n")
    ) == {"inconsistent": 1}


def test_read_record_missing_from_the_final_read_has_vanished():
    assert violations(VALID + "s t-0 a 2\nu t-0 a 2 3.0 timed out\nr reader t-0 2 a 2\n") == {
        "vanished": 1
    }


def test_a_later_record_before_an_earlier_one_is_reordered():
    text = VALID
    for line in ("r reader t-0 0 a 0", "r last t-0 0 a 0"):
        text = replaced(line, line.replace("a 0", "a 2"), text)
    text = without("a t-0 a 0 0 1.0", text) + "s t-0 a 2\n"
    assert violations(text) == {"reordered": 1}


def test_acknowledgments_out_of_order_are_reordered():
    text = replaced(
        "a t-0 a 0 0 1.0", "a t-0 a 0 1 1.0", replaced("a t-0 a 1 1 2.0", "a t-0 a 1 0 2.0")
    )
    assert violations(text) == {"reordered": 1, "lost": 2, "inconsistent": 2, "duplicated": 2}


def test_order_is_checked_per_producer():
    assert violations(VALID.replace(" a 1", " b 0")) == {}


def test_a_reader_that_goes_back_is_not_monotonic():
    assert violations(VALID + "r reader t-0 0 a 0\n") == {"non_monotonic_read": 1}


def test_reader_that_misses_a_record_has_skipped_it():
    assert violations(without("r reader t-0 0 a 0")) == {"skipped": 1}


def test_a_reader_that_begins_later_skips_nothing():
    assert (
        violations(replaced("p reader t-0 0", "p reader t-0 1", without("r reader t-0 0 a 0")))
        == {}
    )


def test_offset_that_never_held_a_record_is_not_skipped():
    text = VALID
    for line in ("r reader t-0 1 a 1", "r last t-0 1 a 1", "a t-0 a 1 1 2.0"):
        text = replaced(
            line, line.replace("1 a 1", "2 a 1").replace("a 1 1 2.0", "a 1 2 2.0"), text
        )
    assert violations(replaced("e last t-0 2 9.0", "e last t-0 3 9.0", text)) == {}


def test_final_reader_must_reach_the_end():
    assert violations(without("e last t-0 2 9.0")) == {"unfinished": 1}
    assert violations(VALID.split("o last final")[0]) == {"unfinished": 1}


def test_record_that_was_never_sent_is_a_phantom():
    assert violations(without("s t-0 a 1")) == {"phantom": 1}


def test_record_whose_send_failed_is_a_phantom():
    assert violations(replaced("a t-0 a 1 1 2.0", "f t-0 a 1 2.0 not enough replicas")) == {
        "phantom": 1
    }


def test_out_of_range_position_is_a_reset():
    assert violations(VALID + "x reader t-0 2 3.0 out of range\n") == {"reset": 1}


def test_violation_detected_by_a_client_is_reported():
    assert violations(VALID + "v 3.0 t-0 at 7: corrupt record\n") == {"broken": 1}


def test_incomplete_last_line_is_ignored():
    assert (
        check(History().read((VALID.strip() + "\na t-0 a 1").splitlines(keepends=True))).found()
        == {}
    )


# Consumer groups

GROUP = f"""{VALID}
o m group:g
p m t-0 0
r m t-0 0 a 0
r m t-0 1 a 1
c g t-0 1 3.0 3.1 m
c g t-0 2 4.0 4.1 m
"""


def test_group_that_reads_and_commits_passes():
    assert violations(GROUP + "g g t-0 2 5.0 5.1 n\n") == {}


def test_an_offset_below_an_acknowledged_commit_is_stale():
    assert violations(GROUP + "g g t-0 1 5.0 5.1 n\n") == {"stale_commit": 1}


def test_no_offset_at_all_after_a_commit_is_stale():
    assert violations(GROUP + "g g t-0 -1 5.0 5.1 n\n") == {"stale_commit": 1}


def test_fetch_concurrent_with_a_commit_may_return_either_offset():
    assert violations(GROUP + "g g t-0 1 4.05 5.1 n\n") == {}
    assert violations(GROUP + "g g t-0 2 4.05 5.1 n\n") == {}


def test_an_older_commit_that_is_acknowledged_later_does_not_hide_the_newer():
    assert violations(GROUP + "c g t-0 1 5.0 5.1 m\ng g t-0 1 6.0 6.1 n\n") == {"stale_commit": 1}


def test_a_commit_that_was_sent_again_may_come_late():
    resent = replaced("c g t-0 1 3.0 3.1 m", "c g t-0 1 2.0 3.1 m", GROUP)
    assert violations(resent + "g g t-0 1 6.0 6.1 n\n") == {}
    assert violations(resent + "g g t-0 0 6.0 6.1 n\n") == {"stale_commit": 1}


def test_commits_before_a_late_commit_are_ignored():
    resent = replaced("c g t-0 1 3.0 3.1 m", "c g t-0 1 2.0 3.1 m", GROUP)
    rewound = resent + "g g t-0 1 6.0 6.1 n\nc g t-0 1 6.2 6.3 n\ng g t-0 1 6.4 6.5 n\n"
    assert violations(rewound) == {}
    assert violations(rewound + "g g t-0 0 6.6 6.7 n\n") == {"stale_commit": 1}


def test_a_commit_that_was_not_acknowledged_may_come_late():
    assert violations(GROUP + "d g t-0 0 3.5 3.6 m\ng g t-0 0 6.0 6.1 n\n") == {}
    assert violations(GROUP + "d g t-0 0 7.0 7.1 m\ng g t-0 0 6.0 6.1 n\n") == {"stale_commit": 1}


def test_commit_beyond_the_end_of_the_log_is_reported():
    assert violations(GROUP + "c g t-0 3 5.0 5.1 m\n") == {"stale_commit": 1}


def test_committed_record_that_no_member_received_is_unread():
    assert violations(replaced("p m t-0 0", "p m t-0 1", without("r m t-0 0 a 0", GROUP))) == {
        "unread": 1
    }


def test_uncommitted_records_need_not_be_read():
    assert violations(without("c g t-0 2 4.0 4.1 m", without("r m t-0 1 a 1", GROUP))) == {}

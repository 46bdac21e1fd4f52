"""Injects each violation of share groups into a small history and expects those findings."""

import pytest

from .test_checker import replaced, violations, without

pytestmark = pytest.mark.quick

# Offset 0 is accepted, offset 1 is rejected, and offset 2 reaches the delivery limit.
VALID = """
s jobs-0 p 0
s jobs-0 p 1
s jobs-0 p 2
delivered g jobs-0 0 1.0
delivered g jobs-0 1 1.0
delivered g jobs-0 2 1.0
accepting g jobs-0 0
rejecting g jobs-0 1
confirmed g jobs-0 0 2.0
confirmed g jobs-0 1 2.0
delivered g jobs-0 2 3.0
dead g jobs-0 1 1
dead g jobs-0 2 5
start g jobs-0 3
o last final
r last jobs-0 0 p 0
r last jobs-0 1 p 1
r last jobs-0 2 p 2
e last jobs-0 3 9.0
"""


def test_valid_history_passes():
    assert violations(VALID) == {}


@pytest.mark.parametrize("line", ["accepting g jobs-0 0", "dead g jobs-0 1 1", "dead g jobs-0 2 5"])
def test_record_without_an_outcome_is_dropped(line):
    assert violations(without(line, VALID)) == {"dropped": 1}


@pytest.mark.parametrize("offset", [0, 1])
def test_delivery_after_the_first_confirmation_is_found(offset):
    again = f"delivered g jobs-0 {offset} 2.1\nconfirmed g jobs-0 {offset} 2.2"
    assert violations(VALID + again) == {"redelivered": 1}


def test_request_from_before_the_confirmation_may_get_the_record():
    assert violations(VALID + "delivered g jobs-0 0 1.9") == {}


def test_unconfirmed_acceptance_may_be_lost():
    unconfirmed = without("confirmed g jobs-0 0 2.0", VALID)
    assert violations(unconfirmed + "delivered g jobs-0 0 5.0") == {}


def test_dead_letter_may_be_repeated():
    assert violations(VALID + "dead g jobs-0 1 1") == {}


def test_dead_letter_below_the_delivery_limit_needs_a_rejection():
    assert violations(without("rejecting g jobs-0 1", VALID)) == {"archived_early": 1}


def test_delivery_beyond_the_final_end_is_found():
    assert violations(VALID + "delivered g jobs-0 3 4.0") == {"vanished": 1}


@pytest.mark.parametrize("line", ["", "start g jobs-0 2"])
def test_start_offset_must_reach_the_end(line):
    assert violations(replaced("start g jobs-0 3", line, VALID)) == {"unfinished": 1}

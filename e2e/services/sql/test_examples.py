"""The jobs in examples/sql compute what their comments describe."""

from datetime import timedelta
from itertools import pairwise, permutations
from statistics import mean

import pytest

from .batch import EPOCH, MINUTE, difference, groups, sessions, windows
from .example_data import EXAMPLES, load


def run_example(sql, name):
    summary = sql.spawn("--file", EXAMPLES / name, "--bounded").finish()
    assert (summary.late, summary.restarts) == (0, 0)


def test_fraud_detection(cluster, sql):
    cards = groups(load(cluster, "payments"), "card")

    run_example(sql, "fraud-detection.sql")

    card_tests = [
        (card, probe["id"], charge["id"], charge["amount"])
        for card, payments in cards.items()
        for probe, charge in pairwise(payments)
        if probe["amount"] < 2 and charge["amount"] > 500 and charge["ts"] - probe["ts"] < MINUTE
    ]
    assert difference(sql.reader("card_tests").rows(), card_tests) is None
    trips = [
        (card, earlier["country"], later["country"], later["id"])
        for card, payments in cards.items()
        for earlier, later in permutations(payments, 2)
        if earlier["country"] != later["country"]
        and earlier["ts"] <= later["ts"] <= earlier["ts"] + MINUTE
    ]
    assert difference(sql.reader("impossible_trips").rows(), trips) is None


def test_website_sessions(cluster, sql):
    clicks = load(cluster, "clicks")

    run_example(sql, "website-sessions.sql")

    visits = [
        (
            rows[0]["visitor"],
            rows[0]["ts"],
            rows[-1]["ts"],
            len(rows),
            sum(row["page"] == "/checkout" for row in rows),
        )
        for rows in sessions(clicks, "visitor", 30 * MINUTE)
    ]
    assert difference(sql.reader("visits").rows(), visits) is None


def test_iot_windows(cluster, sql):
    readings = load(cluster, "readings")
    for row in readings:
        row["ts"] = EPOCH + timedelta(milliseconds=row["epoch_ms"])

    def temperatures(size):
        grouped = windows(readings, "sensor", size, slide=MINUTE)
        return {key: [row["celsius"] for row in rows] for key, rows in grouped.items()}

    run_example(sql, "iot-windows.sql")

    # The job rounds the mean to two decimal places.
    assert sorted(sql.reader("sensor_minutes").rows()) == [
        (*key, min(values), pytest.approx(mean(values), abs=0.0051), max(values))
        for key, values in sorted(temperatures(MINUTE).items())
    ]
    overheating = [
        (sensor, start + 5 * MINUTE, max(values))
        for (sensor, start), values in temperatures(5 * MINUTE).items()
        if min(values) > 30
    ]
    assert difference(sql.reader("overheating").rows(), overheating) is None

#!/usr/bin/env python3
"""Prints the input of an example as JSON lines, in the order of their event times."""

import argparse
import json
import random
import signal
from datetime import UTC, datetime, timedelta

START = datetime(2026, 1, 1)
COUNTRIES = ("BR", "DE", "JP", "US")
PAGES = ("/", "/search", "/product", "/product", "/cart", "/checkout")


def timestamp(ms):
    return (START + timedelta(milliseconds=ms)).isoformat(timespec="milliseconds")


def payments(rng):
    """Five minutes of payments with 1,000 cards. About one in a hundred is followed by fraud."""
    events = []
    for ms in range(150, 300_000, 150):
        card = rng.randrange(1000)
        home, abroad = COUNTRIES[card % 4], COUNTRIES[(card + 1) % 4]
        amount = rng.randrange(5, 900 if rng.random() < 0.05 else 200)
        later_ms = ms + 150 * rng.randrange(30, 130) + 75
        fraud = rng.randrange(200)
        if fraud == 0:
            amount = 1
            events.append((later_ms, card, home, rng.randrange(600, 2000)))
        elif fraud == 1:
            events.append((later_ms, card, abroad, rng.randrange(5, 200)))
        events.append((ms, card, home, amount))
    for number, (ms, card, country, amount) in enumerate(sorted(events), 1):
        row = {"id": number, "card": f"card-{card}", "country": country, "amount": amount}
        yield row | {"ts": timestamp(ms)}


def clicks(rng):
    """A day with 500 visits by 100 visitors."""
    events = []
    for _ in range(500):
        visitor, ms = f"visitor-{rng.randrange(100)}", rng.randrange(86_400_000)
        for _ in range(rng.randrange(1, 12)):
            ms += rng.randrange(2_000, 300_000)
            events.append((ms, visitor, rng.choice(PAGES)))
    for ms, visitor, page in sorted(events):
        yield {"visitor": visitor, "page": page, "ts": timestamp(ms)}


def readings(rng):
    """An hour in which ten sensors report every ten seconds. One overheats for ten minutes."""
    start_ms = int(START.replace(tzinfo=UTC).timestamp()) * 1000
    for second in range(3600):
        sensor = second % 10
        is_hot = sensor == 3 and 1800 <= second < 2400
        celsius = round(rng.uniform(19, 23) + (15 if is_hot else 0), 1)
        yield {
            "sensor": f"sensor-{sensor}",
            "celsius": celsius,
            "epoch_ms": start_ms + second * 1000,
        }


def main():
    generators = {generator.__name__: generator for generator in (payments, clicks, readings)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("topic", choices=generators)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    # Exit quietly if the reader is a command such as `head`.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    for row in generators[arguments.topic](random.Random(arguments.seed)):
        print(json.dumps(row))


if __name__ == "__main__":
    main()

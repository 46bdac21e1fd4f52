"""Seeded events like those of the Nexmark benchmark, and the results of auctions.sql over them."""

import random
from collections import defaultdict
from datetime import timedelta
from pathlib import Path

from .batch import SECOND, START, groups, sessions, windows

SCRIPT = Path(__file__).with_name("auctions.sql")
EVENT_INTERVAL = timedelta(milliseconds=10)
PEOPLE = 500
# A bid is for one of the latest auctions.
OPEN_AUCTIONS = 20
CITIES = ("Accra", "Bergen", "Cusco", "Delhi", "Essen")
CHANNELS = ("android", "ios", "phone", "web")
# The watermarks in auctions.sql allow five seconds.
MAX_DELAY = 4.9 * SECOND


def generate(events, seed):
    """Returns the rows of each table. Of 50 events, 1 moves a person and 3 open an auction."""
    rng = random.Random(seed)
    people, auctions, bids = [], [], []
    for number in range(events):
        ts, person = START + number * EVENT_INTERVAL, rng.randrange(PEOPLE)
        if number % 50 == 0:
            people.append({"id": person, "city": rng.choice(CITIES), "ts": ts})
        elif number % 50 <= 3:
            auctions.append({"id": number, "seller": person, "ts": ts})
        else:
            bid = {"id": number, "auction": rng.choice(auctions[-OPEN_AUCTIONS:])["id"]}
            bid |= {"bidder": person, "channel": rng.choice(CHANNELS)}
            bids.append(bid | {"price": rng.randrange(1, 10_000), "ts": ts})
    return {"people": people, "auctions": auctions, "bids": bids}


def shuffled(rows, seed):
    """Delays each row by a random time that is too short to make the row late."""
    rng = random.Random(seed)
    return sorted(rows, key=lambda row: row["ts"] + rng.random() * MAX_DELAY)


def expected_results(people, auctions, bids):
    """Returns the rows of each table that auctions.sql writes."""
    tumbling = windows(bids, "auction", 10 * SECOND)
    hopping = windows(bids, "channel", 20 * SECOND, slide=5 * SECOND)
    return {
        "filtered": [
            (bid["id"], bid["price"] * 100)
            for bid in bids
            if bid["price"] > 9000 and bid["channel"] != "web"
        ],
        "tumbling": [(*key, len(rows), max(prices(rows))) for key, rows in tumbling.items()],
        "hopping": [(*key, len(rows), sum(prices(rows))) for key, rows in hopping.items()],
        "sessions": [
            (rows[0]["bidder"], rows[0]["ts"], rows[-1]["ts"] + 10 * SECOND, len(rows))
            for rows in sessions(bids, "bidder", 10 * SECOND)
        ],
        "interval_join": list(early_bids(bids, auctions)),
        "temporal_join": list(bidder_cities(bids, people)),
        "window_top_n": list(busiest_auctions(tumbling)),
        "top_n": list(highest_bids(bids)),
    }


def prices(bids):
    return [bid["price"] for bid in bids]


def early_bids(bids, auctions):
    by_id = {auction["id"]: auction for auction in auctions}
    for bid in bids:
        auction = by_id[bid["auction"]]
        if auction["ts"] <= bid["ts"] <= auction["ts"] + SECOND:
            yield bid["id"], auction["seller"]


def bidder_cities(bids, people):
    versions = groups(people, "id")
    for bid in bids:
        if earlier := [person for person in versions[bid["bidder"]] if person["ts"] <= bid["ts"]]:
            yield bid["id"], earlier[-1]["city"]


def busiest_auctions(tumbling):
    counts = defaultdict(list)
    for (auction, start), bids in tumbling.items():
        counts[start].append((auction, len(bids)))
    for start, candidates in counts.items():
        ranked = sorted(candidates, key=lambda candidate: (-candidate[1], candidate[0]))
        for place, (auction, count) in enumerate(ranked[:3], 1):
            yield start, place, auction, count


def highest_bids(bids):
    for channel, rows in groups(bids, "channel").items():
        ranked = sorted(rows, key=lambda bid: (-bid["price"], bid["id"]))
        for place, bid in enumerate(ranked[:5], 1):
            yield channel, place, bid["id"], bid["price"]

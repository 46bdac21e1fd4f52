"""Writes the results of run.sh into the compatibility table of a Markdown page.

Usage: matrix.py RESULTS PAGE

RESULTS has one line per client and broker, with these tab-separated fields: client, broker, client
name and version, checks passed, known gaps and exit code. A later line overrides an earlier one.
The table replaces the text between the BEGIN and END markers in PAGE.

Exits with an error if a client failed or ran against only one broker. A client with no results is
shown as "not run".
"""

import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
BEGIN, END = (
    "<!-- written by e2e/clients/matrix.sh: begin -->",
    "<!-- written by e2e/clients/matrix.sh: end -->",
)
# Maps each client to its language and a note, in table order.
CLIENTS = {
    "java": ("Java", "producer, consumer, admin client"),
    "newer-java": ("Java", "the consumer protocol (KIP-848)"),
    "streams": ("Java", "word count, at least once"),
    "connect": ("Java", "standalone, file source and sink"),
    "tools": ("shell", "Kafka's command line tools"),
    "groups": ("shell", "the tools that use a consumer group"),
    "cluster-tools": ("shell", "quorum, features, elections, reassignment, quotas, client metrics"),
    "newer-tools": ("shell", "the tools with the consumer protocol"),
    "librdkafka": ("Python", "librdkafka through confluent-kafka"),
    "newer-librdkafka": ("Python", "librdkafka with the consumer protocol"),
    "kafka-python": ("Python", "pure Python"),
    "aiokafka": ("Python", "asyncio"),
    "kafkajs": ("JavaScript", "old protocol versions only"),
    "platformatic": ("JavaScript", "both group protocols"),
    "franz-go": ("Go", "both group protocols"),
    "sarama": ("Go", "also configured for Kafka 2.1, 2.8 and 3.6"),
    "kafka-go": ("Go", "segmentio/kafka-go"),
    "rdkafka": ("Rust", "librdkafka through the rdkafka crate, both group protocols"),
    "c": ("C", "Debian's librdkafka"),
    "kcat": ("C", "Debian's librdkafka"),
}


def read_results(path):
    results = {}
    with open(path, encoding="utf-8") as file:
        for line in file:
            client, broker, title, passed, gaps, code = line.rstrip("\n").split("\t")
            # Drop the build details that kcat appends to its version.
            title = title.split(" (")[0].rstrip(",").replace("Version", "kcat")
            results[client, broker] = (title, int(passed), int(gaps), int(code))
    return results


def known_gaps():
    gaps = {}
    with open(os.path.join(HERE, "gaps.txt"), encoding="utf-8") as file:
        for line in file:
            if line.strip() and not line.startswith("#"):
                client, description, reason = (part.strip() for part in line.split("|"))
                gaps.setdefault(client, []).append((description, reason))
    return gaps


def table(results):
    gaps = known_gaps()
    rows = [
        "| client | language | notes | Apache Kafka | Millrace | not supported yet |",
        "|---|---|---|--:|--:|---|",
    ]
    total = {"kafka": 0, "millrace": 0}
    for client, (language, notes) in CLIENTS.items():
        runs = {(client, "kafka"), (client, "millrace")} & results.keys()
        if not runs:
            rows.append(f"| `{client}` | {language} | {notes} | not run | not run | |")
            continue
        if len(runs) == 1:
            sys.exit(f"matrix.py: {client} was not run against both brokers")
        by_broker = {broker: results[client, broker] for broker in total}
        for broker, (_, passed, _, code) in by_broker.items():
            if code:
                sys.exit(f"matrix.py: {client} failed against {broker}")
            total[broker] += passed
        reasons = sorted(
            {
                reason.removesuffix(" is not supported yet").removesuffix(" are not supported yet")
                for _, reason in gaps.get(client, [])
            }
        )
        title, millrace_passed, _, _ = by_broker["millrace"]
        kafka_passed = by_broker["kafka"][1]
        rows.append(
            f"| `{client}`: {title or client} | {language} | {notes} "
            f"| {kafka_passed} | {millrace_passed} | {', '.join(reasons)} |"
        )
    rows.append(f"| | | checks passed | {total['kafka']} | {total['millrace']} | |")
    return rows


def gap_list():
    rows = [
        "",
        "These checks pass against Kafka but not yet against Millrace (`e2e/clients/gaps.txt`):",
        "",
        "| client | check | reason |",
        "|---|---|---|",
    ]
    for client, gaps in known_gaps().items():
        rows += [f"| `{client}` | {description} | {reason} |" for description, reason in gaps]
    return rows


def main():
    results = read_results(sys.argv[1])
    with open(sys.argv[2], encoding="utf-8") as file:
        page = file.read()
    before, rest = page.split(BEGIN)
    _, after = rest.split(END)
    generated = "\n".join([BEGIN, *table(results), *gap_list(), END])
    with open(sys.argv[2], "w", encoding="utf-8") as file:
        file.write(before + generated + after)


main()

"""Compares the registry with Apache Avro's Java library on generated pairs of schemas."""

from collections import Counter
from pathlib import Path
from typing import NamedTuple

import pytest
from harness.installed import maven_file
from harness.systems import java
from harness.tools import run

from .avro_pairs import generate

AVRO = "org.apache.avro:avro:1.12.2"
BRIEF_SEEDS, LONG_SEEDS = 60, 300
MUTANTS_PER_SEED = 5
pytestmark = [pytest.mark.timeout(900), pytest.mark.xdist_group("avro-oracle")]


class Pair(NamedTuple):
    reader: str
    writer: str
    verdict: str
    writer_from_java: str


@pytest.fixture(scope="module")
def pairs(is_long):
    """Each schema with each of its mutants, in both directions."""
    texts = []
    for seed in range(LONG_SEEDS if is_long else BRIEF_SEEDS):
        original, mutants = generate(seed, MUTANTS_PER_SEED)
        texts += [pair for mutant in mutants for pair in ((mutant, original), (original, mutant))]
    # Kafka's jars include Jackson and SLF4J, which Avro needs.
    oracle = java(Path(__file__).with_name("AvroOracle.java"), classes=maven_file(AVRO))
    output = run(oracle, stdin="".join(f"{reader}\t{writer}\n" for reader, writer in texts)).stdout
    lines = zip(texts, output.splitlines(), strict=True)
    return [Pair(*pair, *line.split("\t")) for pair, line in lines]


@pytest.fixture(scope="module")
def subjects(plaintext_gateway, pairs):
    """Registers each writer's schema in its own subject. That of an invalid schema is None."""
    subjects = {}
    for number, text in enumerate(dict.fromkeys(pair.writer for pair in pairs)):
        subject = f"avro_oracle_{number}"
        path = f"/subjects/{subject}/versions"
        response = plaintext_gateway.registry.request("POST", path, {"schema": text})
        if response.status != 200:
            response.assert_error(422, 42201)
        subjects[text] = subject if response.status == 200 else None
    return subjects


def test_verdicts_agree_with_java(registry, pairs, subjects):
    def verdict(pair):
        if not (subjects[pair.reader] and subjects[pair.writer]):
            return "INVALID"
        path = f"/compatibility/subjects/{subjects[pair.writer]}/versions/latest"
        body = registry.call("POST", path, {"schema": pair.reader})
        return "COMPATIBLE" if body["is_compatible"] else "INCOMPATIBLE"

    counts = Counter(pair.verdict for pair in pairs)
    assert min(counts["COMPATIBLE"], counts["INCOMPATIBLE"]) > len(pairs) / 4, counts
    assert counts["INVALID"] > 0, counts
    different = [pair for pair in pairs if verdict(pair) != pair.verdict]
    assert not different, f"{len(different)} differ; the shortest: {min(different, key=size)}"


def test_java_serializers_find_schemas_that_were_registered_by_hand(registry, pairs, subjects):
    valid = {pair.writer: pair.writer_from_java for pair in pairs if pair.verdict != "INVALID"}
    for text, from_java in valid.items():
        response = registry.request("POST", f"/subjects/{subjects[text]}", {"schema": from_java})
        assert response.status == 200, f"{text} is not found as {from_java}"


def size(pair):
    return len(pair.reader) + len(pair.writer)

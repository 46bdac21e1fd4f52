"""Checks the transactions of a history. Does no I/O.

All consumers of the transactional workload use read_committed, and each transaction names its
records as a producer of its own. The checks of checker.py therefore apply as well: they find
records that are read twice, and committed records that a live consumer skipped. This module adds:

    aborted_read    a consumer read a record of a transaction that was aborted or never committed
    lost            a record of a committed transaction is missing from the final read
    torn            the final read has only some records of a transaction with an unknown outcome
    miscopied       the group's final offsets disagree with the input that the output was made from
    hanging         a transaction is still open after all faults are healed
    unfinished      the copiers did not reach the end of the input, or the final state is missing
"""

from collections import defaultdict


def check_transactions(history, findings):
    if not history.transactions:
        return
    _check_aborted_reads(history, findings)
    final = _final_reads(history)
    _check_offsets(history, final, _check_atomicity(history, final, findings), findings)
    for partition, (last_stable, high_watermark, open_ids) in history.end_states.items():
        if last_stable != high_watermark or open_ids:
            findings.add(
                "hanging",
                f"{partition}: the last stable offset is {last_stable}, the high watermark is "
                f"{high_watermark}, and the producer IDs with an open transaction are {open_ids}",
            )
    for partition in sorted(history.partitions.keys() - history.end_states.keys()):
        findings.add("unfinished", f"{partition}: the final last stable offset is unknown")


def _final_reads(history):
    """Maps each partition to the records of the final read by offset."""
    final = defaultdict(dict)
    for session in history.sessions.values():
        if session.kind == "final":
            for partition, reads in session.partitions.items():
                final[partition].update(zip(reads.offsets, reads.records))
    return final


def _check_aborted_reads(history, findings):
    for session in history.sessions.values():
        for partition, reads in session.partitions.items():
            for offset, record in zip(reads.offsets, reads.records):
                transaction = history.transactions.get(record >> 32)
                if transaction and transaction.outcome == "aborted":
                    findings.add(
                        "aborted_read",
                        f"{partition}: {session.name} read {history.format_record(record)} at "
                        f"{offset}, but its transaction was aborted",
                    )


def _check_atomicity(history, final, findings):
    """Returns the transactions that have a record in the final read."""
    stored = {partition: set(records.values()) for partition, records in final.items()}
    visible = []
    for number, transaction in history.transactions.items():
        present, missing = [], []
        for name, partition in history.partitions.items():
            for sequence in range(partition.sent.get(number, 0)):
                is_stored = number << 32 | sequence in stored.get(name, ())
                (present if is_stored else missing).append(f"{name}/{sequence}")
        if present:
            visible.append(transaction)
        detail = f"the final read has {present} and lacks {missing}"
        if missing and transaction.outcome == "committed":
            findings.add("lost", f"{transaction.name} was committed, but {detail}")
        elif missing and present and transaction.outcome == "unknown":
            findings.add("torn", f"{transaction.name} has an unknown outcome, and {detail}")
    return visible


def _check_offsets(history, final, visible, findings):
    """Input below the committed offset must be in the output once, and later input not at all."""
    copies = defaultdict(lambda: defaultdict(list))
    for transaction in visible:
        for partition, offset in transaction.inputs:
            copies[partition][offset].append(transaction.name)
    for partition in sorted(copies.keys() | history.final_offsets.keys()):
        if partition not in history.final_offsets:
            findings.add("unfinished", f"{partition}: the final committed offset is unknown")
            continue
        committed = history.final_offsets[partition]
        for offset in sorted(final[partition].keys() | copies[partition].keys()):
            names = copies[partition][offset]
            if len(names) != (1 if offset < committed else 0):
                findings.add(
                    "miscopied",
                    f"{partition}: the committed offset is {committed}, but the output has "
                    f"{len(names)} copies of offset {offset}: {names}",
                )
        end = max(final[partition], default=-1) + 1
        if committed != end:
            findings.add(
                "unfinished" if committed < end else "miscopied",
                f"{partition}: the committed offset is {committed}, but the input ends at {end}",
            )

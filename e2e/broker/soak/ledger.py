"""Combines the ranges that a group's members read, and checks for gaps, repeats and reordering.

After a rebalance, a group may reread uncommitted records from its committed offset. A new owner
must therefore start where some earlier range ended. Starting beyond everything read so far means
that records were lost, unless retention deleted them first.

This module does no I/O. The caller supplies a function that returns log start offsets.
"""

from collections import OrderedDict

# The number of range ends remembered per partition. It covers several minutes, which is longer than
# any member goes without a commit.
MAX_RANGE_ENDS = 1000
# One bug can cause the same problem many times, so only the first descriptions are kept.
MAX_PROBLEMS = 50


class Partition:
    def __init__(self):
        # Maps the end offset of each range to every producer's next sequence number at that offset.
        self.ends = OrderedDict([(0, {})])
        self.read_to = 0
        # The newest generation that read this partition, its owner, and the owner's position.
        self.generation, self.owner, self.owner_position = -1, None, 0


class ReadLedger:
    def __init__(self, group, partitions, log_start):
        self.group, self.log_start = group, log_start
        self.partitions = [Partition() for _ in range(partitions)]
        self.records = self.repeated = self.expired = self.owners = 0
        self.problems, self.problem_count = [], 0

    def start_at(self, number, offset, next_sequences):
        """Requires the group to begin a partition at `offset`, with these records of producers."""
        state = self.partitions[number]
        state.ends, state.read_to = OrderedDict([(offset, next_sequences)]), offset

    def report_problem(self, description):
        self.problem_count += 1
        if len(self.problems) < MAX_PROBLEMS:
            self.problems.append(f"{self.group}: {description}")

    def add_range(self, member, event):
        """Checks and records one range that a member reported."""
        number, begin, end = event["partition"], event["begin"], event["end"]
        state = self.partitions[number]
        generation = event["generation"]
        context = f"partition {number}, offsets {begin}-{end}, {member} in generation {generation}"
        self.check_owner(state, member, event, context)
        known = state.ends.get(begin)
        expired = False
        if known is None:
            nearest = max((e for e in state.ends if e < begin), default=None)
            known = state.ends[nearest] if nearest is not None else {}
            expired = (
                nearest is not None and begin > state.read_to and self.log_start(number) >= begin
            )
            if expired:
                self.expired += begin - state.read_to
            elif begin > state.read_to:
                self.report_problem(
                    f"{context}: {begin - state.read_to} records starting at {state.read_to} were "
                    "neither read nor deleted by retention"
                )
            else:
                self.report_problem(f"{context}: starts at an offset that was never committed")
        for producer, first in event["first"].items():
            expected = known.get(producer, 0)
            if first < expected or (first > expected and not expired):
                self.report_problem(
                    f"{context}: producer {producer} continues with record {first} instead of "
                    f"{expected}"
                )
        self.records += end - begin
        self.repeated += max(0, min(state.read_to, end) - begin)
        state.read_to = max(state.read_to, end)
        state.ends[end] = known | event["next"]
        state.ends.move_to_end(end)
        while len(state.ends) > MAX_RANGE_ENDS:
            state.ends.popitem(last=False)

    def check_owner(self, state, member, event, context):
        generation = event["generation"]
        if generation < state.generation:
            return  # The member was replaced but has not noticed yet. It cannot commit its reads.
        if generation > state.generation:
            state.generation, state.owner, state.owner_position = generation, member, event["begin"]
            self.owners += 1
        if member != state.owner:
            self.report_problem(
                f"{context}: {state.owner} owns the partition in the same generation"
            )
        elif event["begin"] < state.owner_position:
            self.report_problem(f"{context}: its owner had already read to {state.owner_position}")
        state.owner_position = event["end"]

    def unread(self, ends):
        """Returns how many records remain to be read, given each partition's end offset."""
        return sum(max(0, end - state.read_to) for state, end in zip(self.partitions, ends))

    def check_end(self, sent):
        """Checks that all records were read. `sent` maps producers to per-partition counts."""
        for number, state in enumerate(self.partitions):
            known = state.ends.get(state.read_to, {})
            for producer, records in sent.items():
                if known.get(producer, 0) != records[number]:
                    self.report_problem(
                        f"partition {number}: read up to record {known.get(producer, 0)} of "
                        f"producer {producer}, which sent {records[number]}"
                    )

"""Records the reads and commits of one group's members, and checks two invariants.

1. Within a generation, a partition has at most one reader.
2. A reader starts at or after every commit that was acknowledged in an earlier generation.

Both compare generations rather than times, so the order in which events arrive does not matter.

In the consumer protocol (KIP-848), the member epoch takes the place of the generation. A member
advances to an epoch only after releasing the partitions that the epoch revokes from it, and only
then are they assigned to another member, in that epoch or a later one. The same invariants follow.
"""

from collections import defaultdict
from threading import RLock

# The generation that an evicted member reports: -1 in the classic protocol, 0 in the consumer
# protocol.
UNKNOWN_GENERATIONS = (-1, 0)


class History:
    def __init__(self):
        self._lock = RLock()
        self._readers = defaultdict(set)  # (generation, partition) -> owners
        self._starts = defaultdict(dict)  # partition -> (generation, owner) -> lowest offset read
        self._commits = defaultdict(list)  # partition -> (generation, offset), acknowledged
        self._read = defaultdict(set)  # partition -> offsets

    def read(self, owner, generation, partition, first, last):
        with self._lock:
            self._read[partition].update(range(first, last + 1))
            if generation not in UNKNOWN_GENERATIONS:
                self._readers[generation, partition].add(owner)
                starts = self._starts[partition]
                starts[generation, owner] = min(first, starts.get((generation, owner), first))

    def committed(self, generation, partition, offset):
        with self._lock:
            self._commits[partition].append((generation, offset))

    def last_commits(self):
        """Returns each partition's highest acknowledged commit in its latest generation."""
        with self._lock:
            return {partition: max(commits)[1] for partition, commits in self._commits.items()}

    def ownership_conflicts(self):
        with self._lock:
            return [
                f"{partition} was read by {sorted(owners)} in generation {generation}"
                for (generation, partition), owners in self._readers.items()
                if len(owners) > 1
            ]

    def lost_commits(self):
        """Returns the reads that started before an offset committed in an earlier generation."""
        with self._lock:
            found = []
            for partition, starts in self._starts.items():
                for (generation, owner), first in starts.items():
                    committed = max(
                        (
                            o
                            for g, o in self._commits.get(partition, ())
                            if g not in UNKNOWN_GENERATIONS and g < generation
                        ),
                        default=0,
                    )
                    if first < committed:
                        found.append(
                            f"{owner} read {partition} from offset {first} in generation "
                            f"{generation}, although offset {committed} was already committed"
                        )
            return found

    def unread(self, end_offsets):
        """Returns up to 10 offsets per partition that were produced but never read."""
        with self._lock:
            return {
                p: missing
                for p, end in end_offsets.items()
                if (missing := sorted(set(range(end)) - self._read.get(p, set()))[:10])
            }

    def read_count(self, partition):
        with self._lock:
            return len(self._read.get(partition, ()))

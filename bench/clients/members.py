"""Runs many single-member consumer groups that only send heartbeats.

A classic member sends JoinGroup, SyncGroup, and then a Heartbeat every 3 seconds. A member with the
consumer protocol sends ConsumerGroupHeartbeat at the interval that the broker returns. The members
share connections, so that the cost of groups is measured rather than that of connections. Requests
are encoded by hand, which leaves more CPU time to the broker than the harness's general codec.
"""

import asyncio
import heapq
import os
import struct
import time

from ..common.machine import cpu_s, memory_mib
from ..common.run import log
from ..common.tables import percentile

FIND_COORDINATOR, JOIN_GROUP, HEARTBEAT, SYNC_GROUP, CONSUMER_GROUP_HEARTBEAT = 10, 11, 12, 14, 68
CLASSIC_HEARTBEAT_S = 3.0
SESSION_MS, REBALANCE_MS = 45_000, 300_000
# Joining all groups at once would only measure queueing.
MAX_CONCURRENT_JOINS = 200
# Enough groups to reach most partitions of __consumer_offsets.
WARM_UP_GROUPS = 100
TIMEOUT_S = 300
# The coordinator is still loading, or __consumer_offsets is still being created.
RETRIABLE_ERRORS = (14, 15, 16)


def encode_string(value):
    return struct.pack(">h", len(value)) + value


def encode_bytes(value):
    return struct.pack(">i", len(value)) + value


def encode_compact(value):
    return bytes([len(value) + 1]) + value  # only for values under 127 bytes


def error_code(response):
    """Reads the field after the correlation ID and the throttle time of a non-flexible response."""
    return struct.unpack_from(">h", response, 8)[0]


class Connection:
    """A pipelined broker connection that supports flexible and non-flexible request headers."""

    def __init__(self, reader, writer):
        self._reader, self._writer = reader, writer
        self._waiting, self._next = {}, 0
        self._task = asyncio.create_task(self._read())

    async def _read(self):
        try:
            while True:
                (size,) = struct.unpack(">i", await self._reader.readexactly(4))
                response = await self._reader.readexactly(size)
                self._waiting.pop(struct.unpack_from(">i", response)[0]).set_result(response)
        except asyncio.IncompleteReadError, ConnectionError:
            for future in self._waiting.values():
                future.set_exception(ConnectionError("the broker closed the connection"))

    def send_request(self, key, version, body, is_flexible=False):
        self._next += 1
        header = struct.pack(">hhih", key, version, self._next, -1)
        frame = header + (b"\0" if is_flexible else b"") + body
        self._writer.write(struct.pack(">i", len(frame)) + frame)
        future = asyncio.get_running_loop().create_future()
        self._waiting[self._next] = future
        return future

    def close(self):
        self._task.cancel()
        self._writer.close()


class ClassicMember:
    def __init__(self, connection, group, topic):
        self._connection, self._group = connection, encode_string(group)
        # A version 0 subscription with one topic and no user data.
        self._metadata = struct.pack(">hi", 0, 1) + encode_string(topic) + struct.pack(">i", -1)
        self._assignment = (
            struct.pack(">hi", 0, 1) + encode_string(topic) + struct.pack(">iii", 1, 0, -1)
        )

    async def join(self):
        body = self._group + struct.pack(">ii", SESSION_MS, REBALANCE_MS) + encode_string(b"")
        body += encode_string(b"consumer") + struct.pack(">i", 1) + encode_string(b"range")
        body += encode_bytes(self._metadata)
        response = await self._connection.send_request(JOIN_GROUP, 3, body)
        error, generation, length = struct.unpack_from(">hih", response, 8)
        if error:
            return error
        at = 16 + length  # skip the protocol name
        (leader,) = struct.unpack_from(">h", response, at)
        at += 2 + leader
        (member,) = struct.unpack_from(">h", response, at)
        self._id = encode_string(response[at + 2 : at + 2 + member])
        assignments = struct.pack(">i", 1) + self._id + encode_bytes(self._assignment)
        self._identity = self._group + struct.pack(">i", generation) + self._id
        response = await self._connection.send_request(SYNC_GROUP, 1, self._identity + assignments)
        return error_code(response)

    async def heartbeat(self):
        response = await self._connection.send_request(HEARTBEAT, 1, self._identity)
        return error_code(response), CLASSIC_HEARTBEAT_S


class ConsumerMember:
    def __init__(self, connection, group, topic):
        self._connection, self._topic, self._owned = connection, topic, None
        self._ids = encode_compact(group) + encode_compact(os.urandom(11).hex().encode())
        self._epoch = 0

    async def _send_heartbeat(self, rebalance_ms, topics, owned):
        # The zero bytes are null strings for the optional fields, and an empty list of tags.
        body = self._ids + struct.pack(">ixxi", self._epoch, rebalance_ms)
        body += topics + b"\0\0" + owned + b"\0"
        response = await self._connection.send_request(
            CONSUMER_GROUP_HEARTBEAT, 1, body, is_flexible=True
        )
        (error,) = struct.unpack_from(">h", response, 9)
        if error:
            return error, 0.0
        at = 11
        for _ in range(2):  # skip the error message and the member id
            at += max(response[at], 1)
        self._epoch, interval_ms = struct.unpack_from(">ii", response, at)
        at += 8
        if response[at] != 255:
            # The assignment has at most one partition, so the next heartbeat can echo its bytes as
            # the owned partitions.
            self._owned = response[at + 1 : -2]
        return 0, interval_ms / 1000

    async def join(self):
        error, _ = await self._send_heartbeat(
            REBALANCE_MS, b"\2" + encode_compact(self._topic), b"\1"
        )
        return error

    async def heartbeat(self):
        owned, self._owned = self._owned, None
        return await self._send_heartbeat(-1, b"\0", owned or b"\0")


MEMBER_TYPES = {"classic": ClassicMember, "consumer": ConsumerMember}


async def run_heartbeats(members, until, latencies_ms, errors):
    """Sends each member's next heartbeat one interval after its previous one, as clients do."""
    now, step = time.monotonic(), CLASSIC_HEARTBEAT_S / len(members)
    due = [(now + i * step, i) for i in range(len(members))]
    in_flight = set()

    async def send_one(i):
        began = time.monotonic()
        error, interval_s = await members[i].heartbeat()
        latencies_ms.append((time.monotonic() - began) * 1000)
        if error:
            errors.append(error)
        else:
            heapq.heappush(due, (began + interval_s, i))

    while (now := time.monotonic()) < until:
        while due and due[0][0] <= now:
            task = asyncio.create_task(send_one(heapq.heappop(due)[1]))
            in_flight.add(task)
            task.add_done_callback(in_flight.discard)
        await asyncio.sleep(0.005)
    if in_flight:
        await asyncio.wait(in_flight, timeout=TIMEOUT_S)


async def retry(request, *arguments):
    """Repeats a request until the coordinator is available, and returns the error code."""
    while (error := await request(*arguments)) in RETRIABLE_ERRORS:
        await asyncio.sleep(0.2)
    return error


async def warm_up(connection, member_type, topic):
    """Makes sure that __consumer_offsets exists and that its partitions have leaders."""

    async def find_coordinator(group):
        body = encode_string(group) + b"\0"
        return error_code(await connection.send_request(FIND_COORDINATOR, 2, body))

    for number in range(WARM_UP_GROUPS):
        await retry(find_coordinator, b"first-%d" % number)
        await retry(member_type(connection, b"first-%d" % number, topic).join)


async def measure_groups(node, topic, protocol, options):
    """Returns {measure: value}. `options` are those of groups.py."""
    member_type, pid = MEMBER_TYPES[protocol], node.process.pid
    connections = [
        Connection(*await asyncio.open_connection(node.host, node.port))
        for _ in range(options.connections)
    ]
    members = [
        member_type(connections[number % len(connections)], f"{protocol}-{number}".encode(), topic)
        for number in range(options.groups)
    ]
    join_slots, errors, latencies_ms = asyncio.Semaphore(MAX_CONCURRENT_JOINS), [], []

    async def join(member):
        async with join_slots:
            if error := await retry(member.join):
                errors.append(error)

    await asyncio.wait_for(warm_up(connections[0], member_type, topic), TIMEOUT_S)
    result = {"rss-before": memory_mib(pid)}
    began, broker_cpu_s = time.monotonic(), cpu_s(pid)
    await asyncio.wait_for(asyncio.gather(*map(join, members)), TIMEOUT_S)
    result |= {"join-s": time.monotonic() - began, "join-cpu-s": cpu_s(pid) - broker_cpu_s}
    await run_heartbeats(members, time.monotonic() + options.warm_up_seconds, [], errors)
    began, broker_cpu_s, client_cpu_s = time.monotonic(), cpu_s(pid), time.process_time()
    await run_heartbeats(members, began + options.seconds, latencies_ms, errors)
    elapsed_s = time.monotonic() - began
    result |= {
        "cpu-cores": (cpu_s(pid) - broker_cpu_s) / elapsed_s,
        "client-cores": (time.process_time() - client_cpu_s) / elapsed_s,
        "heartbeats": len(latencies_ms) / elapsed_s,
        "p50": percentile(latencies_ms, 50),
        "p99": percentile(latencies_ms, 99),
        "rss-after": memory_mib(pid),
        "refused": len(errors),
    }
    if errors:
        log(f"members got the error codes {sorted(set(errors))}")
    for connection in connections:
        connection.close()
    return result

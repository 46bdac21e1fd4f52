"""Runs many single-member consumer groups that only send heartbeats.

Usage: many_groups.py HOST:PORT TOPIC PROTOCOL GROUPS CONNECTIONS WARM_SECONDS SECONDS PID

PROTOCOL is classic (JoinGroup, SyncGroup, then a Heartbeat every 3 seconds) or consumer
(ConsumerGroupHeartbeat at the interval that the broker returns), as with Kafka's default consumer
settings. The members share CONNECTIONS sockets, so that the cost of groups is measured rather than
that of connections. PID is the broker's process id. Prints one `MEASURE VALUE` line per measure,
and exits with 1 if any member got an error.
"""

import asyncio
import heapq
import os
import struct
import sys
import time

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


class Connection:
    """A pipelined broker connection that supports flexible and non-flexible request headers."""

    async def open(self, address):
        host, port = address.rsplit(":", 1)
        self._reader, self._writer = await asyncio.open_connection(host, int(port))
        self._waiting, self._next = {}, 0
        self._task = asyncio.create_task(self._read())

    async def _read(self):
        try:
            while True:
                (size,) = struct.unpack(">i", await self._reader.readexactly(4))
                response = await self._reader.readexactly(size)
                self._waiting.pop(struct.unpack_from(">i", response)[0]).set_result(response)
        except (asyncio.IncompleteReadError, ConnectionError):
            for future in self._waiting.values():
                future.set_exception(ConnectionError("the broker closed the connection"))

    def send_request(self, key, version, body, is_flexible=False):
        self._next += 1
        frame = (
            struct.pack(">hhih", key, version, self._next, -1)
            + (b"\0" if is_flexible else b"")
            + body
        )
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
        body = (
            self._group
            + struct.pack(">ii", SESSION_MS, REBALANCE_MS)
            + encode_string(b"")
            + encode_string(b"consumer")
            + struct.pack(">i", 1)
            + encode_string(b"range")
            + encode_bytes(self._metadata)
        )
        response = await self._connection.send_request(11, 3, body)
        error, generation, length = struct.unpack_from(">hih", response, 8)
        if error:
            return error
        at = 16 + length  # skip the protocol name
        (leader,) = struct.unpack_from(">h", response, at)
        at += 2 + leader
        (member,) = struct.unpack_from(">h", response, at)
        self._id = encode_string(response[at + 2 : at + 2 + member])
        assignments = struct.pack(">i", 1) + self._id + encode_bytes(self._assignment)
        response = await self._connection.send_request(
            14, 1, self._group + struct.pack(">i", generation) + self._id + assignments
        )
        (error,) = struct.unpack_from(">h", response, 8)
        self._heartbeat = self._group + struct.pack(">i", generation) + self._id
        return error

    async def heartbeat(self):
        response = await self._connection.send_request(12, 1, self._heartbeat)
        return struct.unpack_from(">h", response, 8)[0], CLASSIC_HEARTBEAT_S


class ConsumerMember:
    def __init__(self, connection, group, topic):
        self._connection, self._topic, self._owned = connection, topic, None
        self._ids = encode_compact(group) + encode_compact(os.urandom(11).hex().encode())
        self._epoch = 0

    async def _send_heartbeat(self, rebalance_ms, topics, owned):
        body = (
            self._ids
            + struct.pack(">i", self._epoch)
            + b"\0\0"
            + struct.pack(">i", rebalance_ms)
            + topics
            + b"\0\0"
            + owned
            + b"\0"
        )
        response = await self._connection.send_request(68, 1, body, is_flexible=True)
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
        error, self._interval_s = await self._send_heartbeat(
            REBALANCE_MS, b"\2" + encode_compact(self._topic), b"\1"
        )
        return error

    async def heartbeat(self):
        owned, self._owned = self._owned, None
        return await self._send_heartbeat(-1, b"\0", owned or b"\0")


def cpu_s(pid):
    with open(f"/proc/{pid}/stat", encoding="utf-8") as stat:
        fields = stat.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def rss_mib(pid):
    with open(f"/proc/{pid}/status", encoding="utf-8") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmRSS")) / 1024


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


def percentile(values, quantile):
    return sorted(values)[min(len(values) - 1, int(len(values) * quantile))] if values else 0.0


async def main():
    address, topic, protocol, pid = sys.argv[1], sys.argv[2].encode(), sys.argv[3], int(sys.argv[8])
    groups, connections, warm_s, measured_s = (int(value) for value in sys.argv[4:8])
    kind = {"classic": ClassicMember, "consumer": ConsumerMember}[protocol]
    opened = [Connection() for _ in range(connections)]
    for connection in opened:
        await connection.open(address)
    members = [
        kind(opened[i % connections], f"{protocol}-{i}".encode(), topic) for i in range(groups)
    ]
    # Before measuring, make sure that __consumer_offsets exists and its partitions have leaders.
    for i in range(WARM_UP_GROUPS):
        while (
            struct.unpack_from(
                ">h",
                await opened[0].send_request(10, 2, encode_string(f"first-{i}".encode()) + b"\0"),
                8,
            )[0]
            in RETRIABLE_ERRORS
        ):
            await asyncio.sleep(0.2)
    for i in range(WARM_UP_GROUPS):
        first = kind(opened[0], f"first-{i}".encode(), topic)
        while await first.join() in RETRIABLE_ERRORS:
            await asyncio.sleep(0.2)
    print("rss-before", f"{rss_mib(pid):.1f}")
    began, cpu = time.monotonic(), cpu_s(pid)
    join_slots, errors = asyncio.Semaphore(MAX_CONCURRENT_JOINS), []

    async def join(member):
        async with join_slots:
            while (error := await member.join()) in RETRIABLE_ERRORS:
                await asyncio.sleep(0.2)
            if error:
                errors.append(error)

    await asyncio.wait_for(asyncio.gather(*(join(member) for member in members)), TIMEOUT_S)
    print("join-s", f"{time.monotonic() - began:.2f}")
    print("join-cpu-s", f"{cpu_s(pid) - cpu:.2f}", flush=True)
    await run_heartbeats(members, time.monotonic() + warm_s, [], errors)
    latencies_ms, client_cpu, began, cpu = [], time.process_time(), time.monotonic(), cpu_s(pid)
    await run_heartbeats(members, time.monotonic() + measured_s, latencies_ms, errors)
    spent_s = time.monotonic() - began
    print("cpu-cores", f"{(cpu_s(pid) - cpu) / spent_s:.3f}")
    print("client-cores", f"{(time.process_time() - client_cpu) / spent_s:.3f}")
    print("heartbeats", f"{len(latencies_ms) / spent_s:.0f}")
    print("p50", f"{percentile(latencies_ms, 0.5):.2f}")
    print("p99", f"{percentile(latencies_ms, 0.99):.2f}")
    print("rss-after", f"{rss_mib(pid):.1f}")
    print("refused", len(errors), *sorted(set(errors)))
    for connection in opened:
        connection.close()
    return 1 if errors else 0


sys.exit(asyncio.run(main()))

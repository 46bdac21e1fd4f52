"""Waits until a starting broker acknowledges its first record.

Usage: first_produce.py HOST:PORT SECONDS PID

The broker may not be listening yet. Exits with 1 after SECONDS, or if process PID exits. A Metadata
request auto-creates the topic `first`, as with a normal client.
"""

import socket
import struct
import sys
import time

TOPIC = b"first"
PAUSE_SECONDS = 0.005


def encode_string(value):
    return struct.pack(">h", len(value)) + value


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def batch():
    # One record: attributes, two zero deltas, a null key, a one-byte value and no headers.
    record = bytes([0, 0, 0, 1, 2]) + b"x" + bytes([0])
    record = bytes([len(record) * 2]) + record
    now = int(time.time() * 1000)
    body = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + record
    rest = struct.pack(">ibI", 0, 2, crc32c(body)) + body
    return struct.pack(">qi", 0, len(rest)) + rest


def send_request(sock, key, version, body):
    frame = struct.pack(">hhih", key, version, 1, -1) + body
    sock.sendall(struct.pack(">i", len(frame)) + frame)
    size = struct.unpack(">i", read(sock, 4))[0]
    return read(sock, size)[4:]


def read(sock, count):
    data = b""
    while len(data) < count:
        part = sock.recv(count - len(data))
        if not part:
            raise OSError("closed")
        data += part
    return data


def produce(sock):
    """Produces one record and returns the response's error code."""
    records = batch()
    partition = struct.pack(">ii", 0, len(records)) + records
    body = (
        struct.pack(">hhi", -1, -1, 30000)
        + struct.pack(">i", 1)
        + encode_string(TOPIC)
        + struct.pack(">i", 1)
        + partition
    )
    response = send_request(sock, 0, 3, body)
    # Skip the topic count, topic name, partition count and partition index.
    return struct.unpack(">h", response[4 + 2 + len(TOPIC) + 4 + 4 :][:2])[0]


def attempt(address):
    with socket.create_connection(address, timeout=30) as sock:
        while True:
            send_request(sock, 3, 4, struct.pack(">i", 1) + encode_string(TOPIC) + b"\1")
            if produce(sock) == 0:
                return
            time.sleep(PAUSE_SECONDS)


def is_running(pid):
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as stat:
            return stat.read().rsplit(")", 1)[1].split()[0] != "Z"
    except OSError:
        return False


def main():
    host, port = sys.argv[1].rsplit(":", 1)
    deadline = time.monotonic() + float(sys.argv[2])
    while time.monotonic() < deadline and is_running(sys.argv[3]):
        try:
            attempt((host, int(port)))
            return 0
        except OSError:
            time.sleep(PAUSE_SECONDS)
    return 1


if __name__ == "__main__":
    sys.exit(main())

"""Usage: is_serving.py HOST:PORT

Exits with 0 if the broker responds to ApiVersions and lists at least one broker in Metadata.
"""

import socket
import struct
import sys


def send_request(sock, key, body):
    frame = struct.pack(">hhih", key, 0, 1, -1) + body
    sock.sendall(struct.pack(">i", len(frame)) + frame)
    size = read_exactly(sock, 4)
    return read_exactly(sock, struct.unpack(">i", size)[0])


def read_exactly(sock, count):
    data = b""
    while len(data) < count:
        part = sock.recv(count - len(data))
        if not part:
            raise OSError("closed")
        data += part
    return data


def main():
    host, port = sys.argv[1].rsplit(":", 1)
    try:
        with socket.create_connection((host, int(port)), timeout=2) as sock:
            versions = send_request(sock, 18, b"")
            # In Metadata version 0, an empty topic list requests all topics.
            brokers = send_request(sock, 3, struct.pack(">i", 0))
    except OSError:
        return 1
    # After the correlation ID, ApiVersions has the error code and Metadata the number of brokers.
    return 0 if versions[4:6] == b"\0\0" and struct.unpack(">i", brokers[4:8])[0] > 0 else 1


sys.exit(main())

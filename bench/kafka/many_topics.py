"""Creates or deletes COUNT single-partition topics in one request.

Usage: many_topics.py HOST:PORT create|delete PREFIX COUNT
"""

import socket
import struct
import sys

from first_produce import encode_string, send_request

CREATE_TOPICS, DELETE_TOPICS, TIMEOUT_S = 19, 20, 120

address, action, prefix, count = sys.argv[1:]
host, port = address.rsplit(":", 1)
names = [encode_string(f"{prefix}{n}".encode()) for n in range(int(count))]
length, timeout_ms = struct.pack(">i", len(names)), struct.pack(">i", TIMEOUT_S * 1000)
with socket.create_connection((host, int(port)), timeout=TIMEOUT_S) as sock:
    if action == "create":
        # One partition, one replica, no assignments, no settings.
        topics = b"".join(name + struct.pack(">ihii", 1, 1, 0, 0) for name in names)
        response = send_request(sock, CREATE_TOPICS, 2, length + topics + timeout_ms + b"\0")
    else:
        response = send_request(sock, DELETE_TOPICS, 1, length + b"".join(names) + timeout_ms)
# In both responses, each topic name is followed by its error code.
if failed := sum(name + b"\0\0" not in response for name in names):
    sys.exit(f"cannot {action} {failed} of {count} topics")

"""many_topics.py HOST:PORT create|delete PREFIX COUNT: topics of one partition each, all of them in one request."""

import socket
import struct
import sys

from first_produce import ask, text

CREATE_TOPICS, DELETE_TOPICS, PATIENCE_S = 19, 20, 120

address, what, prefix, count = sys.argv[1:]
host, port = address.rsplit(":", 1)
names = [text(f"{prefix}{n}".encode()) for n in range(int(count))]
length, patience = struct.pack(">i", len(names)), struct.pack(">i", PATIENCE_S * 1000)
with socket.create_connection((host, int(port)), timeout=PATIENCE_S) as sock:
    if what == "create":
        # One partition, one replica, no assignments, no settings.
        topics = b"".join(name + struct.pack(">ihii", 1, 1, 0, 0) for name in names)
        answer = ask(sock, CREATE_TOPICS, 2, length + topics + patience + b"\0")
    else:
        answer = ask(sock, DELETE_TOPICS, 1, length + b"".join(names) + patience)
# In both answers an error code follows each name.
if refused := sum(name + b"\0\0" not in answer for name in names):
    sys.exit(f"cannot {what} {refused} of {count} topics")

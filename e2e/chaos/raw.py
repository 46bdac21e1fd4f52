"""Hand-encoded admin requests that librdkafka's Python client cannot send.

Kafka's command-line tools support them, but can take ten seconds to start on a busy machine. Each
request uses its first flexible version (KIP-482).
"""

import socket
import struct

API_VERSIONS, FIND_COORDINATOR, DESCRIBE_QUORUM, ALTER_PARTITION_REASSIGNMENTS, ELECT_LEADERS = (
    (18, 3),
    (10, 3),
    (55, 0),
    (45, 0),
    (43, 2),
)
GROUP = 0
PREFERRED, ELECTION_NOT_NEEDED = 0, 84
TIMEOUT_S = 10
NO_TAGS = b"\x00"


class MalformedResponse(OSError):
    """The broker sent a response that could not be decoded."""


def varint(number):
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    out.append(number)
    return bytes(out)


def compact(text):
    return varint(len(text) + 1) + text.encode()


def array(items):
    return varint(len(items) + 1) + b"".join(items)


class ResponseReader:
    """Decodes the fields of a response in order."""

    def __init__(self, data):
        self.data, self.position = data, 0

    def unpack(self, code):
        (value,) = struct.unpack_from(">" + code, self.data, self.position)
        self.position += struct.calcsize(">" + code)
        return value

    def varint(self):
        shift = value = 0
        while True:
            byte = self.unpack("B")
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value

    def text(self):
        length = self.varint() - 1
        if length < 0:
            return None
        self.position += length
        return self.data[self.position - length : self.position].decode()

    def tags(self):
        for _ in range(self.varint()):
            self.varint()
            size = self.varint()
            self.position += size


def send_request(address, api, body):
    host, port = address.rsplit(":", 1)
    header = struct.pack(">hhih", *api, 1, 5) + b"chaos" + NO_TAGS
    try:
        with socket.create_connection((host, int(port)), timeout=TIMEOUT_S) as sock:
            sock.sendall(struct.pack(">i", len(header + body)) + header + body)
            response = ResponseReader(
                read_exactly(sock, struct.unpack(">i", read_exactly(sock, 4))[0])
            )
        response.unpack("i")
        response.tags()
        return response
    except struct.error as error:
        raise MalformedResponse(f"{address} sent a truncated response: {error}") from error


def read_exactly(sock, count):
    data = b""
    while len(data) < count:
        part = sock.recv(count - len(data))
        if not part:
            raise OSError("closed")
        data += part
    return data


def is_serving(address):
    """Returns whether the broker at `address` responds to ApiVersions."""
    try:
        send_request(address, API_VERSIONS, compact("chaos") + compact("1") + NO_TAGS)
        return True
    except (OSError, struct.error):
        return False


def metadata_leader(addresses):
    """Returns the active controller according to the first broker that knows it, or None."""
    body = (
        array([compact("__cluster_metadata") + array([struct.pack(">i", 0) + NO_TAGS]) + NO_TAGS])
        + NO_TAGS
    )
    for address in addresses:
        try:
            response = send_request(address, DESCRIBE_QUORUM, body)
            if response.unpack("h"):
                continue
            response.varint(), response.text(), response.varint(), response.unpack("i")
            error, leader = response.unpack("h"), response.unpack("i")
        except (OSError, struct.error):
            continue
        if not error and leader >= 0:
            return leader
    return None


def coordinator(addresses, group):
    """Returns a group's coordinator according to the first broker that knows it, or None."""
    for address in addresses:
        try:
            response = send_request(
                address, FIND_COORDINATOR, compact(group) + struct.pack(">b", GROUP) + NO_TAGS
            )
            response.unpack("i")
            error, _, node = response.unpack("h"), response.text(), response.unpack("i")
        except (OSError, struct.error):
            continue
        if not error and node >= 0:
            return node
    return None


def reassign(addresses, moves):
    """Starts reassignments without waiting for them, and returns a list of error messages.

    `moves` maps (topic, partition) to the new replicas, preferred leader first. A value of None
    cancels the partition's reassignment.
    """
    topics = {}
    for (topic, partition), replicas in moves.items():
        encoded_replicas = (
            b"\x00"
            if replicas is None
            else array([struct.pack(">i", replica) for replica in replicas])
        )
        topics.setdefault(topic, []).append(
            struct.pack(">i", partition) + encoded_replicas + NO_TAGS
        )
    body = (
        struct.pack(">i", TIMEOUT_S * 1000)
        + array(
            [compact(topic) + array(partitions) + NO_TAGS for topic, partitions in topics.items()]
        )
        + NO_TAGS
    )
    return send_to_any(addresses, ALTER_PARTITION_REASSIGNMENTS, body, has_error_message=True)


def elect_preferred(addresses):
    """Elects the preferred leader of every partition, and returns a list of error messages.

    ELECTION_NOT_NEEDED does not count as an error.
    """
    return send_to_any(
        addresses,
        ELECT_LEADERS,
        struct.pack(">bBi", PREFERRED, 0, TIMEOUT_S * 1000) + NO_TAGS,
        has_error_message=False,
    )


def send_to_any(addresses, api, body, has_error_message):
    """Tries each broker until one responds without a top-level error. Returns error messages."""
    last_error = "no broker responded"
    for address in addresses:
        try:
            response = send_request(address, api, body)
            response.unpack("i")
            error, reason = response.unpack("h"), response.text() if has_error_message else ""
            if not error:
                return list(partition_errors(response))
            last_error = f"{address}: error {error} {reason or ''}"
        except (OSError, struct.error) as failure:
            last_error = f"{address}: {failure}"
    return [last_error]


def partition_errors(response):
    for _ in range(response.varint() - 1):
        topic = response.text()
        for _ in range(response.varint() - 1):
            partition, error, reason = response.unpack("i"), response.unpack("h"), response.text()
            response.tags()
            if error not in (0, ELECTION_NOT_NEEDED):
                yield f"{topic}-{partition}: error {error} {reason or ''}"
        response.tags()

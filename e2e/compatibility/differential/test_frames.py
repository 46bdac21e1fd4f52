"""Malformed requests: truncated frames, wrong lengths and other protocols.

These cases mainly compare whether the broker closes the connection.
"""

import struct

from .broker import CLIENT_INFO
from .cases import Case, closes_connections, differential

TLS_HELLO = bytes.fromhex("16030100c8010000c40303") + bytes(194)


@closes_connections(".+")  # Each malformed frame has its own reason.
@differential
def test_malformed_frames(broker):
    protocol = broker.protocol
    body = {"Topics": [{"Name": "x" * 20}], "AllowAutoTopicCreation": False}
    metadata = protocol.request("Metadata", 12, body)
    metadata_v1 = protocol.request("Metadata", 1, {"Topics": []})
    header_v12, header_v1 = protocol.header(3, 12, flexible=True), protocol.header(3, 1)
    malformed = (
        ("an unknown api key", protocol.header(9_999, 0)),
        ("a negative api key", protocol.header(-1, 0)),
        ("a future version", protocol.header(3, 99, flexible=True) + b"\0\0\0\0\0"),
        ("a negative version", protocol.header(3, -1)),
        ("a version that was removed", protocol.header(0, 0) + bytes(20)),
        ("a truncated body", metadata[:-6]),
        ("no body", header_v12),
        ("a truncated header", metadata[:6]),
        ("one byte", b"\0"),
        ("a client id longer than the frame", struct.pack(">hhih", 3, 1, 7, 9_999) + b"x"),
        ("an array of length -5", header_v1 + struct.pack(">i", -5)),
        ("an array of length i32::MAX", header_v1 + struct.pack(">i", 2**31 - 1)),
        ("the five bytes ff ff ff ff 0f", header_v12 + b"\xff\xff\xff\xff\x0f"),
        ("an unterminated varint", header_v12 + b"\xff" * 10),
        ("a string of length -5", header_v1 + struct.pack(">ih", 1, -5)),
        ("a string longer than the frame", header_v1 + struct.pack(">ih", 1, 30_000) + b"abc"),
        ("bytes after the body, non-compact encoding", metadata_v1 + b"trailing"),
        ("bytes after the body, compact encoding", metadata + b"trailing"),
    )
    for name, frame in malformed:
        version = 12 if frame.startswith(header_v12) else 1
        response = broker.send_frame(frame, "Metadata", version)
        if isinstance(response, dict):
            response["Topics"] = len(response["Topics"])
        yield Case(f"frame: {name}", response)
    topic_data = [{"Name": "x", "PartitionData": [{"Index": 0, "Records": b"y" * 40}]}]
    body = {"TransactionalId": None, "Acks": -1, "TimeoutMs": 1_000, "TopicData": topic_data}
    produce = protocol.request("Produce", 9, body)
    response = broker.send_frame(produce[:-20], "Produce", 9)
    yield Case("frame: Produce whose records are longer than the frame", response)
    for name, data in (
        ("length 0", struct.pack(">i", 0)),
        ("length -1", struct.pack(">i", -1)),
        ("length of 2 GB", struct.pack(">i", 2**31 - 1)),
        ("length of 100 MiB + 1", struct.pack(">i", 100 * 2**20 + 1)),
        ("a TLS hello", TLS_HELLO),
        ("an HTTP GET", b"GET / HTTP/1.1\r\n\r\n"),
    ):
        broker.connection.raw(data)
        yield Case(f"frame: {name}", broker.receive("Metadata", 1))
    tagged = (
        protocol.header(18, 3)
        + b"\x01\x63\x02ab"
        + protocol.encode("ApiVersionsRequest", 3, CLIENT_INFO)
    )
    response = only_error_code(broker.send_frame(tagged, "ApiVersions", 3))
    yield Case("header: an unknown tagged field is skipped", response, [])
    body = protocol.encode("MetadataRequest", 12, {"Topics": []})[:-1] + b"\x01\x63\x02ab"
    response = broker.send_frame(header_v12 + body, "Metadata", 12)
    yield Case("body: an unknown tagged field is skipped", response)
    no_client_id = struct.pack(">hhih", 18, 0, 7, -1)
    response = only_error_code(broker.send_frame(no_client_id, "ApiVersions", 0))
    yield Case("header: no client id", response, [])
    for n in range(1, 4):
        broker.connection.send(protocol.request("Metadata", 1, {"Topics": []}, correlation=n))
    for n in range(1, 4):
        yield Case(f"pipelined: response {n}", broker.receive("Metadata", 1))
    response = only_error_code(broker.request("ApiVersions", 0, {}))
    yield Case("the broker still serves requests after the malformed frames", response, [])


def only_error_code(response):
    """Keeps only the error code. The ApiVersions cases compare the list of APIs."""
    return {"ErrorCode": response["ErrorCode"]} if isinstance(response, dict) else response

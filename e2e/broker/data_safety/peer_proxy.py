"""A cluster whose brokers reach each other through proxies, which can break single connections.

A path is a (sender, receiver, lane) triple. broker/rpc/src/lib.rs specifies the handshake, from
which a proxy learns the path of a connection.
"""

import select
import socket
import threading
from contextlib import ExitStack, suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer

from harness import Cluster
from harness.protocol import Reader

URGENT, BULK = 0, 1
BROKER_TAG, LANE_TAG = 2, 5
# The sizes of the fixed fields that precede the first part in each direction.
DIALER_OPENING_BYTES, ACCEPTOR_OPENING_BYTES = 8, 9
POLL_INTERVAL_S = 0.05


class ProxiedCluster(Cluster):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        # The paths whose connections are closed, and those on which the sender's bytes vanish.
        self.blocked, self.discarded = set(), set()
        self._proxies = ExitStack()

        voters = []
        for node in self.nodes.values():
            address = self._start_proxy(node)
            node.settings["advertised.listeners"] += f",CONTROLLER://{address}"
            voters.append(f"{node.id}@{address}")
        for node in self.nodes.values():
            node.settings["controller.quorum.voters"] = ",".join(voters)

    def block(self, sender, receiver):
        """Closes the connections that `sender` has opened to `receiver`, and any new ones."""
        self.blocked |= {(sender, receiver, URGENT), (sender, receiver, BULK)}

    def cut(self, one, other):
        self.block(one, other)
        self.block(other, one)

    def close(self):
        super().close()
        self._proxies.close()

    def _start_proxy(self, node):
        proxy = self._proxies.enter_context(ThreadingTCPServer((node.host, 0), PeerConnection))
        proxy.cluster, proxy.node = self, node
        threading.Thread(target=proxy.serve_forever, args=[POLL_INTERVAL_S]).start()
        self._proxies.callback(proxy.shutdown)
        return "%s:%d" % proxy.server_address


class PeerConnection(BaseRequestHandler):
    def handle(self):
        cluster, node, dialer = self.server.cluster, self.server.node, self.request
        with (
            suppress(OSError),
            socket.create_connection((node.host, node.controller_port)) as acceptor,
        ):
            acceptor.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            _forward_part(dialer, acceptor, DIALER_OPENING_BYTES)
            _forward_part(acceptor, dialer, ACCEPTOR_OPENING_BYTES)
            hello = _numeric_fields(_forward_part(dialer, acceptor))
            path = hello[BROKER_TAG], node.id, hello.get(LANE_TAG)

            while path not in cluster.blocked:
                readable, _, _ = select.select([dialer, acceptor], [], [], POLL_INTERVAL_S)
                for source in readable:
                    if not (data := source.recv(1 << 16)):
                        return
                    if path not in cluster.discarded:
                        (acceptor if source is dialer else dialer).sendall(data)


def _forward_part(source, destination, preceding_bytes=0):
    """Forwards one part of the handshake with the fields before it, and returns its content."""
    header = source.recv(preceding_bytes + 4, socket.MSG_WAITALL)
    content = source.recv(int.from_bytes(header[-4:]), socket.MSG_WAITALL)
    if not content:
        raise ConnectionError("closed during the handshake")
    destination.sendall(header + content)
    return content


def _numeric_fields(hello):
    reader, fields = Reader(hello), {}
    while reader.position < len(hello):
        tag = reader.number(">H")
        fields[tag] = int.from_bytes(reader.take(reader.number(">I")))
    return fields

"""A cluster whose brokers reach each other through proxies, while clients connect directly."""

from collections import defaultdict
from contextlib import ExitStack, contextmanager

from ..link_proxy import Link, LinkProxy
from .process import PreloadedCluster


class ProxiedCluster(PreloadedCluster):
    """Has no dedicated controllers. The proxy of a stopped broker still accepts connections."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        # The keys are the source hosts of the sender and the receiver.
        hosts = [_source_host(node) for node in self.nodes.values()]
        links = {(sender, receiver): Link() for sender in hosts for receiver in hosts}
        self._links = defaultdict(Link, links)
        self._proxies = ExitStack()

        # Millrace replicates through the controller listener.
        voters = []
        for node in self.nodes.values():
            node.environment["FAULTS_SOURCE_HOST"] = _source_host(node)
            address = self._start_proxy(node, node.controller_port)
            node.settings["advertised.listeners"] += f",CONTROLLER://{address}"
            voters.append(f"{node.id}@{address}")

        for node in self.nodes.values():
            node.settings["controller.quorum.voters"] = ",".join(voters)
            if self.system.name == "kafka":
                self._add_replication_listener(node)

    def close(self):
        super().close()
        self._proxies.close()

    @contextmanager
    def holding_back(self, node):
        """Holds back the bytes that the node sends to its peers. It still receives theirs."""
        links = [self._link(node, peer) for peer in self._peers(node)]
        for link in links:
            link.is_up.clear()
        try:
            yield
        finally:
            for link in links:
                link.is_up.set()

    @contextmanager
    def delaying(self, node, one_way_delay_s):
        """Delays the bytes between the node and its peers, in both directions."""
        links = [self._link(node, peer) for peer in self._peers(node)]
        links += [self._link(peer, node) for peer in self._peers(node)]
        for link in links:
            link.delay_s = one_way_delay_s
        try:
            yield
        finally:
            for link in links:
                link.delay_s = 0

    def _peers(self, node):
        return [peer for peer in self.nodes.values() if peer is not node]

    def _link(self, sender, receiver):
        return self._links[_source_host(sender), _source_host(receiver)]

    def _start_proxy(self, node, port):
        def find_links(client):
            return self._links[client, _source_host(node)], self._links[_source_host(node), client]

        return self._proxies.enter_context(LinkProxy(node.host, port, find_links)).address

    def _add_replication_listener(self, node):
        port = self.ports.take()
        node.settings["listeners"] += f",PEERS://{node.host}:{port}"
        node.settings["advertised.listeners"] += f",PEERS://{self._start_proxy(node, port)}"
        node.settings["listener.security.protocol.map"] += ",PEERS:PLAINTEXT"
        node.settings["inter.broker.listener.name"] = "PEERS"
        # preload.c sets the source address only of IPv4 sockets.
        node.environment["JAVA_TOOL_OPTIONS"] = "-Djava.net.preferIPv4Stack=true"


def _source_host(node):
    return f"127.0.1.{node.id}"

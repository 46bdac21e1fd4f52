"""A cluster that another region reaches over a slow link, which a test can cut."""

from contextlib import ExitStack

from harness import Cluster
from harness.link_proxy import Link, LinkProxy


class Region(Cluster):
    """Local clients use `bootstrap`, and those in the other region use `remote_bootstrap`.

    Each broker has a second listener, which advertises a proxy.
    """

    one_way_delay_s = 0.05

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self._link = Link(self.one_way_delay_s)
        self.link_is_up = self._link.is_up
        self._proxies = ExitStack()
        self.remote_bootstrap = ",".join(map(self._add_remote_listener, self.nodes.values()))

    def close(self):
        super().close()
        self.link_is_up.set()
        self._proxies.close()

    def _start_proxy(self, host, port):
        """Returns an address at which the port is reachable over the link."""
        proxy = LinkProxy(host, port, lambda _client: (self._link, self._link))
        return self._proxies.enter_context(proxy).address

    def _add_remote_listener(self, node):
        port = self.ports.take()
        address = self._start_proxy(node.host, port)
        node.settings["listeners"] += f",REMOTE://{node.host}:{port}"
        node.settings["advertised.listeners"] += f",REMOTE://{address}"
        node.settings["listener.security.protocol.map"] += ",REMOTE:PLAINTEXT"
        return address

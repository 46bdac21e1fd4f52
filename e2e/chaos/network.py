"""The network between the nodes, with support for partitions and slow links.

Each node has a network namespace that a veth pair connects to one bridge. The driver and the
clients run in the namespace that run.sh creates, so nothing conflicts with the host's network.

All ARP entries are static. To cut the path from A to B, A's entry for B is set to a wrong MAC
address. Packets from A to B are then dropped silently, and the opposite direction still works.
"""

import os
import shutil
import subprocess

# The node number of the driver and the clients, which share one address on the bridge.
CLIENTS = 0
BROKER_PORT, CONTROLLER_PORT = 9092, 9093
# Without netem, a slow link is limited to this rate and queueing delay in each direction.
SLOW_RATE, SLOW_QUEUE = "512kbit", "400ms"
NETEM_DELAY = ("delay", "80ms", "40ms", "loss", "2%")


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True)
    if result.returncode:
        raise OSError(f"{' '.join(command)}: {result.stderr.strip()}")


def mac_address(node):
    return f"02:00:00:00:01:{node:02x}"


class Namespaces:
    """A network of namespaces. Requires root, and must run in the namespaces of run.sh."""

    can_partition = True

    def __init__(self, nodes):
        self.nodes = list(nodes)
        run("ip", "link", "set", "lo", "up")
        # Mount a private /run/netns, so that namespace names do not conflict with other runs.
        os.makedirs("/run/netns", exist_ok=True)
        run("mount", "-t", "tmpfs", "none", "/run/netns")
        run("ip", "link", "add", "bridge", "address", mac_address(CLIENTS), "type", "bridge")
        run("ip", "address", "add", f"{self.host(CLIENTS)}/24", "dev", "bridge")
        run("ip", "link", "set", "bridge", "up")
        for node in self.nodes:
            run("ip", "netns", "add", f"node{node}")
            run(
                "ip",
                "link",
                "add",
                f"cable{node}",
                "type",
                "veth",
                "peer",
                "name",
                "eth0",
                "netns",
                f"node{node}",
            )
            run("ip", "link", "set", f"cable{node}", "master", "bridge", "up")
            for arguments in (
                ("link", "set", "lo", "up"),
                ("link", "set", "eth0", "address", mac_address(node)),
                ("address", "add", f"{self.host(node)}/24", "dev", "eth0"),
                ("link", "set", "eth0", "up"),
            ):
                run("ip", "-n", f"node{node}", *arguments)
        self.endpoints = [CLIENTS, *self.nodes]
        self.heal()
        self.netem = self._supports_netem()

    def host(self, node):
        return f"10.99.0.{node or 254}"

    def address(self, node):
        return f"{self.host(node)}:{BROKER_PORT}"

    def controller(self, node):
        return f"{self.host(node)}:{CONTROLLER_PORT}"

    def command(self, node, command):
        return ["nsenter", f"--net=/run/netns/node{node}", *command]

    def _set_neighbor(self, node, peer, address):
        where = ("-n", f"node{node}") if node else ()
        device = "eth0" if node else "bridge"
        run(
            "ip",
            *where,
            "neighbour",
            "replace",
            self.host(peer),
            "lladdr",
            address,
            "nud",
            "permanent",
            "dev",
            device,
        )

    def cut(self, sender, receiver):
        """Drops all packets from `sender` to `receiver`."""
        self._set_neighbor(sender, receiver, "02:ff:00:00:00:00")

    def heal(self):
        for sender in self.endpoints:
            for receiver in self.endpoints:
                if sender != receiver:
                    self._set_neighbor(sender, receiver, mac_address(receiver))

    def unplug(self, node):
        run("ip", "link", "set", f"cable{node}", "down")

    def plug(self, node):
        run("ip", "link", "set", f"cable{node}", "up")

    def _supports_netem(self):
        try:
            self._shape(self.nodes[0], "netem", *NETEM_DELAY)
            self.remove_slowdown(self.nodes[0])
            return True
        except OSError:
            return False

    def _shape(self, node, *qdisc):
        run("tc", "qdisc", "replace", "dev", f"cable{node}", "root", *qdisc)
        run("tc", "-n", f"node{node}", "qdisc", "replace", "dev", "eth0", "root", *qdisc)

    def slow(self, node):
        if self.netem:
            self._shape(node, "netem", *NETEM_DELAY)
        else:
            self._shape(node, "tbf", "rate", SLOW_RATE, "burst", "16kb", "latency", SLOW_QUEUE)

    def remove_slowdown(self, node):
        for where in (("dev", f"cable{node}"), ("-n", f"node{node}")):
            if where[0] == "-n":
                subprocess.run(
                    ["tc", *where, "qdisc", "del", "dev", "eth0", "root"], capture_output=True
                )
            else:
                subprocess.run(["tc", "qdisc", "del", *where, "root"], capture_output=True)

    def can_slow(self):
        return shutil.which("tc") is not None


class Loopback:
    """The fallback without namespaces: all nodes use loopback ports, and there are no faults."""

    can_partition = False

    def __init__(self, nodes):
        import socket

        sockets = [socket.create_server(("127.0.0.1", 0)) for _ in nodes for _ in range(2)]
        ports = [s.getsockname()[1] for s in sockets]
        self.ports = {node: ports[2 * i : 2 * i + 2] for i, node in enumerate(nodes)}
        for s in sockets:
            s.close()

    def address(self, node):
        return f"127.0.0.1:{self.ports[node][0]}"

    def controller(self, node):
        return f"127.0.0.1:{self.ports[node][1]}"

    def command(self, _node, command):
        return command

    def can_slow(self):
        return False

    def heal(self):
        pass

"""The network between the nodes of a cluster: loopback, or namespaces that allow network faults."""

import os
import subprocess
from contextlib import ExitStack

# The endpoint of the test and its clients, which share one address. Nodes use their IDs.
CLIENTS = 0
NETEM = "netem delay 80ms 40ms loss 2%"
# Without the netem kernel module, a slow link has a low rate and a long queue instead.
TOKEN_BUCKET = "tbf rate 512kbit burst 16kb latency 400ms"


class Loopback:
    def host(self, node_id):
        return "127.0.0.1"

    def command(self, node_id, command):
        return command


class Namespaces:
    """A context manager that connects one network namespace for each node to a bridge.

    The calling thread moves to the bridge's namespace, which is also new, so nothing conflicts with
    the host's network. The threads and processes that it starts inherit that namespace and cannot
    download anything: install clients first. All of this requires root.

    All ARP entries are static. To cut the path from A to B, A's entry for B is set to a wrong MAC
    address. Packets from A to B are then dropped silently, and the opposite direction still works.
    """

    def __init__(self, node_ids):
        self.endpoints = [CLIENTS, *node_ids]
        self._holders = {}

    def __enter__(self):
        with ExitStack() as cleanup:
            original = cleanup.enter_context(open("/proc/thread-self/ns/net"))
            try:
                os.unshare(os.CLONE_NEWNET)
            except PermissionError as error:
                error.add_note("Network namespaces need root.")
                raise
            cleanup.callback(os.setns, original, os.CLONE_NEWNET)
            self._run(CLIENTS, "ip link add eth0 type bridge")
            for node in self.endpoints[1:]:
                # A namespace lives as long as its processes, and `cat` exits when this one does.
                command = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
                holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
                self._holders[node] = cleanup.enter_context(holder)
                holder.stdout.readline()
                veth = f"type veth peer name eth0 netns {holder.pid}"
                self._run(CLIENTS, f"ip link add cable{node} {veth}")
                self._run(CLIENTS, f"ip link set cable{node} master eth0 up")
            for endpoint in self.endpoints:
                self._run(endpoint, "ip link set lo up")
                self._run(endpoint, f"ip address add {self.host(endpoint)}/24 dev eth0")
                self._run(endpoint, f"ip link set eth0 address {_mac_address(endpoint)} up")
            self.heal()
            self._cleanup = cleanup.pop_all()
        return self

    def __exit__(self, *_):
        self._cleanup.close()

    def host(self, node_id):
        return f"10.99.0.{node_id or 254}"

    def command(self, node_id, command):
        # The process dies with the thread that starts it, even if the test is killed. It would
        # otherwise keep its namespace and its file system alive.
        enter = ["nsenter", f"--target={self._holders[node_id].pid}", "--net"]
        return ["setpriv", "--pdeathsig=KILL", *enter, *command]

    def cut(self, sender, receiver):
        """Drops all packets from `sender` to `receiver`."""
        self._set_neighbor(sender, receiver, "02:ff:00:00:00:00")

    def heal(self):
        for sender in self.endpoints:
            for receiver in self.endpoints:
                if sender != receiver:
                    self._set_neighbor(sender, receiver, _mac_address(receiver))

    def unplug(self, node):
        self._run(CLIENTS, f"ip link set cable{node} down")

    def plug(self, node):
        self._run(CLIENTS, f"ip link set cable{node} up")

    def slow(self, node):
        try:
            self._change_queues(node, "replace", NETEM)
        except OSError:
            self._change_queues(node, "replace", TOKEN_BUCKET)

    def remove_slowdown(self, node):
        self._change_queues(node, "delete")

    def _change_queues(self, node, action, discipline=""):
        self._run(CLIENTS, f"tc qdisc {action} dev cable{node} root {discipline}")
        self._run(node, f"tc qdisc {action} dev eth0 root {discipline}")

    def _set_neighbor(self, endpoint, neighbor, address):
        entry = f"{self.host(neighbor)} lladdr {address} nud permanent dev eth0"
        self._run(endpoint, f"ip neighbor replace {entry}")

    def _run(self, endpoint, line):
        command = line.split() if endpoint == CLIENTS else self.command(endpoint, line.split())
        result = subprocess.run(command, capture_output=True, text=True)
        if result.returncode:
            raise OSError(f"{line}: {result.stderr.strip()}")


def _mac_address(endpoint):
    return f"02:00:00:00:01:{endpoint:02x}"

"""A cluster of broker processes on this machine. Every test and benchmark starts brokers here."""

import base64
import os
import secrets
import shutil
import signal
import socket
import struct
import subprocess
import uuid
from contextlib import contextmanager

from . import logs
from .faults import CLUSTER_STARTING
from .network import Loopback
from .ports import PortPool
from .wait import wait_until

START_TIMEOUT_S = 120
STOP_TIMEOUT_S = 60
API_VERSIONS_KEY = 18
FIRST_CONTROLLER_ID = 101


def write_properties(path, settings):
    """Writes a properties file, without the settings whose value is None."""
    lines = [f"{name}={value}\n" for name, value in settings.items() if value is not None]
    path.write_text("".join(lines))
    return path


def write_peer_secret(directory):
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / "peer.secret"
    path.write_text(secrets.token_hex(16))
    path.chmod(0o600)
    return path


class Node:
    """One broker process. Its settings, data and log are in `directory`."""

    def __init__(self, system, node_id, directory, ports, network, expected_warnings):
        self.id = node_id
        self.directory = directory
        self.port, self.controller_port = ports.take(), ports.take()
        self.host = network.host(node_id)
        self.address = f"{self.host}:{self.port}"
        self.controller_address = f"{self.host}:{self.controller_port}"
        self.log_path = directory / "server.log"
        self.checked_log = logs.FileLog(self.log_path, expected_warnings)
        # Written at every start, so a test can change them before a restart.
        self.settings = system.node_settings(self.host, ports)
        self.environment = {}
        # A command that precedes the broker's, and replaces itself with it.
        self.launcher = []
        # An ssl.SSLContext, if the listener at `address` uses TLS.
        self.tls = None
        self.process = None
        # The position in the log at which the output of the latest process begins.
        self._log_start = 0
        # A test can replace the system before a restart, to run another version.
        self.system = system
        self._network = network
        directory.mkdir(parents=True)
        self.log_path.touch()

    def format(self, cluster_id, *options):
        arguments = ["format", f"--cluster-id={cluster_id}", "--config", self._write_properties()]
        output = self.directory / "format.log"
        self.process = self._spawn([*self.system.storage_command(), *arguments, *options], output)
        if self.process.wait(START_TIMEOUT_S):
            raise RuntimeError(f"formatting node {self.id} failed:\n{output.read_text()}")

    def start(self, wait=True):
        command = self.system.server_command(self._write_properties())
        self.checked_log.drop_torn_line()
        self._log_start = self.log_path.stat().st_size
        command = [*self.launcher, *self._network.command(self.id, command)]
        self.process = self._spawn(command, self.log_path)
        if self.system.name == "millrace":
            self.checked_log.processes.append(self.process)
            logs.watch(self.checked_log)
        if wait:
            self.wait_until_serving()

    def wait_until_serving(self):
        wait_until(f"node {self.id} serves clients", self._is_serving, START_TIMEOUT_S)

    def wait_for_error(self):
        """Waits until Millrace fails by itself, and returns the errors that this process logged."""
        wait_until(f"node {self.id} exits", lambda: not self.is_running())
        assert self.process.returncode > 0, f"node {self.id} exited with {self.process.returncode}"

        lines = self.log_path.read_bytes()[self._log_start :].decode(errors="replace").splitlines()
        errors = [line for line in lines if logs.is_warning(line) and '"level":"WARN"' not in line]
        return "\n".join(errors)

    def is_running(self):
        return self.process.poll() is None

    def stop(self):
        """Shuts the broker down with SIGTERM and returns its exit code."""
        self.process.terminate()
        return self.process.wait(STOP_TIMEOUT_S)

    def kill(self):
        if self.process and self.process.poll() is None:
            self.checked_log.expect_exit(self.process)
            self.process.kill()
            self.process.wait(STOP_TIMEOUT_S)

    def suspend(self):
        """Sends SIGSTOP and waits, because threads can still respond until all have stopped."""
        self.process.send_signal(signal.SIGSTOP)
        options = os.WSTOPPED | os.WNOHANG | os.WNOWAIT
        wait_until(
            f"node {self.id} is suspended",
            lambda: os.waitid(os.P_PID, self.process.pid, options),
            interval_s=0.005,
        )

    @contextmanager
    def hanging(self):
        """Suspends the process during the block. Its ports stay open, and nothing responds."""
        self.suspend()
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def log(self):
        return self.log_path.read_text(errors="replace")

    def log_tail(self, lines=30):
        return "\n".join(self.log().splitlines()[-lines:])

    def _write_properties(self):
        return write_properties(self.directory / "server.properties", self.settings)

    def _spawn(self, command, log_path):
        # The broker reads MILLRACE_* variables as settings, so only the log filter is inherited.
        environment = {
            name: value
            for name, value in os.environ.items()
            if name == "MILLRACE_LOG" or not name.startswith("MILLRACE_")
        }
        with log_path.open("ab") as log:
            return subprocess.Popen(
                command,
                cwd=self.directory,
                env=environment | self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def _is_serving(self):
        if (code := self.process.poll()) is not None:
            raise RuntimeError(f"node {self.id} exited with {code}:\n{self.log_tail()}")
        return self.responds()

    def responds(self):
        """Returns whether the broker responds to an ApiVersions request."""
        request = struct.pack(">hhih", API_VERSIONS_KEY, 0, 1, -1)
        try:
            connection = socket.create_connection((self.host, self.port), timeout=2)
            if self.tls:
                connection = self.tls.wrap_socket(connection, server_hostname=self.host)
            with connection:
                connection.sendall(struct.pack(">i", len(request)) + request)
                return bool(connection.recv(4))
        except OSError:
            return False


class Cluster:
    """`nodes` brokers with ids from 1, each of which is also a controller.

    With `controllers`, that many dedicated controllers with ids from 101 form the quorum instead.
    They are not in `nodes`, and have no client listener at which `Node.start` could wait.

    `settings` apply to every node and override the defaults. `node_settings` is a function from a
    `Node` to further settings for that node. `network` may be `Namespaces` with the IDs of the
    nodes. `expected_warnings` are the warnings that the settings cause; see logs.py.

    As a context manager, the cluster starts, and is killed at the end of the block.
    """

    def __init__(
        self,
        system,
        directory,
        nodes=1,
        controllers=0,
        settings=None,
        node_settings=None,
        network=None,
        expected_warnings=(),
    ):
        self.id = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
        self.directory = directory
        self.format_options = []
        self.ports = PortPool()
        if network:
            # Millrace admits unauthenticated brokers only on loopback.
            settings = system.peer_secret_settings(write_peer_secret(directory)) | (settings or {})
        self.network, self._expected_warnings = network or Loopback(), expected_warnings
        self.system, self._settings, self._node_settings = system, settings, node_settings
        self._replication_factor = min(nodes, 3)
        self.nodes = {n: self._new_node(n) for n in range(1, nodes + 1)}
        controller_ids = range(FIRST_CONTROLLER_ID, FIRST_CONTROLLER_ID + controllers)
        self.controllers = {n: self._new_node(n) for n in controller_ids}
        self._initial_voters = list((self.controllers or self.nodes).values())
        for node in self._all_nodes():
            self._configure(node)

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    @property
    def bootstrap(self):
        return ",".join(node.address for node in self.nodes.values())

    def client_config(self):
        """Returns the librdkafka settings of a client that may do everything."""
        return {"bootstrap.servers": self.bootstrap}

    def start(self):
        for node in self._all_nodes():
            node.format(self.id, *self.format_options)
        with self._starting():
            # No node can serve before a majority of the controllers runs.
            for node in self._all_nodes():
                node.start(wait=False)
            for node in self.nodes.values():
                node.wait_until_serving()

    def add_node(self):
        """Starts a broker with the next id, which joins the running cluster, and returns it."""
        node = self._new_node(max(self.nodes) + 1)
        self.nodes[node.id] = node
        self._configure(node)
        # A static list of voters would have to name the new node.
        del node.settings["controller.quorum.voters"]
        servers = [voter.controller_address for voter in self._initial_voters]
        node.settings["controller.quorum.bootstrap.servers"] = ",".join(servers)
        node.format(self.id, "--no-initial-controllers")
        with self._starting():
            node.start()
        return node

    def close(self):
        for node in self._all_nodes():
            logs.unwatch(node.checked_log)
        for node in self._all_nodes():
            node.kill()
        self.ports.close()

    def delete_data(self):
        """Keeps only the settings and the server logs. Each log directory preallocates hundreds of
        megabytes, so the data of a few failed tests would fill the disk."""
        for node in self._all_nodes():
            for path in node.directory.iterdir():
                if path.is_dir():
                    shutil.rmtree(path, ignore_errors=True)

    def print_logs(self):
        """Adds the end of each node's log to the report of a failed test."""
        for node in self._all_nodes():
            print(f"--- {node.log_path}\n{node.log_tail()}")

    def _starting(self):
        own_logs = [node.checked_log for node in self._all_nodes()]
        return logs.expecting(*CLUSTER_STARTING, only=own_logs)

    def _all_nodes(self):
        return [*self.controllers.values(), *self.nodes.values()]

    def _new_node(self, node_id):
        directory = self.directory / f"node-{node_id}"
        return Node(
            self.system, node_id, directory, self.ports, self.network, self._expected_warnings
        )

    def _configure(self, node):
        node.settings |= self._default_settings(node) | (self._settings or {})
        if self._node_settings:
            node.settings |= self._node_settings(node)

    def _role_settings(self, node):
        client = f"PLAINTEXT://{node.address}"
        controller = f"CONTROLLER://{node.controller_address}"
        if node.id in self.controllers:
            return {"process.roles": "controller", "listeners": controller}
        return {
            "process.roles": "broker" if self.controllers else "broker,controller",
            "listeners": f"{client},{controller}",
            "advertised.listeners": client,
        }

    def _default_settings(self, node):
        voters = [f"{voter.id}@{voter.controller_address}" for voter in self._initial_voters]
        replication_factor = self._replication_factor
        min_isr = replication_factor // 2 + 1
        # Only Kafka keeps the state of share groups in a topic.
        share_state = {
            "share.coordinator.state.topic.num.partitions": 4,
            "share.coordinator.state.topic.replication.factor": replication_factor,
            "share.coordinator.state.topic.min.isr": min_isr,
        }
        return {
            "node.id": node.id,
            **self._role_settings(node),
            "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "controller.quorum.voters": ",".join(voters),
            "log.dirs": node.directory / "data",
            "default.replication.factor": replication_factor,
            "min.insync.replicas": min_isr,
            "offsets.topic.num.partitions": 4,
            "offsets.topic.replication.factor": replication_factor,
            "transaction.state.log.num.partitions": 4,
            "transaction.state.log.replication.factor": replication_factor,
            "transaction.state.log.min.isr": min_isr,
            "group.initial.rebalance.delay.ms": 0,
            **(share_state if self.system.name == "kafka" else {}),
        }

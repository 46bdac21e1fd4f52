"""Measures how the cost of an idle broker grows with the cluster, and how a large one recovers.

Each cluster has three dedicated controllers, and the same number of replicas on each broker. The
benchmark measures the time to form it, and the CPU, memory, sockets and traffic of its idle nodes.
In the largest cluster, every partition must then acknowledge a librdkafka write with acks=all after
each of these steps:

  kill rack     kill -9 of all nodes in the active controller's rack, and then their return
  suspend rack  the same with SIGSTOP and SIGCONT, so that no connection breaks
  drain         millrace-balancer.sh drains some brokers, which are then killed

Times count from the beginning of the step. The benchmark finally reads back every acknowledged
record. It fails if one is missing, or at a step's deadline.
"""

import shutil
import time
from contextlib import ExitStack
from statistics import mean

from harness.admin import BALANCER, Admin
from harness.metrics import metric
from harness.program import Program

from .common.machine import cpu_percentages, load_average, memory_mib, socket_count
from .common.options import option
from .common.partitions import REPLICAS, STEP_OPTIONS, Partitions, StepFailed
from .common.run import all_nodes
from .common.tables import format_number, print_result, table

OPTIONS = [
    (
        "--brokers",
        {"type": int, "nargs": "+", "default": [10, 50], "help": "cluster sizes (default: 10 50)"},
    ),
    option("--racks", 5, "at least three; brokers hold equal shares if it divides their number"),
    option("--partitions-per-broker", 200, "a broker holds three times as many replicas"),
    option("--faults", ["kill", "suspend"], "the ways in which a rack is lost"),
    option("--drain", 5, "how many brokers are drained"),
    *STEP_OPTIONS,
]
CONTROLLERS = 3
SETTINGS = {
    "auto.create.topics.enable": "false",
    "millrace.memory.bytes": 128 << 20,
    # A log directory then has no space reserve.
    "millrace.min.free.bytes": 0,
}
# Each node preallocates two log segments of 64 MiB, which no setting changes.
NODE_DISK_BYTES = 140 << 20
CPU = "CPU, % of a core"
TRAFFIC = {
    "Frames sent/s": "millrace_peer_sent_frames_total",
    "Frames received/s": "millrace_peer_received_frames_total",
    "Bytes sent/s": "millrace_peer_sent_bytes_total",
    "Bytes received/s": "millrace_peer_received_bytes_total",
}


class Benchmark:
    def __init__(self, cluster, options):
        self._cluster, self._options, self._admin = cluster, options, Admin(cluster)
        self._nodes = all_nodes(cluster)
        topics = len(cluster.nodes)
        self._partitions = Partitions(cluster, options, topics, options.partitions_per_broker)

    def form(self):
        self._partitions.start_clock("form")
        self._wait_until_up(self._nodes)
        # The first controller is the first process that was started.
        started = metric(self._nodes[0], "process_start_time_seconds")
        print_result("form: all connected, s", f"{time.time() - started:.1f}")
        with self._partitions.step("create"):
            self._partitions.create()
            self._partitions.run("write", "in-sync")

    def measure_idle(self):
        """Prints a table of the idle nodes' costs, and returns the brokers' mean CPU use."""
        self._partitions.settle()
        controller = self._admin.active_controller()
        with self._partitions.step("idle"):
            costs = self._idle_costs()
        rows = []
        for name, by_node in costs.items():
            brokers = [by_node[node] for node in self._cluster.nodes.values()]
            values = mean(brokers), max(brokers), by_node[controller]
            rows.append([name, *map(format_number, values)])
        header = [
            f"{len(self._cluster.nodes)} brokers, idle",
            "Mean",
            "Maximum",
            "Active controller",
        ]
        print(f"\n{table(header, rows)}\n", flush=True)
        return mean(costs[CPU][node] for node in self._cluster.nodes.values())

    def kill_rack(self):
        partitions, rack = self._partitions, self._rack_of_active_controller()
        with partitions.step("kill rack"):
            for node in rack:
                node.kill()
            partitions.run("write")
        partitions.settle()
        with partitions.step("restart rack"):
            partitions.restart(rack)
            self._rejoin()
        partitions.settle()

    def suspend_rack(self):
        partitions, rack = self._partitions, self._rack_of_active_controller()
        with ExitStack() as suspension:
            with partitions.step("suspend rack"):
                partitions.suspended = rack
                for node in rack:
                    suspension.enter_context(node.hanging())
                # A write to a suspended leader would wait for the client's own timeout.
                self._wait_until_up([node for node in self._nodes if node not in rack])
                partitions.print_elapsed("noticed by all")
                partitions.run("write")
            partitions.settle()
            with partitions.step("resume rack"):
                suspension.close()
                partitions.suspended = []
                self._rejoin()
        partitions.settle()

    def drain(self):
        """Drains the brokers with the highest IDs, which are spread over the racks."""
        partitions, brokers = self._partitions, list(self._cluster.nodes)[-self._options.drain :]
        command = self._admin.command(BALANCER, "drain", "--brokers", ",".join(map(str, brokers)))
        before = self._admin.status().nodes
        print_result("drain: replicas", sum(before[broker].replicas for broker in brokers))
        with partitions.step("drain"), ExitStack() as cleanup:
            tool = Program(command, self._cluster.directory / "drain")
            cleanup.callback(tool.kill)
            partitions.wait(
                lambda: tool.process.poll() is not None,
                lambda: "; ".join(tool.output_path.read_text().splitlines()[-2:]),
            )
            if tool.process.returncode:
                raise StepFailed(f"FAILED to drain: {tool.log_path.read_text()}")
            partitions.print_elapsed("drained")
        # All partitions stay in sync only if the drained brokers hold no replica.
        with partitions.step("kill drained"):
            for broker in brokers:
                self._cluster.nodes[broker].kill()
            partitions.run("write")
            partitions.run("in-sync")

    def verify(self):
        self._partitions.verify()

    def _rejoin(self):
        self._wait_until_up(self._nodes)
        self._partitions.print_elapsed("all connected")
        self._partitions.run("write", "in-sync")

    def _rack_of_active_controller(self):
        rack = self._admin.active_controller().settings["broker.rack"]
        return [node for node in self._nodes if node.settings["broker.rack"] == rack]

    def _wait_until_up(self, nodes):
        """Waits until each of the nodes counts exactly that many nodes as up."""

        def count_up(node):
            try:
                return metric(node, 'millrace_brokers{state="up"}')
            except OSError:
                return 0

        def are_connected():
            while waiting and count_up(waiting[-1]) == len(nodes):
                waiting.pop()
            return not waiting

        waiting = list(nodes)
        self._partitions.wait(
            are_connected,
            lambda: f"node {waiting[-1].id} sees {count_up(waiting[-1]):.0f} nodes as up",
        )

    def _idle_costs(self):
        """Returns {measure: {node: value}}. Metrics are read outside of the CPU measurement."""

        def read_traffic():
            return {
                (name, node): (metric(node, counter), time.monotonic())
                for name, counter in TRAFFIC.items()
                for node in self._nodes
            }

        pids = {node: node.process.pid for node in self._nodes}
        before = read_traffic()
        costs = {
            CPU: dict(zip(pids, cpu_percentages(pids.values(), self._options.seconds))),
            "Anonymous memory, MiB": {node: memory_mib(pids[node], "RssAnon") for node in pids},
            "RSS, MiB": {node: memory_mib(pids[node]) for node in pids},
            "Sockets": {node: socket_count(pids[node]) for node in pids},
        }
        for (name, node), (count, read_at) in read_traffic().items():
            earlier_count, earlier = before[name, node]
            costs.setdefault(name, {})[node] = (count - earlier_count) / (read_at - earlier)
        return costs


def measure_cluster(run, brokers, has_failures):
    """Returns the mean CPU use of an idle broker."""
    options = run.options
    print_result("brokers", brokers)
    print_result("partitions", brokers * options.partitions_per_broker)
    starting = run.cluster(
        "millrace",
        brokers,
        SETTINGS,
        lambda node: {"broker.rack": f"rack-{node.id % options.racks}"},
        controllers=CONTROLLERS,
        serves_metrics=True,
    )
    with starting as cluster:
        benchmark = Benchmark(cluster, options)
        benchmark.form()
        idle_cpu = benchmark.measure_idle()
        if has_failures:
            for fault in options.faults:
                {"kill": benchmark.kill_rack, "suspend": benchmark.suspend_rack}[fault]()
            if options.drain:
                benchmark.drain()
        benchmark.verify()
    return idle_cpu


def main(run):
    sizes = sorted(set(run.options.brokers))
    if run.options.racks < REPLICAS:
        raise SystemExit(f"--racks must be at least {REPLICAS}, or a rack can hold a majority")
    needed_bytes = (sizes[-1] + CONTROLLERS) * NODE_DISK_BYTES
    if shutil.disk_usage(run.directory).free < needed_bytes:
        raise SystemExit(f"{sizes[-1]} brokers need {needed_bytes >> 20} MiB in {run.directory}")
    idle_cpu = {size: measure_cluster(run, size, size == sizes[-1]) for size in sizes}
    for size in sizes[1:]:
        ratio = idle_cpu[size] / idle_cpu[sizes[0]]
        print_result(f"idle CPU per broker, {size} / {sizes[0]} brokers", f"{ratio:.2f}")
    print_result("load average at the end", f"{load_average():.1f}")

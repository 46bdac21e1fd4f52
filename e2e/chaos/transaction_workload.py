"""The clients of `--workload transactions`.

A producer fills the input topic. Two members of one group, librdkafka (protocol V1) and Java (V2),
copy it to the output topic in transactions. Two raw clients, one for each protocol, write their own
transactions to the same partitions, with delayed and repeated requests.
"""

import random
import time

from client_pool import java_client, python_client

INPUT, OUTPUT, GROUP = "input:4", "output:6", "copiers"
# Range of the interval at which a copier is killed and started again.
KILL_INTERVAL_S = (15, 35)
# After healing, the copiers must reach the end of the input, and every transaction must end within
# this time. It covers a request timeout, a rebalance, and the expiry of an abandoned transaction.
SETTLE_TIMEOUT_S = 60
FINAL_READ_TIMEOUT_S = 40
TRANSACTIONAL_CLIENTS = ("copier-librdkafka", "copier-java", "raw-v1", "raw-v2")


class TransactionClients:
    TOPICS = {topic: int(count) for topic, count in (INPUT.split(":"), OUTPUT.split(":"))}
    # The nemesis also moves the leaders and replicas of these topics, and so the coordinators.
    INTERNAL_TOPICS = ["__transaction_state", "__consumer_offsets"]
    GROUPS = [GROUP]

    def __init__(self, pool, cluster, seed, rate):
        self.pool, self.bootstrap, self.rate = pool, cluster.bootstrap, rate
        self.random = random.Random(seed + 1)
        self.copier_commands = {
            "copier-librdkafka": self.program("copy_librdkafka.py"),
            "copier-java": java_client("Copy", self.bootstrap),
        }
        self.copiers, self.kill_at = {}, None

    def program(self, name):
        return python_client("LIBRDKAFKA", name, self.bootstrap)

    def start(self):
        self.pool.start("producer", self.program("produce_librdkafka.py"), INPUT, self.rate)
        for copier in self.copier_commands:
            self.start_copier(copier)
        for protocol in ("v1", "v2"):
            self.pool.start(f"raw-{protocol}", self.program("transact_raw.py"), OUTPUT, protocol)
        for name, rack in (("reader", "-"), ("reader-rack", "rack-2")):
            self.pool.start(name, self.program("read.py"), OUTPUT, "committed", rack)

    def start_copier(self, copier):
        """Starts a copier under a new name, but with the same transactional ID as before."""
        self.copiers[copier] = name = f"{copier}.{self.pool.count}"
        self.pool.start(name, self.copier_commands[copier], copier, GROUP, INPUT, OUTPUT)
        self.kill_at = time.monotonic() + self.random.uniform(*KILL_INTERVAL_S)

    def poll(self):
        for name in self.pool.poll():
            print(f"# {name} exited unexpectedly", flush=True)
        if time.monotonic() > self.kill_at:
            copier = self.random.choice(list(self.copiers))
            if self.copiers[copier] in self.pool.workers:
                self.pool.kill(self.copiers[copier])
            self.start_copier(copier)

    def finish(self):
        self.pool.stop_and_wait(["producer", "raw-v1", "raw-v2"])
        self.run_once("settle", "await_settled.py", GROUP, INPUT, OUTPUT, SETTLE_TIMEOUT_S)
        self.pool.stop_and_wait(self.copiers.values())
        topics = f"{INPUT},{OUTPUT}"
        self.run_once("last", "read_final.py", topics, "committed", FINAL_READ_TIMEOUT_S)
        self.pool.stop_and_wait(["reader", "reader-rack"])

    def run_once(self, name, program, *arguments):
        self.pool.start(name, self.program(program), *arguments)
        self.pool.stop_and_wait([name])

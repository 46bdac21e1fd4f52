"""Sets up the tenants, watches the servers and removes an offender, as the guide describes."""

import os
import re
import shlex
from pathlib import Path

from confluent_kafka.admin import AdminClient, NewTopic
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic, partition_leader
from harness.installed import REPOSITORY
from harness.markdown import code
from harness.security import acl, create_acls, password
from harness.server import http
from harness.systems import Millrace
from harness.tools import connection_options, run, script

from .attacker import LONG_TOPICS

GUIDE = REPOSITORY / "docs" / "operations" / "multi-tenancy.md"
MAX_BROKER_MIB, MAX_GATEWAY_MIB = 1024, 512
# The entries of these pools expire or are evicted, and no command releases them.
EXPIRING_POOLS = re.compile(r"\w+_meters|telemetry_\w+|schema_cache")
HELD = re.compile(r'^millrace_\w*pool_held\{pool="(\w+)",principal="(.*?)"\} (\S+)', re.M)


def peak_memory_mib(server):
    status = Path(f"/proc/{server.process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) // 1024


class Administrator:
    def __init__(self, gateway):
        self.gateway, self.cluster = gateway, gateway.cluster
        listeners = [
            node.settings["millrace.metrics.listener"] for node in self.cluster.nodes.values()
        ]
        self._metrics_urls = [*(f"http://{each}" for each in listeners), gateway.metrics_url]

    def follow_guide(self, heading):
        """Runs the commands in one section of the guide, and returns their output."""
        commands = code(GUIDE, "sh", heading)
        directory = self.cluster.directory
        commands = re.sub(
            r"bin/(\S+\.sh)",
            lambda name: shlex.join(map(str, script(directory, name[1]))),
            commands,
        )
        variables = {
            "ADMIN": " ".join(
                map(str, connection_options(directory, self.cluster.client_config()))
            ),
            "ADMIN_PASSWORD": password("admin"),
            "TENANT_PASSWORD": password("mallory"),
            "GATEWAY": self.gateway.url,
            "METRICS": " ".join(f"{url}/metrics" for url in self._metrics_urls),
            "PATH": f"{Millrace().programs.resolve()}:{os.environ['PATH']}",
            "no_proxy": "*",
        }
        return run(["bash", "-euo", "pipefail", "-c", commands], variables).stdout

    def set_up_tenants(self):
        self.follow_guide("Set up a tenant")
        resources = ("TOPIC", "GROUP", "TRANSACTIONAL_ID")
        own = [acl("alice", resource, "alice-", pattern="PREFIXED") for resource in resources]
        create_acls(self.cluster, *own)
        nodes = list(self.cluster.nodes)
        assignment = [nodes[first:] + nodes[:first] for first in range(len(nodes))]
        topics = ("alice-events", "mallory-events")
        for topic in topics:
            create_topic(self.cluster, topic, len(nodes), replica_assignment=assignment)
        client = AdminClient(self.cluster.client_config())
        for created in client.create_topics([NewTopic(name, 1) for name in LONG_TOPICS]).values():
            created.result(TIMEOUT_S)
        wait_until(
            "the preferred replicas lead",
            lambda: all(
                partition_leader(self.cluster, topic, n - 1).id == n
                for topic in topics
                for n in nodes
            ),
        )

    def pools_held_by(self, principal):
        """Returns the most that a principal holds of each releasable pool on any server."""
        pools = {}
        for url in self._metrics_urls:
            for pool, holder, amount in HELD.findall(http(f"{url}/metrics").decode()):
                if holder == principal and float(amount) and not EXPIRING_POOLS.fullmatch(pool):
                    pools[pool] = max(pools.get(pool, 0), int(float(amount)))
        return pools

    def check_memory(self):
        """Checks the peak resident memory of all servers, and returns a description of it."""
        brokers = [peak_memory_mib(node) for node in self.cluster.nodes.values()]
        gateway = peak_memory_mib(self.gateway)
        peaks = f"peak resident memory in MiB: brokers {brokers}, gateway {gateway}"
        assert max(brokers) <= MAX_BROKER_MIB and gateway <= MAX_GATEWAY_MIB, peaks
        return peaks

    def remove_attacker(self):
        create_topic(self.cluster, "created-during-the-attack")
        self.follow_guide("Deny the offender")
        self.follow_guide("Disconnect a tenant and free its resources")
        try:
            wait_until(
                "the attacker holds nothing",
                lambda: not self.pools_held_by("User:mallory"),
                interval_s=0.5,
            )
        except TimeoutError as error:
            raise TimeoutError(f"{error}: {self.pools_held_by('User:mallory')}") from None
        assert "User:mallory holds nothing" in self.follow_guide("Find the offender")

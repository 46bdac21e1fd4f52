"""Each test has its own servers, so that their peak memory is that of its attacks."""

import os
from contextlib import ExitStack, closing

import pytest
from harness import wait_until
from harness.installed import cargo
from harness.security import SecuredCluster
from harness.systems import Millrace

from .administrator import Administrator
from .attacker import Attacker
from .victim import Victim

# The tenants do not follow a leader that moves. The memory is that of a container of 1 GiB.
SETTINGS = {"millrace.balancer.enabled": "false", "millrace.memory.bytes": 512 << 20}


@pytest.fixture(scope="session")
def optimized_build():
    """Millrace with an optimized broker, unless PROGRAMS selects other binaries.

    The attacks are bound by the broker's CPU time. Three brokers of the quick build need minutes to
    abort the attacker's transactions, so that the guide's commands would time out.
    """
    millrace = Millrace()
    if not os.environ.get("PROGRAMS"):
        cargo("build --locked --profile optimized --package millrace-server --bin millrace")
        millrace.broker = millrace.programs.with_name("optimized") / "millrace"
    return millrace


@pytest.fixture
def start_shared_cluster(start_cluster, start_gateway, optimized_build):
    """Returns a function from a number of brokers to the administrator, attacker and victim."""
    with ExitStack() as attackers:

        def start(nodes):
            cluster = start_cluster(
                SecuredCluster, optimized_build, nodes=nodes, users=["alice"], settings=SETTINGS
            )
            gateway = start_gateway(cluster, registry=True)
            administrator, victim = Administrator(gateway), Victim(gateway)
            administrator.set_up_tenants()
            # These names hash to all four partitions of each coordinator's topic.
            names = [f"alice-{number}" for number in range(4)]
            wait_until(
                "the coordinators have loaded",
                lambda: all(_is_served(victim, name) for name in names),
            )
            victim.use_every_pool()
            return administrator, attackers.enter_context(closing(Attacker(gateway))), victim

        yield start


def _is_served(victim, name):
    return victim.init_producer(name)[0] == victim.join_group(name, "none")["ErrorCode"] == 0

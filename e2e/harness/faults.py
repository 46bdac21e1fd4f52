"""The warnings that common faults cause, as regular expressions. See logs.py.

A group belongs here if several suites inject its fault. A test names the groups of its own faults.
"""

import re

# Every test accepts these reports of a latency, because speed is never an assertion in a test.
SLOW_MACHINE = ('"message":"slow request"', 'log directory stalled or full.*"is_full":false')

# Every test also accepts the alert with which Java closes a TLS connection (JDK-8323517). Only
# debug builds of rustls log it.
JAVA_TLS_CLOSE = ("TLS alert warning received.*UserCanceled",)

# The brokers of a new cluster do not begin to listen at the same moment.
CLUSTER_STARTING = (
    "cannot reach broker",
    "suppressed log lines about peer connections",
    "no broker found at an address in controller.quorum.bootstrap.servers",
    "waiting for the metadata quorum to elect a leader and admit this broker",
    "waiting for all initial controllers before bootstrapping a new cluster",
    "join request rejected; retrying.*another membership change has not been applied yet",
)

# A broker of a larger cluster is killed or stopped, and perhaps started again.
BROKER_DOWN = (
    *CLUSTER_STARTING,
    "broker disconnected",
    "broker is sick.*stale_metadata",
    "connection closed.*this broker's metadata is stale",
    "truncating the torn tail of the log",
    "cannot write transaction markers to all partitions",
    "inbound connection from broker failed",
    "outbound connection to broker closed",
    "closing inter-broker connection after a failed handshake.*(reset|closed|eof|Broken pipe)",
    "leaders stepped down because a majority of their replicas did not respond",
    r"cannot campaign at term \d+ since there are still \d+ pending configuration changes",
)

# A broker cannot reach its peers, while clients still reach it.
BROKER_CUT_OFF = (*BROKER_DOWN, "broker is sick")

# A broker returns with an empty log directory.
DISK_REPLACED = (
    *BROKER_DOWN,
    "replicas were lost with their log directory",
    "broker rejoined with a new directory",
)

# Replicas move while a broker that takes part in the move, or the active controller, is down.
MOVE_INTERRUPTED = (
    "cannot move all replicas off a draining or dead broker",
    "reassignments are blocked",
    "cannot record (the completion of a reassignment|created replicas in the metadata)",
    "snapshot transfer to a follower failed",
)

# A move is cancelled or redirected while its target receives the records.
MOVE_CANCELLED = ("snapshot transfer to a follower failed",)

# A partition continues from one replica after a recovery, an unclean election or an adoption.
SOLE_VOTER = ("continuing as the only voter after an unclean election",)

# A running broker is removed from the cluster, and exits.
BROKER_DECOMMISSIONED = (*BROKER_DOWN, "was decommissioned")

# The store for tiered storage is down, hangs, or rejects the brokers' credentials.
BUCKET_UNAVAILABLE = (r"tiered storage: .*(\((unavailable|denied)\)|no response from)",)

# A broker of a mirror's source or target is down or unreachable.
COPIER_INTERRUPTED = ('^(?=.*"target":"millrace_(mirror|client)).*; retrying',)

# A client sends a request on a connection whose credential is no longer valid.
USER_DELETED = ("the user's SCRAM credential has been deleted",)
CERTIFICATE_WITHDRAWN = ("client's certificate has been (revoked|removed from the truststore)",)

TWO_REPLICAS = ("topic has replication factor 2",)


def ignored_settings(*names):
    """Matches the warning at startup about a setting that only Apache Kafka needs."""
    return f'"setting":"({"|".join(map(re.escape, names))})","from"'

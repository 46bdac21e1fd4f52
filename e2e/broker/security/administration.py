"""Administrative changes, made as the super user "admin"."""

import base64
import time
import uuid

from confluent_kafka.admin import (
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.security import password, sasl_login

from .raw_client import NONE, connect, is_accepted

BROKER_RESOURCE = 4

# A new partition normally has its preferred leader long before this.
FIRST_ELECTION_S = 5


def request(cluster, api, version, body, node=None):
    with connect(cluster.client_config(node=node)) as connection:
        return connection.request(api, version, body)


def new_topic(cluster, prefix):
    """Creates a topic in which node N leads partition N - 1, and returns its unique name."""
    name = f"{prefix}.{uuid.uuid4().hex[:8]}"
    ids = list(cluster.nodes)
    replicas = [{"PartitionIndex": n, "BrokerIds": ids[n:] + ids[:n]} for n in range(len(ids))]
    topic = {"Name": name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": replicas}

    def is_created():
        response = request(cluster, "CreateTopics", 5, {"Topics": [topic]})
        return response["Topics"][0]["ErrorCode"] == NONE

    # The assignment is invalid until all brokers have registered.
    wait_until(f"{name} is created", is_created)
    for node in cluster.nodes.values():
        _wait_until_leading(cluster, node, name)
    return name


def _wait_until_leading(cluster, node, topic):
    partitions = [{"PartitionIndex": node.id - 1, "Timestamp": -1}]
    body = {"ReplicaId": -1, "Topics": [{"Name": topic, "Partitions": partitions}]}
    with connect(cluster.client_config(node=node)) as connection:

        def is_leading():
            response = connection.request("ListOffsets", 6, body)
            return response["Topics"][0]["Partitions"][0]["ErrorCode"] == NONE

        def elect_unless_leading():
            if is_leading():
                return True
            # After a pause of the machine's disk, the node would wait minutes for a rebalance.
            if time.monotonic() > elect_at:
                chosen = [{"Topic": topic, "Partitions": [node.id - 1]}]
                request(cluster, "ElectLeaders", 2, {"TopicPartitions": chosen, "TimeoutMs": 5000})
            return False

        elect_at = time.monotonic() + FIRST_ELECTION_S
        wait_until(f"node {node.id} leads its partition of {topic}", elect_unless_leading)


def create_user(cluster, user):
    set_password(cluster, user, password(user))


def set_password(cluster, user, text):
    info = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    _alter_user(cluster, UserScramCredentialUpsertion(user, info, text.encode()))
    wait_for_login(cluster, sasl_login(user) | {"sasl.password": text})


def delete_user(cluster, user):
    _alter_user(cluster, UserScramCredentialDeletion(user, ScramMechanism.SCRAM_SHA_512))
    wait_for_login(cluster, sasl_login(user), accepted=False)


def _alter_user(cluster, alteration):
    admin = AdminClient(cluster.client_config())
    admin.alter_user_scram_credentials([alteration])[alteration.user].result(TIMEOUT_S)


def create_token(connection, **fields):
    """Creates a delegation token as the connection's user, and returns the login with it."""
    body = {"OwnerPrincipalType": None, "OwnerPrincipalName": None} | fields
    token = connection.request("CreateDelegationToken", 3, body)
    assert token["ErrorCode"] == NONE
    secret = base64.b64encode(token["Hmac"]).decode()
    return sasl_login(token["TokenId"]) | {"sasl.password": secret, "tokenauth": True}


def wait_for_login(cluster, login, listener="CLIENT", accepted=True):
    """Waits until every node accepts, or rejects, new connections with this login."""
    configs = [cluster.client_config(login, listener, node) for node in cluster.nodes.values()]
    wait_until(
        f"every node {'accepts' if accepted else 'rejects'} a login on {listener}",
        lambda: all(is_accepted(config) == accepted for config in configs),
    )


def alter_broker(cluster, node, settings):
    """Sets dynamic broker configs, and returns the result for the broker resource."""
    configs = [{"Name": name, "Value": str(value)} for name, value in settings.items()]
    resource = {"ResourceType": BROKER_RESOURCE, "ResourceName": str(node.id), "Configs": configs}
    response = request(cluster, "IncrementalAlterConfigs", 1, {"Resources": [resource]}, node)
    return response["Responses"][0]

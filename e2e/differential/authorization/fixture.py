"""The clients and resources of one case group, and the form in which responses are compared.

Resources are identified by labels. A resource's real name is its label with a prefix that is
unique to the broker, the run and the case group. Responses are compared with the labels.
"""

import hashlib
import itertools
import uuid

from compare import error_codes
from protocol import NO_RESPONSE, batch
from side import READY_TIMEOUT_S, Side
from transaction_client import RETRIABLE, await_coordinators, poll, succeeded

from .acls import MATCH_ALL

# The first of these fields that is set identifies a list item.
KEY_FIELDS = (
    *("Name", "Topic", "TopicName", "GroupId", "TransactionalId", "Key", "User", "TopicLabel"),
    *("PartitionIndex", "Index", "Partition", "PartitionId", "Mechanism"),
)
ACL_FIELDS = ("ResourceType", "ResourceName", "PatternType")
ACL_FIELDS += ("Principal", "Host", "Operation", "PermissionType")
BARRIER_VALUES = itertools.count(1_000_000_000)


def plain_token(user):
    return f"\0{user}\0{user}-password".encode()


class Client(Side):
    """A connection that is authenticated with SASL/PLAIN. `index` is unique in its case group."""

    def __init__(self, side, user, index=0):
        super().__init__(side.protocol, side.sasl_addresses[0], side.tag, side.run_id)
        self.user, self.index = user, index
        self.log_in()

    def log_in(self):
        for api, body in (
            ("SaslHandshake", {"Mechanism": "PLAIN"}),
            ("SaslAuthenticate", {"AuthBytes": plain_token(self.user)}),
        ):
            self.connection.send(self.protocol.request(api, 1, body))
            data = self.connection.receive()
            response = (
                data if isinstance(data, str) else self.protocol.decode_response(api, 1, data)
            )
            assert succeeded(response), f"{self.address} rejected {self.user}: {response}"

    def reconnect(self):
        super().reconnect()
        self.log_in()


class Fixture:
    """Starts a case group without any ACL. `admin` is a super user."""

    def __init__(self, side, scope):
        self.side, self.admin = side, Client(side, "admin")
        self.admin.run_id += f"-{scope}"
        self.name = self.admin.name
        await_coordinators(self.admin)
        self.set_acls([])

    def send(self, client, api, version, body):
        """Sends a request, retries it while a coordinator is busy, and returns the response."""
        response = poll(
            lambda: client.request(api, version, body),
            lambda response: not set(error_codes(response)) & set(RETRIABLE),
        )
        assert response != NO_RESPONSE, f"{client.address} did not respond to {api} v{version}"
        return response

    def prepare(self, api, version, body):
        """Sends a request that must succeed, as the super user."""
        return self.prepare_as(self.admin, api, version, body)

    def prepare_as(self, client, api, version, body):
        response = self.send(client, api, version, body)
        assert succeeded(response), f"{client.address} rejected {api}: {response}"
        return response

    def compared(self, client, api, version, body):
        return self.comparable(self.send(client, api, version, body))

    def state(self, name, api, version, body, view=lambda response: response):
        """Returns a case with what the super user sees, which shows the effects of requests."""
        self.barrier()
        return name, view(self.compared(self.admin, api, version, body)), None

    def barrier(self):
        """Waits until the broker has applied all metadata changes, by changing a client quota.

        Kafka publishes the ACLs of a metadata update after its quotas. The first change is
        therefore completely applied only when the second one is visible.
        """
        entity = [{"EntityType": "client-id", "EntityName": "barrier"}]
        query = {"Components": [{"EntityType": "client-id", "MatchType": 0, "Match": "barrier"}]}
        for value in itertools.islice(BARRIER_VALUES, 2):
            quota = {"Key": "producer_byte_rate", "Value": value}
            self.prepare("AlterClientQuotas", 1, {"Entries": [{"Entity": entity, "Ops": [quota]}]})

            def is_visible(response, quota=quota):
                return any(quota in entry["Values"] for entry in response["Entries"])

            response = poll(
                lambda: self.prepare("DescribeClientQuotas", 1, query), is_visible, READY_TIMEOUT_S
            )
            assert is_visible(response), f"{self.admin.address} did not apply a metadata change"

    def set_acls(self, acls):
        self.prepare("DeleteAcls", 3, {"Filters": [MATCH_ALL]})
        if acls:
            self.prepare("CreateAcls", 3, {"Creations": acls})
        self.barrier()

    def create_topics(self, *labels, partitions=1, records=0):
        for label in labels:
            self.admin.create(label, partitions, retention_ms=-1, segment_ms=2**62)
            if records:
                data = [{"Index": i, "Records": batch([b"x"] * records)} for i in range(partitions)]
                topics = [{"Name": self.name(label), "PartitionData": data}]
                self.prepare("Produce", 9, {"Acks": -1, "TimeoutMs": 30_000, "TopicData": topics})

    def topic_id(self, label):
        """Returns a topic's id. A topic that was not created gets an id that no topic has."""
        return self.admin.ids.setdefault(label, hashlib.sha256(label.encode()).digest()[:16])

    def topics(self, labels, name_field="Name", with_id=False, **fields):
        """Returns the topic entries of a request. Labels that start with `__` are real names."""
        return [
            {name_field: label if label.startswith("__") else self.name(label), **fields}
            | ({"TopicId": self.topic_id(label)} if with_id else {})
            for label in labels
        ]

    def comparable(self, value):
        """Replaces names and topic ids with labels, and lists with maps, since their order varies.

        Error messages are removed, and so are the listed resources of other case groups.
        """
        if isinstance(value, str):
            return value.replace(self.name(""), "")
        if isinstance(value, list):
            items = [self.comparable(item) for item in value]
            items = [item for item in items if not str(key_of(item)).startswith("diff-")]
            by_key = {key_of(item): item for item in items}
            return items if None in by_key or len(by_key) < len(items) else by_key
        if not isinstance(value, dict):
            return value
        fields = {k: self.comparable(v) for k, v in value.items() if not k.endswith("ErrorMessage")}
        if "TopicId" in fields:
            topic_id = uuid.UUID(fields["TopicId"]).bytes
            fields["TopicLabel"] = next((k for k, v in self.admin.ids.items() if v == topic_id), "")
        for field in ("MemberId", "Leader"):
            if fields.get(field):
                fields[field] = "<member id>"
        if "Records" in fields:
            fields["Records"] = len(fields["Records"] or b"")
            fields["AbortedTransactions"] = len(fields["AbortedTransactions"] or ())
        if fields.get("SubscribedTopicNames"):
            fields["SubscribedTopicNames"].sort()
        return fields


def key_of(item):
    if not isinstance(item, dict):
        return None
    if "ResourceName" in item or "Principal" in item:
        name = item.get("ResourceName", "")
        if name.startswith("diff-"):
            return name
        return "/".join(str(item[field]) for field in ACL_FIELDS if field in item)
    return next((str(item[f]) for f in KEY_FIELDS if item.get(f) not in (None, "")), None)

"""The clients and resources of one test, and the form in which responses are compared.

Resources are identified by labels. A resource's real name is its label with a prefix that is
unique to the test. Responses are compared with the labels.
"""

import hashlib
import uuid

from harness.protocol import NO_RESPONSE, batch

from ..broker import NAME_PREFIX, BrokerClient
from ..cases import Case
from ..errors import succeeded
from ..transactions import wait_for_coordinators
from .acls import MATCH_ALL

# The first of these fields that is set identifies a list item.
KEY_FIELDS = (
    *("Name", "Topic", "TopicName", "GroupId", "TransactionalId", "Key", "User", "TopicLabel"),
    *("PartitionIndex", "Index", "Partition", "PartitionId", "Mechanism"),
)
ACL_FIELDS = ("ResourceType", "ResourceName", "PatternType")
ACL_FIELDS += ("Principal", "Host", "Operation", "PermissionType")


def plain_token(user):
    return f"\0{user}\0{user}-password".encode()


class Client(BrokerClient):
    """A connection that is authenticated with SASL/PLAIN. `index` is unique in its test."""

    def __init__(self, broker, user, index=0):
        self.user, self.index = user, index
        super().__init__(broker.node, broker.scope, broker.cleanup, "CLIENT")

    def connect(self):
        super().connect()
        for api, body in (
            ("SaslHandshake", {"Mechanism": "PLAIN"}),
            ("SaslAuthenticate", {"AuthBytes": plain_token(self.user)}),
        ):
            self.connection.send(self.protocol.request(api, 1, body))
            data = self.connection.receive()
            response = (
                data if isinstance(data, str) else self.protocol.decode_response(api, 1, data)
            )
            assert succeeded(response), f"{self} rejected {self.user}: {response}"


class Sandbox:
    """Starts a test without any ACL. `admin` is a super user."""

    def __init__(self, broker):
        self.broker, self.admin = broker, Client(broker, "admin")
        self.name = self.admin.name
        wait_for_coordinators(self.admin)
        self.set_acls([])

    def send(self, client, api, version, body):
        """Sends a request, retries it while a coordinator is busy, and returns the response."""
        response = client.request_with_retries(api, version, body)
        assert response != NO_RESPONSE, f"{client} did not respond to {api} v{version}"
        return response

    def prepare(self, api, version, body):
        """Sends a request that must succeed, as the super user."""
        return self.prepare_as(self.admin, api, version, body)

    def prepare_as(self, client, api, version, body):
        response = self.send(client, api, version, body)
        assert succeeded(response), f"{client} rejected {api}: {response}"
        return response

    def compared(self, client, api, version, body):
        return self.comparable(self.send(client, api, version, body))

    def state(self, name, api, version, body, view=lambda response: response):
        """Returns a case with what the super user sees, which shows the effects of requests."""
        self.admin.wait_for_metadata()
        return Case(name, view(self.compared(self.admin, api, version, body)))

    def set_acls(self, acls):
        self.prepare("DeleteAcls", 3, {"Filters": [MATCH_ALL]})
        if acls:
            self.prepare("CreateAcls", 3, {"Creations": acls})
        self.admin.wait_for_metadata()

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

        Error messages are removed, and so are the listed resources of other tests.
        """
        if isinstance(value, str):
            return value.replace(self.name(""), "")
        if isinstance(value, list):
            items = [self.comparable(item) for item in value]
            items = [item for item in items if not str(key_of(item)).startswith(NAME_PREFIX)]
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
        if "AbortedTransactions" in fields:
            fields["AbortedTransactions"] = len(fields["AbortedTransactions"] or ())
        if fields.get("SubscribedTopicNames"):
            fields["SubscribedTopicNames"].sort()
        return fields


def key_of(item):
    if not isinstance(item, dict):
        return None
    if "ResourceName" in item or "Principal" in item:
        name = item.get("ResourceName", "")
        if name.startswith(NAME_PREFIX):
            return name
        return "/".join(str(item[field]) for field in ACL_FIELDS if field in item)
    return next((str(item[f]) for f in KEY_FIELDS if item.get(f) not in (None, "")), None)

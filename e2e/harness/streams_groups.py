"""A member of a streams group that sends raw requests, so that a test needs no Kafka Streams."""

from contextlib import contextmanager, suppress

from .share_groups import set_group_config
from .wait import wait_until
from .wire_client import GROUP_KEY, WireClient

ROLES = ("ActiveTasks", "StandbyTasks", "WarmupTasks")
# With these broker settings, a member learns of new tasks within half a second.
FAST_TASK_ASSIGNMENT = {
    "group.streams.heartbeat.interval.ms": 500,
    "group.streams.min.heartbeat.interval.ms": 500,
    "group.streams.assignment.interval.ms": 0,
    "group.streams.initial.rebalance.delay.ms": 0,
}


def subtopology(number, sources=(), **fields):
    return {"SubtopologyId": str(number), "SourceTopics": list(sources)} | fields


def word_count(group, *sources):
    """Returns a subtopology that repartitions the sources, and one that has a state store."""
    words = {"Name": f"{group}-words-repartition"}
    compacted = {"Key": "cleanup.policy", "Value": "compact"}
    counts = {"Name": f"{group}-counts-changelog", "TopicConfigs": [compacted]}
    return [
        subtopology(0, sources, RepartitionSinkTopics=[words["Name"]]),
        subtopology(1, RepartitionSourceTopics=[words], StateChangelogTopics=[counts]),
    ]


def join_request(group, member, subtopologies):
    return dict.fromkeys(ROLES, ()) | {
        "GroupId": group,
        "MemberId": member,
        "ProcessId": f"{member}-process",
        "RebalanceTimeoutMs": 60_000,
        "Topology": {"Subtopologies": subtopologies},
        "ClientTags": [],
    }


class StreamsMember:
    """Accepts every assignment at once. `send` takes a heartbeat and returns its response."""

    def __init__(self, send, join):
        self._send = send
        self._join = join
        self.identity = {field: join[field] for field in ("GroupId", "MemberId")}
        self.epoch = 0
        self.tasks = dict.fromkeys(ROLES, ())

    def heartbeat(self, **fields):
        body = self.identity | self.tasks if self.epoch else self._join
        response = self._send(body | {"MemberEpoch": self.epoch} | fields)
        if not response["ErrorCode"]:
            self.epoch = response["MemberEpoch"]
            self.tasks |= {role: response[role] for role in ROLES if response[role] is not None}
        return response

    def count(self, role="ActiveTasks"):
        return sum(len(tasks["Partitions"]) for tasks in self.tasks[role])

    def wait_for_tasks(self):
        def has_tasks():
            with suppress(OSError):
                self.heartbeat()
            return self.count()

        wait_until(f"{self.identity} has active tasks", has_tasks)


@contextmanager
def running_word_count(bootstrap, group, *sources):
    """Keeps the member `thread` in a group, with all tasks, for at most one session timeout."""
    set_group_config(bootstrap, group, {"streams.initial.rebalance.delay.ms": 0})

    def send(body):
        client = WireClient(bootstrap)
        return client.to_coordinator(GROUP_KEY, group, "StreamsGroupHeartbeat", 0, body)

    member = StreamsMember(send, join_request(group, "thread", word_count(group, *sources)))
    member.wait_for_tasks()

    def has_leaders():
        client = WireClient(bootstrap)
        with suppress(OSError):
            partitions = client.partitions(f"{group}-words-repartition")
            return [client.end_offset(partition, read_committed=False) for partition in partitions]

    wait_until("the repartition topic has leaders", has_leaders)
    yield
    assert not member.heartbeat(MemberEpoch=-1)["ErrorCode"]

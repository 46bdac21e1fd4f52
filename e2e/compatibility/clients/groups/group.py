"""A consumer group with its topics and members, the events that change it, and its invariants."""

import itertools
import signal
import uuid
from contextlib import ExitStack, closing

from harness import wait_until

from .admin_client import AdminClient, AdminError
from .history import History
from .member import TIMEOUT_S, Member
from .producer import BackgroundProducer

SESSION_MS = 6_000
# A static member must be able to restart within its session, even on a busy machine.
STATIC_SESSION_MS = 60_000


def wait_until_resolved(description, find_problem):
    """Polls until `find_problem` returns nothing. A timeout reports the last problem."""
    problem = None

    def is_resolved():
        nonlocal problem
        try:
            problem = find_problem()
        except AdminError as error:
            # The group does not exist yet, or the broker is still loading it.
            problem = error
        return not problem

    try:
        wait_until(description, is_resolved, TIMEOUT_S, interval_s=0.2)
    except TimeoutError as error:
        raise AssertionError(f"{error}: {problem}") from None


class Group(ExitStack):
    """Tests name topics by a label such as "orders". A partition is the string "TOPIC:NUMBER"."""

    def __init__(self, broker, commands, directory):
        super().__init__()
        self._broker, self._commands, self._directory = broker, commands, directory
        self.id = f"group-{uuid.uuid4().hex[:8]}"
        self.admin = self.enter_context(closing(AdminClient(commands["admin"], broker.address)))
        # The labels of the topics to which new members subscribe.
        self.subscription = ["orders"]
        # The members that the coordinator must know, by name.
        self.members = {}
        self._producers, self._history = {}, History()

    def topic(self, label):
        return f"{self.id}-{label}"

    def partitions(self):
        return {
            f"{topic}:{number}"
            for topic, producer in self._producers.items()
            for number in range(producer.partition_count)
        }

    def describe(self):
        return self.admin.describe(self.id)

    def create_topic(self, label, partitions):
        topic = self.topic(label)
        self.admin.create(topic, partitions)
        self._producers[topic] = BackgroundProducer(self._broker.address, topic, partitions)
        self.callback(self._producers[topic].stop)

    def grow_topic(self, label, partitions):
        self.admin.grow(self.topic(label), partitions)
        self._producers[self.topic(label)].grow(partitions)

    def delete_topic(self, label):
        """Deletes a topic, and waits until it has neither owners nor committed offsets."""
        deleted = self._producers.pop(self.topic(label)).finish().keys()
        self.admin.delete(self.topic(label))
        self.wait_until_stable()
        wait_until_resolved("the offsets are deleted", lambda: deleted & self._offsets().keys())

    def keep_only_orders(self):
        """Prepares for a new leader: KafkaJS assigns only the topics that it reads itself."""
        self.subscription = ["orders"]
        if self.topic("temporary") in self._producers:
            self.delete_topic("temporary")

    def start_member(self, config, name):
        """Starts a member's process, without expecting that the coordinator admits it."""
        # KafkaJS exits when a subscribed topic is deleted, and a franz-go leader keeps assigning
        # the topic, so these two read only the topic that stays.
        labels = ["orders"] if config.library in ("kafkajs", "franz-go") else self.subscription
        if config.by_regex:
            topics = f"^{self.id}-({'|'.join(labels)})"
        else:
            topics = ",".join(map(self.topic, labels))
        arguments = [self._broker.address, self.id, name, topics, config.assignor]
        if config.is_static:
            arguments += [str(STATIC_SESSION_MS), f"instance-{config.library}"]
        else:
            arguments += [str(SESSION_MS), "-"]
        command = [*self._commands[config.library], *arguments]
        member = Member(name, config, command, self._directory / f"{name}.log", self._history)
        self.callback(member.kill)
        return member

    def join(self, config, wait=True):
        """Adds a member with the first free name of the form LIBRARY-PROTOCOL-NUMBER."""
        names = (f"{config.library}-{config.protocol}-{number}" for number in itertools.count())
        name = next(name for name in names if name not in self.members)
        self.members[name] = self.start_member(config, name)
        if wait:
            self.wait_until_stable()
        return self.members[name]

    def join_incrementally(self, config):
        """Adds a member, and checks that the others release only the partitions that move."""
        before = [(other, other.assigned, len(other.revoked)) for other in self.members.values()]
        self.join(config)
        for other, owned, revocations in before:
            assert other.assigned.isdisjoint(set().union(*other.revoked[revocations:])), other.name
            assert other.assigned <= owned, other.name
            assert other.lost == [], other.name

    def leave(self, name):
        """Closes a member, which the coordinator must remove at once unless it is static."""
        member = self.members.pop(name)
        member.leave()
        is_listed = name in [listed.client_id for listed in self.describe().members]
        assert is_listed == member.config.is_static

    def kill(self, name):
        """Kills a member, which the coordinator must keep until its session expires."""
        member = self.members.pop(name)
        member.kill()
        assert member.id in [listed.member_id for listed in self.describe().members]

    def replace(self, name, stop):
        """Stops a member with `leave` or `kill`, and restarts it after the rebalance."""
        config = self.members[name].config
        stop(name)
        self.wait_until_stable()
        self.join(config)

    def pause_until_evicted(self, name):
        """Pauses a member until the others have taken over, and waits until it has rejoined."""
        member = self.members.pop(name)
        member.process.send_signal(signal.SIGSTOP)
        self.wait_until_stable()
        self.members[name] = member
        member.process.send_signal(signal.SIGCONT)
        self.wait_until_stable()

    def restart_broker(self, shutdown):
        if shutdown == "kill":
            self._broker.kill()
        else:
            self._broker.stop()
        self._broker.start()

    def wait_until_stable(self):
        """Waits until each partition has one owner, on which coordinator and members agree."""
        wait_until_resolved("the group is stable", self._find_instability)

    def assert_healthy(self):
        """Checks that the group becomes stable, reads every partition, and has a valid history."""
        self.wait_until_stable()
        read_count = self._history.read_count
        before = {partition: read_count(partition) for partition in self.partitions()}
        wait_until_resolved(
            "new records are read from every partition",
            lambda: [
                partition for partition in before if read_count(partition) == before[partition]
            ],
        )
        self._assert_valid_history()

    def drain(self):
        """Stops the writes, checks that all are read and committed, and closes the members."""
        ends = {}
        for producer in self._producers.values():
            ends |= producer.finish()
        wait_until_resolved("all is committed", lambda: ends.items() - self._offsets().items())
        wait_until_resolved("all is reported as read", lambda: self._history.unread(ends))
        commits = self.admin.offsets(self.id)
        assert {commits[partition].metadata[:3] for partition in ends} == {"by "}
        self._assert_valid_history()
        while self.members:
            self.members.pop(next(iter(self.members))).leave()
        self._assert_valid_history()

    def _offsets(self):
        commits = self.admin.offsets(self.id)
        return {partition: commit.offset for partition, commit in commits.items()}

    def _assert_valid_history(self):
        assert self._history.ownership_conflicts() == []
        assert self._history.lost_commits() == []
        acknowledged, stored = self._history.last_commits(), self._offsets()
        for partition in self.partitions() & acknowledged.keys():
            assert stored.get(partition, -1) >= acknowledged[partition], partition

    def _find_instability(self):
        for member in self.members.values():
            assert member.process.poll() is None, f"{member.name} exited, see {self._directory}"
        group = self.describe()
        if group.state != "Stable":
            return f"the group is {group.state}"
        names = sorted(listed.client_id for listed in group.members)
        if names != sorted(self.members):
            return f"the members are {names} instead of {sorted(self.members)}"
        owned = [partition for listed in group.members for partition in listed.owned]
        assert len(owned) == len(set(owned)), f"a partition has two owners: {group}"
        if difference := set(owned) ^ self.partitions():
            return f"these partitions are unassigned or should not exist: {difference}"
        for listed in group.members:
            member = self.members[listed.client_id]
            if member.assigned != listed.owned:
                return f"{member.name} reports {member.assigned} instead of {listed.owned}"
            assert listed.protocol in (None, member.config.protocol), member.name
        return None

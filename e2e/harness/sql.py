"""Runs bin/millrace-sql.sh. Each start takes several seconds, so tests use few."""

import re
from typing import NamedTuple

from .admin import Admin
from .installed import REPOSITORY
from .program import Program
from .systems import FAST_FRAMEWORK_STARTUP
from .tables import TableReader
from .tools import connection_options, run
from .wait import wait_until

LAUNCHER = REPOSITORY / "bin" / "millrace-sql.sh"
GUIDE = REPOSITORY / "docs" / "guides" / "stream-processing.md"
EXIT_TIMEOUT_S = 240
# A heap of fixed size needs fewer garbage collections during the startup.
JAVA_OPTIONS = ("-Xms1G", "-Xmx1G", *FAST_FRAMEWORK_STARTUP.split())


class Summary(NamedTuple):
    """The counters in the last line of a job."""

    read: int
    written: int
    late: int
    skipped: int
    restarts: int


class Transaction(NamedTuple):
    id: str
    coordinator: int
    state: str


def transactions(cluster):
    """Lists the cluster's transactions. The tool may fail while a coordinator is loading."""
    command = Admin(cluster).command("kafka-transactions.sh", "list")
    table = wait_until("the transactions are listed", lambda: run(command, check=False).stdout)
    rows = [line.split() for line in table.strip().splitlines()[1:]]
    return [Transaction(name, int(coordinator), state) for name, coordinator, _, state in rows]


def open_transactions(cluster):
    return [transaction for transaction in transactions(cluster) if transaction.state == "Ongoing"]


class SqlProcess(Program):
    """One run of millrace-sql.sh. Its messages are in the log."""

    # False once the test has killed the process or expects an error.
    must_succeed = True

    def log(self):
        return self.log_path.read_text(errors="replace")

    def assert_no_failure(self):
        has_failed = self.must_succeed and self.process.poll()
        assert not has_failed, f"millrace-sql.sh failed:\n{self.log()}"

    def kill(self):
        self.must_succeed = False
        super().kill()

    def succeed(self):
        """Waits for the exit code 0, and returns the messages."""
        self.wait(EXIT_TIMEOUT_S)
        return self.log()

    def fail(self):
        """Waits for the exit code 1, and returns the messages."""
        self.must_succeed = False
        assert self.process.wait(EXIT_TIMEOUT_S) == 1, self.log()
        return self.log()

    def finish(self):
        """Waits until a bounded job has finished, and returns its summary."""
        return self._summary("finished")

    def stop(self):
        """Stops the job with SIGTERM, and returns its summary."""
        self.process.terminate()
        summary = self._summary("stopped")
        assert "without a savepoint" not in self.log()
        return summary

    def _summary(self, outcome):
        line = re.search(rf"^Job \S+ {outcome}: (.*)", self.succeed(), re.M)
        assert line, f"the job has not {outcome}:\n{self.log()}"
        counters = dict(re.findall(r"(\w+)=(\d+)", line[1]))
        return Summary(*(int(counters[name]) for name in Summary._fields))


class SqlRunner:
    """Starts processes that share a cluster and a checkpoint directory.

    `config` holds the librdkafka settings of a client of a secured cluster.
    """

    def __init__(self, cluster, directory, config=None):
        self.cluster, self.directory = cluster, directory
        self.checkpoints = directory / "checkpoints"
        # A killed process leaves its temporary files behind.
        temporary = directory / "tmp"
        temporary.mkdir(parents=True)
        self.java_options = [*JAVA_OPTIONS, f"-Djava.io.tmpdir={temporary}"]
        self._connection = ["--bootstrap-server", cluster.bootstrap]
        if config:
            self._connection = connection_options(directory, config)
        self._processes, self._readers = [], []

    def command(self, *options):
        environment = ["env", "JAVA_OPTS=" + " ".join(self.java_options)]
        options = [*self._connection, "--checkpoint-dir", self.checkpoints, *options]
        return list(map(str, [*environment, LAUNCHER, *options]))

    def spawn(self, *options):
        path = self.directory / f"run-{len(self._processes) + 1}"
        self._processes.append(SqlProcess(self.command(*options), path))
        return self._processes[-1]

    def start(self, script, *options, name="job"):
        """Runs the text `script` from the file NAME.sql."""
        path = self.directory / f"{name}.sql"
        path.write_text(script)
        return self.spawn("--file", path, *options)

    def reader(self, topic):
        """Waits until a topic exists, and returns a reader whose waits end if a process fails."""
        self._readers.append(TableReader(self.cluster, topic, self))
        return self._readers[-1]

    def assert_no_failure(self):
        for process in self._processes:
            process.assert_no_failure()

    def close(self):
        """Kills the processes, and adds their messages and Flink's log to a failure's report."""
        for process in self._processes:
            process.kill()
        for reader in self._readers:
            reader.close()
        for path in [*sorted(self.directory.glob("*.log")), *self.checkpoints.glob("*.log")]:
            print(f"--- {path}\n{path.read_text(errors='replace')[-4000:]}")

"""The JVM that runs Kafka's tests. Worker.java in services/kafka-tests describes the requests."""

import os
import shutil
import signal
import subprocess
from contextlib import suppress
from typing import NamedTuple

from harness.installed import REPOSITORY, cached, execute, service_class_path
from harness.systems import FAST_FRAMEWORK_STARTUP

PACKAGE = "dev.millrace.kafkatests"
JAVA = ["java", "-Xms256M", "-Xmx1G", "-XX:+UseSerialGC", *FAST_FRAMEWORK_STARTUP.split()]
SETTINGS_PAGE = REPOSITORY / "docs" / "reference" / "settings.md"


class Result(NamedTuple):
    test: str
    outcome: str
    seconds: str
    details: str


def system_options(system):
    """Builds the adapter, and returns the JVM options that make the tests use `system`."""
    class_path = service_class_path("kafka-tests", profile="kafka-tests")
    if system.name == "kafka":
        return ["-cp", class_path]

    def patch(directory):
        execute(*JAVA, "-cp", class_path, f"{PACKAGE}.patches.Patcher", directory)

    patched_classes = cached("kafka-tests-patches", [class_path], patch)
    return [
        f"--class-path={patched_classes}:{class_path}",
        f"-Dmillrace.programs={system.programs}",
        f"-Dmillrace.settings={SETTINGS_PAGE}",
    ]


class Worker:
    """Starts its JVM on demand, and keeps it for later requests."""

    def __init__(self, system, directory):
        self._options = system_options(system)
        self._data = directory / "data"
        self._log_path = directory / "worker.log"
        self._process = None

    def methods(self, kafka_class):
        return list(self._request("list", kafka_class.full_name))

    def run(self, kafka_class, methods, skipped, directory):
        """Yields the `Result` of each test as soon as the test ends."""
        # A test that is expected to fail is lenient too, so that it gets as far as it can.
        lenient = list(kafka_class.expected)
        lists = map(",".join, (methods, skipped, lenient))
        for line in self._request("run", kafka_class.full_name, directory, *lists):
            yield Result(*line.split("\t"))

        # A failed test can leak a client, and Kafka's harness would blame the next class for it.
        if list(self._request("leaks")):
            self.kill()

    def kill(self):
        """Kills the JVM and its brokers."""
        if self._process:
            with self._process, suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process = None
            shutil.rmtree(self._data, ignore_errors=True)

    def _start(self):
        self._data.mkdir(exist_ok=True)
        properties = [f"-Djava.io.tmpdir={self._data}", "-Djava.net.preferIPv4Stack=true"]
        with self._log_path.open("a") as log:
            self._process = subprocess.Popen(
                [*JAVA, *properties, *self._options, f"{PACKAGE}.Worker"],
                cwd=self._data,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                errors="replace",
                process_group=0,
            )

    def _request(self, *fields):
        if not self._process:
            self._start()
        try:
            print(*fields, sep="\t", file=self._process.stdin, flush=True)
            while (line := self._process.stdout.readline()) != "\n":
                assert line, f"the JVM has exited, see {self._log_path}"
                yield line.removesuffix("\n")
        except BaseException:
            # The rest of this reply would be mistaken for the next one.
            self.kill()
            raise

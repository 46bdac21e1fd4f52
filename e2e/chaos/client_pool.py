"""Starts, monitors and stops the client processes."""

import os
import subprocess
import time

HERE = os.path.dirname(os.path.abspath(__file__))
# A stopping producer waits for the outcome of its pending records, so this must exceed the longest
# delivery timeout plus a request timeout.
STOP_TIMEOUT_S = 150


def python_client(library, program, bootstrap):
    return [os.environ[f"PYTHON_{library}"], os.path.join(HERE, "clients", program), bootstrap]


def java_client(main_class, bootstrap):
    return [
        "java",
        "-Xmx64M",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        f"-Dlog4j2.configurationFile={os.path.join(HERE, '..', 'peers', 'log4j2-tools.yaml')}",
        "-cp",
        os.environ["CHAOS_CLASSES"] + ":" + os.path.join(os.environ["KAFKA_JARS"], "*"),
        main_class,
        bootstrap,
    ]


class ClientPool:
    def __init__(self, results):
        self.journals, self.workers, self.count = os.path.join(results, "history"), {}, 0
        os.makedirs(self.journals)
        self.errors = open(os.path.join(results, "clients.log"), "ab")
        # Descriptions of clients that exited unexpectedly or with an error.
        self.problems = []

    def start(self, name, command, *arguments, named=True):
        """Starts a client as `COMMAND JOURNAL NAME ARGUMENT...`.

        `command` must end with the bootstrap address. NAME is omitted if `named` is false.
        """
        self.count += 1
        journal = os.path.join(self.journals, f"{name}-{self.count}")
        self.workers[name] = subprocess.Popen(
            [*command, journal, *([name] if named else []), *map(str, arguments)],
            stdin=subprocess.PIPE,
            stdout=self.errors,
            stderr=self.errors,
        )

    def poll(self):
        """Reaps exited clients, and yields the names of those that exited unexpectedly."""
        for name, process in list(self.workers.items()):
            if process.poll() is None:
                continue
            stop_requested = process.stdin.closed
            if not stop_requested or process.returncode:
                self.problems.append(
                    f"{name} exited with {process.returncode}"
                    + ("" if stop_requested else " without being asked to stop")
                )
            self._remove(name)
            if not stop_requested:
                yield name

    def request_stop(self, name):
        """Asks a client to stop and returns at once. A later `poll` reaps the process."""
        self.workers[name].stdin.close()

    def kill(self, name):
        self.workers[name].kill()
        self.workers[name].wait()
        self._remove(name)

    def stop_and_wait(self, names):
        """Stops these clients concurrently, and kills any that do not exit in time."""
        names = [name for name in names if name in self.workers]
        for name in names:
            self.request_stop(name)
        deadline = time.monotonic() + STOP_TIMEOUT_S
        for name in names:
            process = self.workers[name]
            try:
                if process.wait(max(0, deadline - time.monotonic())):
                    self.problems.append(f"{name} exited with {process.returncode}")
            except subprocess.TimeoutExpired:
                self.problems.append(
                    f"{name} did not stop within {STOP_TIMEOUT_S} s and was killed"
                )
                process.kill()
                process.wait()
            self._remove(name)

    def _remove(self, name):
        process = self.workers.pop(name)
        if not process.stdin.closed:
            process.stdin.close()

    def close(self):
        for process in self.workers.values():
            process.kill()
            process.wait()
        self.errors.close()

"""Starts and stops the client processes, and reads the events that they print."""

import json
import os
import selectors
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
# A stopping producer first waits until its pending records are acknowledged.
STOP_TIMEOUT_S = 90


class Worker:
    def __init__(self, name, process):
        self.name, self.process, self.partial_line, self.stop_requested = name, process, b"", False


class ClientPool:
    def __init__(self, results):
        self.workers, self.selector = {}, selectors.DefaultSelector()
        self.errors = open(os.path.join(results, "clients.log"), "ab")
        # Descriptions of clients that exited unexpectedly or with an error.
        self.problems = []

    def start(self, name, program, *arguments):
        self.run(name, [sys.executable, os.path.join(HERE, program), *map(str, arguments)])

    def run(self, name, command):
        process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.errors
        )
        worker = self.workers[name] = Worker(name, process)
        os.set_blocking(process.stdout.fileno(), False)
        self.selector.register(process.stdout, selectors.EVENT_READ, worker)

    def request_stop(self, name):
        """Asks a worker to stop gracefully by closing its standard input."""
        worker = self.workers[name]
        worker.stop_requested = True
        worker.process.stdin.close()

    def kill(self, name):
        worker = self.workers[name]
        worker.stop_requested = None  # None means that any exit code is accepted.
        worker.process.kill()

    def poll(self, seconds):
        """Waits up to `seconds` for output, and yields (worker name, event) for each line."""
        for key, _ in self.selector.select(seconds):
            worker = key.data
            received = os.read(worker.process.stdout.fileno(), 1 << 20)
            if not received:
                self.reap(worker)
                continue
            *lines, worker.partial_line = (worker.partial_line + received).split(b"\n")
            for line in lines:
                # The Java producer prints plain text instead of JSON.
                yield (
                    worker.name,
                    json.loads(line)
                    if line.startswith(b"{")
                    else {"kind": "text", "text": line.decode(errors="replace")},
                )

    def reap(self, worker):
        self.selector.unregister(worker.process.stdout)
        code = worker.process.wait()
        worker.process.stdout.close()
        worker.process.stdin.close()
        del self.workers[worker.name]
        if worker.stop_requested is False and code == 0:
            # The Java producer exits by itself after sending a fixed number of records.
            worker.stop_requested = worker.name == "java"
        if worker.stop_requested is False or (worker.stop_requested and code != 0):
            self.problems.append(
                f"{worker.name} exited with {code}"
                + ("" if worker.stop_requested else " without being asked to stop")
            )

    def stop_and_wait(self, names):
        """Stops these workers and yields their remaining events. Kills any that take too long."""
        names = [name for name in names if name in self.workers]
        for name in names:
            self.request_stop(name)
        deadline = time.monotonic() + STOP_TIMEOUT_S
        while any(name in self.workers for name in names):
            yield from self.poll(0.5)
            if time.monotonic() > deadline:
                for name in names:
                    if name in self.workers:
                        self.problems.append(
                            f"{name} did not stop within {STOP_TIMEOUT_S} s and was killed"
                        )
                        self.kill(name)
                deadline = float("inf")

    def close(self):
        for worker in list(self.workers.values()):
            worker.process.kill()
            worker.process.wait()
        self.errors.close()

"""A client program that runs in the background."""

import subprocess


class Program:
    """A process that writes its output to NAME.out and its log to NAME.log."""

    def __init__(self, command, path):
        self.command, self.process = command, None
        self.output_path, self.log_path = path.with_suffix(".out"), path.with_suffix(".log")
        self.start()

    def start(self):
        with self.output_path.open("ab") as output, self.log_path.open("ab") as log:
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=output, stderr=log
            )

    def kill(self):
        self.process.kill()
        self.process.wait()

    def assert_no_failure(self):
        assert not self.process.poll(), f"the program failed, see {self.log_path}"

    def wait(self, timeout_s):
        """Waits until the program has exited successfully, and returns its output."""
        self.process.wait(timeout_s)
        self.assert_no_failure()
        return self.output_path.read_text()

"""Debian's PostgreSQL with logical decoding. Tests query it through psql."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from .installed import ensure_installed
from .server import Server
from .tools import run
from .wait import wait_until

USER, PASSWORD, DATABASE = "postgres", "postgres-password-41af", "postgres"


class PostgresServer(Server):
    """Clients log in with SCRAM. With `tls`, a server `Identity`, they must also use TLS."""

    def __init__(self, directory, host="127.0.0.1", tls=None):
        super().__init__(directory, host)
        ensure_installed("postgresql")
        servers = Path("/usr/lib/postgresql").glob("*/bin/postgres")
        self._bin = max(servers, key=lambda path: float(path.parts[-3])).parent
        self.port = self.ports.take()
        self.jdbc_url = f"jdbc:postgresql://{host}:{self.port}/{DATABASE}"
        # PostgreSQL does not run as root, and other users cannot enter pytest's directories.
        self.user = "postgres" if os.geteuid() == 0 else None
        self.directory = Path(tempfile.mkdtemp(prefix="millrace-postgres-"))
        if self.user:
            shutil.chown(self.directory, self.user)
        settings = {
            "data_directory": self._initialize(),
            "hba_file": self._write("hba", f"host{'ssl' if tls else ''} all all all scram-sha-256"),
            "listen_addresses": host,
            "port": self.port,
            "unix_socket_directories": "",
            "wal_level": "logical",
            # Tests kill processes only, so the page cache survives.
            "fsync": "off",
            # The default leaves files in /dev/shm after SIGKILL.
            "dynamic_shared_memory_type": "mmap",
        }
        if tls:
            pem = self._write("server.pem", tls.pem.read_text())
            settings |= {"ssl": "on", "ssl_cert_file": pem, "ssl_key_file": pem}
        options = [f"--{name}={value}" for name, value in settings.items()]
        self.command = [self._bin / "postgres", "-D", settings["data_directory"], *options]

    def __exit__(self, *_):
        super().__exit__()
        shutil.rmtree(self.directory)

    def probe(self):
        if (result := self._psql("SELECT 1", check=False)).returncode:
            raise ConnectionError(result.stderr)

    def kill(self):
        """Kills the postmaster and its children, each of which has its own process group."""
        if not self.process or self.process.poll() is not None:
            return
        # A stopped postmaster starts no further child.
        self.process.send_signal(signal.SIGSTOP)
        children = [pid for pid, parent in _live_processes().items() if parent == self.process.pid]
        for pid in children:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        super().kill()
        wait_until(
            "all backends have exited", lambda: _live_processes().keys().isdisjoint(children)
        )

    def execute(self, statements):
        """Runs SQL that must succeed, and returns psql's unaligned output."""
        return self._psql(statements).stdout.strip()

    def rows(self, query):
        """Returns the result of a query as a list of dictionaries."""
        return json.loads(self.execute(f"SELECT coalesce(json_agg(r), '[]') FROM ({query}) r"))

    def count(self, table):
        """Returns the number of rows in a table, which is 0 until the table exists."""
        if not self.execute(f"SELECT 1 FROM pg_tables WHERE tablename = '{table}'"):
            return 0
        return int(self.execute(f'SELECT count(*) FROM "{table}"'))

    def _psql(self, statements, check=True):
        url = f"postgresql://{USER}@{self.host}:{self.port}/{DATABASE}?connect_timeout=10"
        command = [self._bin / "psql", "-XqAt", "--set=ON_ERROR_STOP=1", url]
        return run(command, {"PGPASSWORD": PASSWORD}, statements, check)

    def _initialize(self):
        data = self.directory / "data"
        command = [self._bin / "initdb", "--no-sync", "--no-locale", "--encoding=UTF8"]
        command += ["--auth=scram-sha-256", "--pwfile", self._write("password", PASSWORD)]
        command += ["--username", USER, data]
        options = {"cwd": self.directory, "user": self.user, "stdout": subprocess.DEVNULL}
        subprocess.run(command, check=True, timeout=120, **options)
        return data

    def _write(self, name, text):
        path = self.directory / name
        path.write_text(text + "\n")
        path.chmod(0o600)
        if self.user:
            shutil.chown(path, self.user)
        return path


def _live_processes():
    """Returns the parent of each process that is not a zombie, by process ID."""
    parents = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            state, parent, *_ = path.read_text().rpartition(")")[2].split()
            if state != "Z":
                parents[int(path.parent.name)] = int(parent)
    return parents

"""Follows docs/guides/postgres-cdc.md, with only the addresses replaced."""

from delivery.tutorials.reader import Reader
from delivery.tutorials.steps import Step, read_steps
from harness import debezium
from harness.installed import REPOSITORY
from harness.markdown import code_blocks
from harness.postgres import DATABASE, PASSWORD, USER, PostgresServer
from harness.systems import Millrace

GUIDE = REPOSITORY / "docs" / "guides" / "postgres-cdc.md"
EXAMPLE = REPOSITORY / "examples" / "postgres-cdc"


def test_commands_capture_the_documented_changes(start_cluster, jvm_runtime, tmp_path):
    # The download must not count against the deadline of a command.
    debezium.archive("postgres")
    brokers = start_cluster().bootstrap
    root = tmp_path / "repository"
    example = root / EXAMPLE.relative_to(REPOSITORY)
    example.mkdir(parents=True)
    (root / "bin").symlink_to(REPOSITORY / "bin")

    with PostgresServer(tmp_path / "postgres") as postgres:
        connect_url = f"http://{postgres.host}:{postgres.ports.take()}"
        for file in EXAMPLE.iterdir():
            text = file.read_text().replace("localhost:9092", brokers)
            (example / file.name).write_text(text.replace("http://localhost:8083", connect_url))

        shell = ["env", f"--chdir={root}", "--unset=MILLRACECTL_CONTEXT", f"XDG_CONFIG_HOME={root}"]
        shell += [f"PGHOST={postgres.host}", f"PGPORT={postgres.port}", f"PGDATABASE={DATABASE}"]
        shell += [f"PGUSER={USER}", f"PGPASSWORD={PASSWORD}", f"PROGRAMS={Millrace().programs}"]
        set_context = f"bin/millracectl context set test -b {brokers} --connect-url {connect_url}\n"
        with Reader(shell) as reader:
            reader.follow([Step("sh", set_context), *read_steps(code_blocks(GUIDE))])

"""The rules that all commands share: formats, exit codes and confirmation."""

import re
import shutil
from pathlib import Path

import pytest
import yaml
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.installed import REPOSITORY
from harness.topic_data import messages

from .runner import row

pytestmark = pytest.mark.quick

# The demo has its own suite.
# The suite `disks` tests `topic discard-damaged`, and `tiered` tests `restore-point`.
TESTED_ELSEWHERE = ("discard-damaged", "restore-point", "demo", "help")


def commands(ctl, parent=""):
    listing = re.search(r"^Commands:\n(.*?)\n\n", ctl.run(f"{parent} -h").stdout, re.M | re.S)
    if not listing:
        return [parent.strip()]
    names = set(re.findall(r"^  (\S+)", listing[1], re.M)).difference(TESTED_ELSEWHERE)
    return [command for name in names for command in commands(ctl, f"{parent} {name}")]


def test_every_command_has_a_test(new_ctl):
    sources = "".join(path.read_text() for path in Path(__file__).parent.glob("test_*.py"))
    call = r'ctl\.(run|json|records|confirm|terminal)\(\s*f?"{}[ "]'
    found = commands(new_ctl)
    assert "topic create" in found
    assert [command for command in found if not re.search(call.format(command), sources)] == []


def test_table_json_and_yaml_have_the_same_content(ctl, topic):
    table = [line.split() for line in ctl.run("topic list").stdout.splitlines()]
    assert table[0][:5] == ["NAME", "PARTITIONS", "REPLICAS", "UNDER-REPLICATED", "OFFLINE"]
    assert table[0][5:] == ["SIZE", "PRODUCED", "PRODUCED-RECORDS/S", "FETCHED"]
    assert [topic, "1", "1", "0", "0"] in [cells[:5] for cells in table]
    values = list(row(ctl.json("topic list"), name=topic).values())
    assert values[:5] == [topic, 1, 1, 0, 0] and len(values) == len(table[0])

    describe = f"topic describe {topic}"
    wait_until("the size is known", lambda: ctl.json(describe)["size_bytes"] is not None)
    assert yaml.safe_load(ctl.run(f"{describe} -o yaml").stdout) == ctl.json(describe)


def test_produced_line_is_consumed(ctl, cluster, topic):
    ctl.run(f"produce {topic}", "hello\n")
    assert [message.value() for message in messages(cluster, topic)] == [b"hello"]
    assert ctl.run(f"consume {topic} --until end --values").stdout == "hello\n"


def test_failure_has_an_exit_code_and_no_result(ctl, cluster):
    for command in ("topic describe", "consume", "produce", "group describe", "user delete"):
        result = ctl.run(f"{command} absent", code=1)
        assert result.stdout == "" and "absent does not exist" in result.stderr
    assert "expected start, end" in ctl.run("consume absent --from soon", code=2).stderr
    closed = f"127.0.0.1:{cluster.ports.take()}"
    assert f"Check that a broker listens at {closed}" in ctl.error_of(f"topic list -b {closed}")


def test_deletion_needs_a_yes_on_the_terminal(ctl, admin, topic):
    assert "add --yes" in ctl.error_of(f"topic delete {topic}", stdin="y\n")
    for answer, code in (("", 1), ("n", 1), ("y", 0)):
        assert topic in admin.list_topics(timeout=TIMEOUT_S).topics
        with ctl.terminal(f"topic delete {topic}") as terminal:
            terminal.expect(rf"delete topic {topic} .*\(context admin\)\? \[y/N\]")
            terminal.type(f"{answer}\n")
            assert terminal.wait_for_exit() == code
    assert topic not in admin.list_topics(timeout=TIMEOUT_S).topics


def test_script_in_a_checkout_without_the_binary_says_how_to_build_it(new_ctl, tmp_path):
    scripts = shutil.copytree(REPOSITORY / "bin", tmp_path / "bin", symlinks=True)
    shutil.copytree(REPOSITORY / "tools", tmp_path / "tools")
    new_ctl.program = scripts / "millracectl"
    new_ctl.environment |= {"CARGO_TARGET_DIR": "", "MILLRACE_HOME": tmp_path, "PROGRAMS": ""}
    assert "millracectl is not built" in new_ctl.error_of("--version")


def test_whoami_names_the_principal_of_the_context(ctl):
    assert ctl.json("whoami") == {"principal": "User:admin", "groups": [], "acls_apply": False}

"""Completion with the Tab key in real shells."""

from contextlib import closing, contextmanager

import pytest
from harness.clients import create_topic
from harness.installed import REPOSITORY, ensure_installed
from harness.markdown import code
from harness.terminal import Terminal
from harness.topic_data import commit

GUIDE = REPOSITORY / "docs" / "guides" / "millracectl.md"
# Each shell's command, and a line that sets the prompt "ready>" without containing it.
SHELLS = {
    "bash": ("bash --norc", r"PS1=ready\>"),
    "zsh": ("zsh -f", r"fpath+=$PWD; autoload compinit; compinit -uD; bindkey -e; PS1=ready\>"),
    "fish": ("fish --no-config", r"function fish_prompt; echo ready\>; end"),
}
LINE_START, LINE_END = "\x01", "\x05"


@pytest.fixture(scope="module", autouse=True)
def _shells_and_names(secured_cluster):
    ensure_installed("shells")
    create_topic(secured_cluster, "invoices")
    # A shell would run the second name, so it must not be a candidate.
    for group in ("auditors", "aud$(id)"):
        commit(secured_cluster, group, "invoices", 0)


@contextmanager
def completer(ctl, shell, setup=None):
    """Yields a function that types arguments and Tab, and returns the completed last word."""
    command, prompt = SHELLS[shell]
    lines = code(GUIDE, "sh", "Complete names in the shell").splitlines()
    setup = setup or next(line.split("#")[0] for line in lines if f"completion {shell}" in line)
    ctl.environment |= {"HOME": ctl.directory, "XDG_DATA_HOME": ctl.directory}
    # Without this directory, fish starts to parse all manual pages.
    (ctl.directory / "fish" / "generated_completions").mkdir(parents=True)

    def complete(arguments):
        terminal.expect("ready>")
        terminal.type(f"millracectl {arguments}\t{LINE_START}printf '<%s>' {LINE_END}; echo\n")
        return terminal.read_until(r"<millracectl>.*>\n").rpartition("<")[2].removesuffix(">\n")

    with closing(Terminal(ctl.in_environment(*command.split()))) as terminal:
        terminal.type(f"{prompt}; {setup}\n")
        yield complete


@pytest.mark.parametrize("shell", SHELLS)
def test_commands_and_names_are_completed(ctl, cluster, shell):
    # This context works only together with another address.
    file = ctl.contexts / "admin.properties"
    ctl.run(f"context set moved --command-config {file} -b 127.0.0.1:{cluster.ports.take()}")
    expected = {
        "topic desc": "describe",
        "consume --unt": "--until",
        "context use mo": "moved",
        "topic describe inv": "invoices",
        "group describe aud": "auditors",
        "consume invoices --group aud": "auditors",
        "group reset auditors --topic=inv": "--topic=invoices",
        "--context moved consume inv": "inv",
        f"--context=moved -b {cluster.bootstrap} consume inv": "invoices",
        f"group describe --context moved -b {cluster.bootstrap} aud": "auditors",
    }
    with completer(ctl, shell) as complete:
        assert {typed: complete(typed) for typed in expected} == expected


def test_script_in_the_fpath_of_zsh_completes_at_the_first_tab(ctl, tmp_path):
    (tmp_path / "_millracectl").write_text(ctl.run("completion zsh").stdout)
    with completer(ctl, "zsh", setup="true") as complete:
        assert complete("consume inv") == "invoices"


def test_subjects_and_connectors_are_completed(ctl, registry, worker, tmp_path):
    registry.call("POST", "/subjects/invoices-value/versions", {"schema": '"int"'})
    config = {"connector.class": "FileStreamSink", "topics": "invoices", "file": f"{tmp_path}/out"}
    worker.call("PUT", "/connectors/exporter/config", config)
    with completer(ctl, "bash") as complete:
        assert complete("schema get inv") == "invoices-value"
        assert complete("connector pause ") == "exporter"

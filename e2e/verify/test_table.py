"""Checks that suites.toml leaves out no test, and no file that a suite is seen to use."""

import functools
import re

import pytest
from harness.installed import REPOSITORY

from .suites import Suite, Suites

pytestmark = pytest.mark.quick

IMPORT = re.compile(r"^\s*(?:from|import) (\w[\w.]*)", re.M)
PATH = re.compile(r'\b(REPOSITORY|E2E)((?: / "[^"]+")+)')
# The text by which a test module reveals that it runs a program.
PROGRAM_USES = {
    "tools": r"kafka-[a-z-]+\.sh|Millrace\(\)\.tools|harness\.admin|\bscript\(",
    "millracectl": r"millracectl",
    "gateway": r"harness\.gateway|start_gateway",
    "connect": r"harness\.connect|connect_worker",
    "sql": r"harness\.sql|sql_runner",
}


@pytest.fixture(scope="module")
def suites():
    return Suites(REPOSITORY)


@functools.cache
def used_paths(module):
    """Returns the modules that a module imports, and the paths that it builds from the roots."""
    source = (REPOSITORY / module).read_text()
    paths = [f"e2e/{name.replace('.', '/')}.py" for name in IMPORT.findall(source)]
    for root, parts in PATH.findall(source):
        paths.append(("e2e/" if root == "E2E" else "") + "/".join(re.findall('"(.+?)"', parts)))
    return paths


def test_every_test_module_is_in_exactly_one_suite(suites):
    paths = [f"e2e/{path}" for suite in suites.all for path in suite.tests]
    counts = {
        module: sum(f"{module}/".startswith(f"{path}/") for path in paths)
        for module in suites.list_files([":(glob)e2e/**/test_*.py"])
    }
    assert counts
    assert {module: count for module, count in counts.items() if count != 1} == {}


def test_every_path_in_the_table_exists(suites):
    paths = {f"e2e/{path}" for suite in suites.all for path in suite.tests}
    paths |= {path for suite in suites.all for path in suite.inputs}
    assert [path for path in paths if not suites.list_files([path])] == []


def test_files_that_a_suite_uses_are_among_its_inputs(suites):
    def with_directories(files):
        return {
            path.rsplit("/", depth)[0] for path in files for depth in range(path.count("/") + 1)
        }

    existing, missing = with_directories(suites.list_files(["."])), {}
    for suite in suites.all:
        files = suites.files(suite)
        # Every suite depends on all of the harness, but starts only some of its servers.
        packages = tuple(f"{package}/" for package in suite.packages - {"e2e/harness"})
        modules = [path for path in files if path.startswith(packages) and path.endswith(".py")]
        used = {path for module in modules for path in used_paths(module)} & existing
        if unlisted := used - with_directories(files):
            missing[suite.name] = unlisted
    assert missing == {}


def test_programs_that_a_suite_runs_are_declared(suites):
    missing = {}
    for suite in suites.all:
        if suite.name == "harness":
            continue
        modules = suites.list_files([f"e2e/{path}" for path in suite.tests])
        text = "".join((REPOSITORY / path).read_text() for path in modules if path.endswith(".py"))
        used = {program for program, pattern in PROGRAM_USES.items() if re.search(pattern, text)}
        if undeclared := used - set(suite.programs):
            missing[suite.name] = undeclared
    assert missing == {}


def test_suite_depends_on_its_package_and_not_on_others_of_the_same_subject(suites):
    files = suites.files(Suite("example", tests=["broker/chaos/test_checker.py"]))

    assert "e2e/broker/chaos/checker.py" in files
    assert "e2e/broker/soak/ledger.py" not in files
    assert "e2e/broker/__init__.py" not in files


def test_suite_depends_on_the_crates_that_its_programs_link_and_on_no_others(suites):
    files = suites.files(Suite("example", tests=["harness"]))

    assert "libs/settings/src/lib.rs" in files
    assert "libs/admin/src/lib.rs" not in files
    assert "broker/simulation/src/lib.rs" not in files
    assert "cli/millracectl/src/main.rs" not in files

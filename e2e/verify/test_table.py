"""Checks that suites.toml leaves out no test, and no file that a suite is seen to use."""

import functools
import re

import pytest
from harness.installed import REPOSITORY

from .suites import Suites

pytestmark = pytest.mark.quick

IMPORT = re.compile(r"^\s*(?:from|import) (\w[\w.]*)", re.M)
PATH = re.compile(r'\b(REPOSITORY|E2E)((?: / "[^"]+")+)')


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
        packages = tuple({f"e2e/{path.split('/')[0]}/" for path in suite.tests} - {"e2e/harness/"})
        modules = [path for path in files if path.startswith(packages) and path.endswith(".py")]
        used = {path for module in modules for path in used_paths(module)} & existing
        if unlisted := used - with_directories(files):
            missing[suite.name] = unlisted
    assert missing == {}


def test_libraries_that_a_program_links_are_among_its_inputs(suites):
    libraries = suites.list_files(["libs/*/Cargo.toml"])
    assert libraries
    for suite in (suite for suite in suites.all if suite.tests):
        files = suites.files(suite)
        manifests = [path for path in files if path.endswith("/Cargo.toml")]
        text = "".join((REPOSITORY / path).read_text() for path in manifests)
        linked = {f"libs/{name}/Cargo.toml" for name in re.findall(r"millrace-([\w-]+)", text)}
        assert linked & libraries <= set(files), suite.name

"""An outdated explanation fails the tests that it names, so those tests must exist."""

from importlib.resources import files

import pytest

from .cases import find_tests
from .explained import load_explanations


@pytest.mark.quick
@pytest.mark.parametrize("package", [__package__, f"{__package__}.authorization"])
def test_every_explanation_names_existing_tests(package):
    names = {test.__name__ for test in find_tests(package)}
    for entry in load_explanations(files(package)):
        assert entry.tests and set(entry.tests) <= names

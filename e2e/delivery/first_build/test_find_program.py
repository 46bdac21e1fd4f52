"""The scripts in bin/ prefer the optimized programs, unless those are out of date."""

import os
import shutil

import pytest
from harness.installed import REPOSITORY
from harness.tools import run

pytestmark = pytest.mark.quick


class Checkout:
    """A copy of the scripts, with fake programs that print the name of their profile."""

    def __init__(self, root):
        self.root = root
        self._time_s = 0
        for name in ("bin", "tools"):
            shutil.copytree(REPOSITORY / name, root / name, symlinks=True)
        for name in ("Cargo.lock", "millrace.rs", "millrace-tools.rs"):
            self.write(name)

    def write(self, name, text=""):
        """Writes a file that is newer than all earlier ones."""
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

        self._time_s += 1
        os.utime(path, (self._time_s, self._time_s))

    def build(self, profile):
        escaped_root = str(self.root).replace(" ", r"\ ")
        for name in ("millrace", "millrace-tools"):
            program = f"target/{profile}/{name}"
            self.write(program, f"#!/bin/sh\necho {profile}\n")
            self.write(f"{program}.d", f"{escaped_root}/{program}: {escaped_root}/{name}.rs\n")

    def chosen_profile(self):
        environment = {"PROGRAMS": "", "MILLRACE_HOME": "", "CARGO_TARGET_DIR": ""}
        return run([self.root / "bin" / "kafka-topics.sh"], environment).stdout.strip()


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path / "a checkout")


@pytest.mark.parametrize("profile", ["debug", "release"])
def test_the_only_build_is_used_even_if_it_is_outdated(checkout, profile):
    checkout.build(profile)
    checkout.write("millrace-tools.rs")

    assert checkout.chosen_profile() == profile


def test_optimized_build_is_preferred_to_a_later_quick_build_of_the_same_sources(checkout):
    checkout.build("release")
    checkout.build("debug")

    assert checkout.chosen_profile() == "release"


@pytest.mark.parametrize("source", ["millrace-tools.rs", "millrace.rs", "Cargo.lock"])
def test_quick_build_of_newer_sources_is_preferred(checkout, source):
    checkout.build("release")
    checkout.write(source)
    checkout.build("debug")

    assert checkout.chosen_profile() == "debug"

"""Chromium, and a gateway on a secured cluster. Tests share the servers and use their own names."""

import itertools
import os
import shutil
from contextlib import ExitStack, closing

import pytest
from confluent_kafka.admin import AdminClient
from harness.clients import create_topic
from harness.gateway_fixtures import name  # noqa: F401
from harness.installed import ensure_installed
from harness.security import SecuredCluster
from playwright.sync_api import sync_playwright

from .driver import Console, console_gateway


@pytest.fixture(scope="session")
def browser():
    if not (program := os.environ.get("CHROMIUM")):
        ensure_installed("chromium")
        program = shutil.which("chromium")
    with sync_playwright() as playwright:
        options = ["--disable-gpu", "--disable-quic", "--no-proxy-server"]
        with closing(playwright.chromium.launch(executable_path=program, args=options)) as browser:
            yield browser


@pytest.fixture(scope="session")
def cluster(system, tmp_path_factory):
    """The user "nina" has no ACLs. Tests give "reader" the ACLs that they need."""
    directory = tmp_path_factory.mktemp("cluster")
    with closing(SecuredCluster(system, directory, users=["nina", "reader"])) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture(scope="session")
def gateway(cluster, tmp_path_factory):
    with console_gateway(cluster, tmp_path_factory.mktemp("gateway"), metrics=True) as gateway:
        yield gateway


@pytest.fixture
def start_gateway(cluster, tmp_path):
    """Returns a function that starts another gateway, by default on the shared cluster."""
    numbers = itertools.count(1)
    with ExitStack() as gateways:

        def start(settings=None, cluster=cluster, **options):
            directory = tmp_path / f"gateway-{next(numbers)}"
            return gateways.enter_context(console_gateway(cluster, directory, settings, **options))

        yield start


@pytest.fixture
def open_console(browser, tmp_path):
    """Returns a function that opens a gateway's console in a new profile, and logs a user in.

    Afterwards, a script error, a CSP violation or a request to another host fails the test. The
    test's temporary directory gets a screenshot, which pytest keeps after a failure.
    """
    consoles = []

    def open_(gateway, user="admin", **options):
        consoles.append(console := Console(browser, gateway, **options))
        if user:
            console.open("/")
            console.log_in(user)
            console.wait_for_user(user)
        return console

    yield open_
    for number, console in enumerate(consoles):
        with closing(console.page.context):
            console.page.screenshot(path=tmp_path / f"console-{number}.png")
    assert [problem for console in consoles for problem in console.problems] == []


@pytest.fixture
def console(open_console, gateway):
    """The console of the super user."""
    yield open_console(gateway)
    print(gateway.log()[-2000:])


@pytest.fixture
def admin(cluster):
    """A Kafka client, which verifies changes without the gateway."""
    return AdminClient(cluster.client_config())


@pytest.fixture
def topic(cluster, name):  # noqa: F811
    """An empty topic with one partition."""
    create_topic(cluster, name)
    return name

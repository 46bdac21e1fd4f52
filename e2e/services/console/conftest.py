"""Chromium, and a gateway on a secured cluster. Tests share the servers and use their own names."""

from contextlib import closing

import pytest
from confluent_kafka.admin import AdminClient
from harness.clients import create_topic
from harness.gateway import Gateway
from harness.security import SecuredCluster, password

from .driver import Console, launch_chromium


@pytest.fixture(scope="package")
def browser():
    with launch_chromium() as browser:
        yield browser


@pytest.fixture(scope="session")
def cluster(start_session_cluster):
    """The user "nina" has no ACLs. Tests give "reader" the ACLs that they need."""
    return start_session_cluster(SecuredCluster, users=["nina", "reader"])


@pytest.fixture(scope="package")
def gateway(cluster, tmp_path_factory):
    with Gateway(cluster, tmp_path_factory.mktemp("gateway"), metrics=True) as gateway:
        yield gateway


@pytest.fixture
def open_console(request, browser, tmp_path):
    """Returns a function that opens a gateway's console in a new profile, and logs a user in.

    Afterwards, a script error, a CSP or axe violation, or a request to another host fails the
    test. The temporary directory of a failed test gets a screenshot.
    """
    consoles, earlier_failures = [], request.session.testsfailed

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
            if console.problems or request.session.testsfailed > earlier_failures:
                console.page.screenshot(path=tmp_path / f"console-{number}.png")
    problems = [problem for console in consoles for problem in console.problems]
    assert not problems, "\n".join(problems)


@pytest.fixture
def console(open_console, gateway):
    """An empty tab with a session of the super user. The API is faster than the login form."""
    console = open_console(gateway, user=None)
    login = {"username": "admin", "password": password("admin")}
    assert console.page.request.post(f"{gateway.url}/api/session", data=login).ok
    return console


@pytest.fixture
def admin(cluster):
    """A Kafka client, which verifies changes without the gateway."""
    return AdminClient(cluster.client_config())


@pytest.fixture
def topic(cluster, name):
    """An empty topic with one partition."""
    create_topic(cluster, name)
    return name

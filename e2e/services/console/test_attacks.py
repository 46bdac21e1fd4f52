"""Markup injection, cross-site requests and the content security policy."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import wait_until
from harness.security import password
from harness.topic_data import commit, write
from playwright.sync_api import expect

from .driver import segment
from .kafka_data import avro_record, member, open_transaction, read_record, register

# It also has the characters that matter in a URL, so that links to it are tested as well.
MARKUP = "'><img id=injected src=x onerror=alert(1)><b id=injected>/?#%2F&lt;</b>"


def expect_as_text(console, locator):
    expect(locator).to_contain_text(MARKUP)
    assert console.page.locator("#injected").count() == 0


def test_record_cannot_inject_markup(console, cluster, topic):
    records = [
        {"key": MARKUP, "value": MARKUP, "headers": {MARKUP: MARKUP}},
        {"value": json.dumps({MARKUP: MARKUP})},
    ]
    write(cluster, topic, records)
    console.open(f"/topics/{topic}?from=earliest")
    expect_as_text(console, console.column("records", "Key").first)
    expect_as_text(console, console.column("records", "Value").last)
    console.open_record(0)
    headers = console.table("records").locator("dl")
    for locator in (
        console.code("Key"),
        console.code("Value"),
        headers.locator("dt"),
        headers.locator("dd"),
    ):
        expect_as_text(console, locator)
    console.open_record(1)
    expect(console.code("Value")).to_have_text(f'{{ "{MARKUP}": "{MARKUP}" }}')
    expect_as_text(console, console.code("Value"))


def test_group_and_client_ids_cannot_inject_markup(console, cluster, topic):
    commit(cluster, MARKUP, topic, 0)
    with member(cluster, MARKUP, topic, MARKUP):
        console.open("/groups")
        console.link(MARKUP).click()
        expect_as_text(console, console.heading())
        console.link("Members").click()
        expect_as_text(console, console.column("members", "Client"))
    console.page.reload()
    console.button("Delete group").click()
    expect_as_text(console, console.dialog)
    console.button("Delete").click()
    expect_as_text(console, console.page.get_by_text("Deleted group"))


def test_transactional_id_cannot_inject_markup(console, cluster, topic):
    producer = open_transaction(cluster, MARKUP, topic)
    console.open("/transactions")
    console.link(MARKUP).click()
    expect(console.tile("State")).to_have_text("Ongoing")
    expect_as_text(console, console.heading())
    producer.abort_transaction(60)


def test_topic_name_cannot_inject_markup(console):
    console.open("/topics")
    console.attempt("Create topic", "Create", {"Name": MARKUP})
    expect_as_text(console, console.dialog.get_by_role("alert"))
    console.open(f"/topics/{segment(MARKUP)}")
    expect(console.main.get_by_role("alert")).to_be_visible()
    expect_as_text(console, console.heading())


def test_user_name_cannot_inject_markup(console, open_console, gateway):
    console.open("/users")
    console.change("Create user", "Create", {"Name": MARKUP, "Password": password(MARKUP)})
    expect_as_text(console, console.table("users"))
    console.open("/acls")
    console.change("Create ACL", "Create", {"Principal": f"User:{MARKUP}", "Name": MARKUP})
    expect_as_text(console, console.table("ACLs"))

    other = open_console(gateway, MARKUP)
    expect_as_text(other, other.page.get_by_role("complementary"))


def test_schema_cannot_inject_markup(console, gateway):
    register(gateway, MARKUP, avro_record("Plain"))
    register(gateway, MARKUP, avro_record("Plain", doc=MARKUP))
    console.open("/schemas")
    console.link(MARKUP).click()
    expect_as_text(console, console.heading())
    expect_as_text(console, console.code("Schema text"))
    console.link("Changes").click()
    expect_as_text(console, console.page.get_by_role("insertion"))


def test_login_error_cannot_inject_markup(open_console, gateway):
    console = open_console(gateway, user=None)
    console.open(f"/?login_error={segment(MARKUP)}")
    expect_as_text(console, console.page.get_by_role("alert"))


def test_policy_blocks_inline_scripts_and_other_hosts(console, other_site):
    policy = console.open("/topics").headers["content-security-policy"]
    assert "default-src 'self'" in policy and "unsafe" not in policy
    console.page.evaluate(
        """(url) => {
            const script = document.createElement("script");
            script.textContent = "window.hasRun = true";
            document.body.append(script);
            fetch(url).catch(() => {});
        }""",
        f"http://localhost:{other_site}/",
    )

    def violations():
        # Playwright delivers events only during its own calls.
        assert console.page.evaluate("window.hasRun") is None
        return len(console.problems) == 2 and sorted(console.problems)

    connect, script = wait_until("both violations are reported", violations)
    assert "CSP violation: connect-src" in connect and "CSP violation: script-src" in script
    console.problems.clear()


class EmptyPage(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<!doctype html><body>")


@pytest.fixture
def other_site():
    """The port of an attacker's web server."""
    with ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage) as server:
        threading.Thread(target=server.serve_forever).start()
        yield server.server_port
        server.shutdown()


POST_FORM = """(url) => {
    const form = Object.assign(document.createElement("form"), {method: "POST", action: url});
    document.body.append(form);
    form.submit();
}"""
POST_FETCH = """(url) =>
    fetch(url, {method: "POST", mode: "no-cors", credentials: "include"})
        .then(() => {}, () => {})"""
READ = "(url) => fetch(url, {credentials: 'include'}).then(() => 'readable', () => 'blocked')"


# Another port on the gateway's host is the same site, so the browser sends the session cookie.
@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"], ids=["cross-site", "same-site"])
def test_other_site_cannot_use_the_session(open_console, gateway, cluster, topic, other_site, host):
    origin = f"http://{host}:{other_site}"
    console = open_console(gateway, other_origins=[origin])
    page = console.page
    producer = open_transaction(cluster, topic, topic)
    # This request has no body, so a check of the content type would not stop it.
    abort = f"{gateway.url}/api/transactions/{topic}/abort"

    page.goto(origin)
    assert page.evaluate(READ, f"{gateway.url}/api/topics") == "blocked"
    # The browser hides this response, so the commit below is the check.
    page.evaluate(POST_FETCH, abort)
    with page.expect_response(
        lambda response: response.request.is_navigation_request()
    ) as response:
        page.evaluate(POST_FORM, abort)
    assert response.value.status == 403
    producer.commit_transaction(60)
    assert read_record(cluster, topic, 0).value() == b"uncommitted"


def test_other_site_can_link_to_the_console_but_not_frame_it(open_console, gateway, other_site):
    origin = f"http://localhost:{other_site}"
    console = open_console(gateway, other_origins=[origin])
    page, target = console.page, f"{gateway.url}/ui/topics"
    page.goto(origin)
    page.set_content(f'<a href="{target}">Topics</a><iframe src="{target}"></iframe>')
    assert page.frames[1].url.startswith("chrome-error:")

    page.get_by_role("link").click()
    expect(console.heading()).to_have_text("Topics")

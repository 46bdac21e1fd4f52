"""Operates the console as a user does: by the roles and labels of its elements."""

import os
import re
import shutil
from contextlib import closing, contextmanager
from functools import cache
from pathlib import Path
from urllib.parse import quote

from harness.installed import ensure_installed, node_modules
from harness.security import password
from playwright.sync_api import expect, sync_playwright

TIMEOUT_MS = 30_000
VIEWPORT = {"width": 1440, "height": 900}
REPORT_VIOLATIONS = """
document.addEventListener("securitypolicyviolation", (event) =>
    reportProblem(`CSP violation: ${event.violatedDirective} ${event.blockedURI}`));
"""
FIND_AXE_VIOLATIONS = """async () => {
    const { violations } = await axe.run({ preload: false, resultTypes: ["violations"] });
    return violations.flatMap(({ id, nodes }) =>
        nodes.slice(0, 5).map((node) => `${id}: ${node.html}: ${node.failureSummary}`));
}"""
SET_THEME = """(theme) => {
    if (theme) document.documentElement.dataset.theme = theme;
    else delete document.documentElement.dataset.theme;
}"""

expect.set_options(timeout=TIMEOUT_MS)


def segment(name):
    return quote(name, safe="")


@contextmanager
def launch_chromium():
    if not (program := os.environ.get("CHROMIUM")):
        ensure_installed("chromium")
        # The full browser builds a window for each new profile, which takes much more CPU time.
        program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    with sync_playwright() as playwright:
        options = ["--disable-gpu", "--disable-quic", "--no-proxy-server"]
        with closing(playwright.chromium.launch(executable_path=program, args=options)) as browser:
            yield browser


@cache
def _axe_loader():
    """A function that defines `axe`. The content security policy would block a script element."""
    source = node_modules(Path(__file__).with_name("axe")) / "axe-core" / "axe.min.js"
    return f"() => {{ {source.read_text()}\n }}"


class Console:
    """A browser tab. `other_origins` are the URLs besides the gateway's that it may contact."""

    def __init__(self, browser, gateway, other_origins=(), **options):
        self.url = gateway.url
        self.problems = []
        self._origins = tuple(f"{origin}/" for origin in (gateway.url, *other_origins))
        # Chromium does not know the test CA. The offset of the time zone reveals a use of UTC.
        defaults = {"viewport": VIEWPORT, "ignore_https_errors": True, "timezone_id": "Asia/Tokyo"}
        context = browser.new_context(**defaults | options)
        context.set_default_timeout(TIMEOUT_MS)
        context.expose_function("reportProblem", lambda text: self.problems.append(text))
        context.add_init_script(REPORT_VIOLATIONS)
        context.on("request", self._check_origin)
        self.page = context.new_page()
        self.page.on("pageerror", lambda error: self.problems.append(f"script error: {error}"))
        self.page.on("dialog", self._report_alert)
        self.dialog = self.page.get_by_role("dialog")
        self.main = self.page.get_by_role("main")

    def open(self, path):
        return self.page.goto(f"{self.url}/ui{path}")

    def log_in(self, user, secret=None):
        self.fill({"User name": user, "Password": secret or password(user)})
        self.button("Log in").click()

    def wait_for_user(self, user):
        expect(self.page.get_by_role("complementary").get_by_text(user, exact=True)).to_be_visible()

    def button(self, name, within=None):
        return (within or self.page).get_by_role("button", name=name, exact=True)

    def link(self, name):
        return self.main.get_by_role("link", name=name, exact=True)

    def heading(self):
        return self.page.get_by_role("heading", level=1)

    def tile(self, label):
        return self.page.get_by_role("group", name=label, exact=True).get_by_role("definition")

    def code(self, label):
        return self.page.get_by_role("group", name=label, exact=True)

    def table(self, label):
        return self.page.get_by_role("table", name=label, exact=True)

    def rows(self, table, text=None):
        return self.table(table).locator("tbody > tr:not(.details)").filter(has_text=text)

    def column(self, table, title):
        """Returns the cells below a heading."""
        headings = self.table(table).get_by_role("columnheader")
        expect(headings.first).to_be_attached()
        position = headings.all_text_contents().index(title) + 1
        return self.rows(table).locator(f"> td:nth-child({position})")

    def fill(self, fields, within=None):
        """Sets form controls by their labels. A list selects the option with that label."""
        for label, value in fields.items():
            control = (within or self.page).get_by_label(label, exact=True)
            if isinstance(value, list):
                control.select_option(label=value)
            elif isinstance(value, bool):
                control.set_checked(value)
            else:
                control.fill(str(value))

    def attempt(self, opener, submit, fields=None, within=None):
        """Opens a dialog, fills it in and submits it."""
        self.button(opener, within).click()
        self.fill(fields or {}, self.dialog)
        self.button(submit, self.dialog).click()

    def change(self, opener, submit, fields=None, within=None):
        """Like `attempt`, and waits until the change has succeeded."""
        self.attempt(opener, submit, fields, within)
        self.wait_until_closed()

    def wait_until_closed(self):
        # Unlike a check for visibility, this reports the dialog's error if it fails.
        expect(self.dialog).to_have_text([])

    def expect_error(self, text):
        expect(self.dialog.get_by_role("alert")).to_contain_text(re.compile(text, re.I))

    def search(self, fields):
        self.fill(fields, self.page.get_by_role("search"))
        self.button("Search").click()

    def open_record(self, offset, partition=0):
        self.button(f"Details of offset {offset} in partition {partition}").click()

    def export(self, label):
        with self.page.expect_download() as download:
            self.button(f"Export as {label}").click()
        return download.value.path().read_bytes().decode()

    def inspect(self, name):
        """Checks the page with axe in both themes. CONSOLE_SCREENSHOTS keeps a picture of each.

        A violation fails the test when it ends, so that one run reports those of all its pages.
        """
        page = self.page
        if not page.evaluate("'axe' in window"):
            page.evaluate(_axe_loader())
        # Text that is still fading in has too little contrast.
        page.emulate_media(reduced_motion="reduce")

        chosen = page.locator("html").get_attribute("data-theme")
        for theme in ("light", "dark"):
            page.evaluate(SET_THEME, theme)
            if directory := os.environ.get("CONSOLE_SCREENSHOTS"):
                page.screenshot(path=Path(directory, f"{name}-{theme}.png"))
            violations = page.evaluate(FIND_AXE_VIOLATIONS)
            self.problems += [f"axe, {name}-{theme}: {violation}" for violation in violations]
        page.evaluate(SET_THEME, chosen)

    def _check_origin(self, request):
        if not request.url.removeprefix("blob:").startswith(self._origins):
            self.problems.append(f"request to another host: {request.url}")

    def _report_alert(self, alert):
        self.problems.append(f"a script opened an alert: {alert.message}")
        alert.dismiss()

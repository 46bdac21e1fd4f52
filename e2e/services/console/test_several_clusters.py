"""A console's name and color, and its links to other consoles."""

import pytest
from playwright.sync_api import expect

REMOTE = "https://staging.example.com"


@pytest.mark.parametrize("user", ["admin", "nina"])
def test_console_is_named_and_its_links_carry_no_credentials(
    cluster, gateway, start_gateway, open_console, user
):
    settings = {
        "console.name": "Production",
        "console.color": "#d9480f",
        "console.links": f"Staging={REMOTE}, Neighbor={gateway.url}/ui/",
    }
    named = start_gateway(cluster, settings)
    console = open_console(named, user=None, other_origins=[REMOTE, gateway.url])
    page = console.page
    console.open("/topics")
    expect(page).to_have_title("Log in · Production")
    assert page.request.get(f"{named.url}/api/session").json()["console_links"] == []
    console.inspect("named-login")

    console.log_in(user)
    expect(page).to_have_title("Topics · Production")
    expect(page.locator(".cluster-color")).to_have_css("background-color", "rgb(217, 72, 15)")
    console.inspect(f"named-console-{user}")

    # The neighbor differs only in its port, so the browser would send it this console's cookie.
    page.route(f"{REMOTE}/", lambda route: route.fulfill(body="Staging", content_type="text/html"))
    for name, url in (("Staging", f"{REMOTE}/"), ("Neighbor", f"{gateway.url}/ui/")):
        console.open("/topics")
        with page.expect_request(url) as visit:
            page.get_by_role("navigation", name="Other clusters").get_by_text(name).click()
        page.wait_for_url(url)
        assert not {"cookie", "authorization", "referer"} & visit.value.all_headers().keys()
    expect(console.heading()).to_have_text("Log in")

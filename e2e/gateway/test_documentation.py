"""The commands in the gateway's pages work in the order in which they are printed."""

import re
import shutil

import pytest
from harness.admin import Admin
from harness.gateway import Gateway
from harness.installed import REPOSITORY
from harness.security import SecuredCluster, password
from harness.tools import run

PAGES = ["rest-api.md", "schema-registry.md"]
# An HTTP error fails the script. A tail has no end, so it succeeds if it runs until the timeout.
PRELUDE = """
set -euo pipefail
curl() {
    local options=(--silent --show-error --fail-with-body --noproxy '*')
    if [[ $* == */tail* ]]; then
        command curl "${options[@]}" --max-time 2 "$@" || (($? == 28))
    else
        command curl "${options[@]}" "$@"
    fi
}
"""


@pytest.mark.parametrize("page", PAGES)
def test_commands_print_the_documented_output(start_cluster, start_gateway, page):
    cluster = start_cluster()
    gateway = start_gateway(cluster, registry=True)
    text = (REPOSITORY / "docs" / page).read_text()
    blocks = re.findall(r"^```sh\n(.*?)^```", text, re.M | re.S)
    script = "".join(block for block in blocks if "example.com" not in block)
    for port, url in {8082: gateway.url, 8081: gateway.registry_url}.items():
        script = script.replace(f"localhost:{port}", url.removeprefix("http://"))

    output = run(["bash", "-c", PRELUDE + script]).stdout
    documented = re.findall(r"^# => (.*)", script, re.M)
    assert documented
    for line in documented:
        for part in line.split("..."):
            assert part.strip() in output


def test_documented_security_settings_and_acls_suffice(start_cluster, tmp_path):
    cluster = start_cluster(SecuredCluster, users=["registry"])
    pages = [(REPOSITORY / "docs" / page).read_text() for page in PAGES]
    grant = ("kafka-acls.sh", "--add", "--allow-principal", "User:registry")
    for options in re.findall(r"^\$allow (.*)", pages[1], re.M):
        Admin(cluster).run(*grant, *options.split())
    documented = tmp_path / "documented.properties"
    documented.write_text(
        "".join(re.search(r"```properties\n(.*?)```", page, re.S)[1] for page in pages)
    )
    shutil.copy(cluster.ca.certificate, tmp_path / "ca.crt")

    gateway = Gateway(cluster, tmp_path, tls=True)
    shutil.copy(gateway.settings["ssl.keystore.location"], tmp_path / "gateway.pem")
    addresses = ("bootstrap.servers", "listeners", "schema.registry.listeners")
    gateway.settings = {name: gateway.settings[name] for name in addresses}
    gateway.settings["allowed.hosts"] = gateway.host
    gateway.command.insert(1, documented)
    gateway.environment = {"REGISTRY_PASSWORD": password("registry")}
    with gateway:
        assert gateway.registry.call("POST", "/subjects/a/versions", {"schema": '"int"'})["id"] == 1
        gateway.rest.anonymous().request("GET", "/topics").assert_error(401)

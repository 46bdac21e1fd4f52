"""The settings in the gateway's pages work. The suite `tutorials` runs their commands."""

import re
import shutil

from harness.admin import Admin
from harness.gateway import Gateway
from harness.installed import REPOSITORY
from harness.markdown import code
from harness.security import SecuredCluster, password

REST_API = REPOSITORY / "docs" / "guides" / "rest-api.md"
REGISTRY = REPOSITORY / "docs" / "guides" / "schema-registry.md"
CONSOLE = REPOSITORY / "docs" / "guides" / "console.md"


def documented_gateway(cluster, directory, settings, registry):
    """Returns a gateway with the text `settings`, in which only the addresses are overridden."""
    documented = directory / "documented.properties"
    documented.write_text(settings)
    shutil.copy(cluster.ca.certificate, directory / "ca.crt")
    gateway = Gateway(cluster, directory, tls=True)
    shutil.copy(gateway.settings["ssl.keystore.location"], directory / "gateway.pem")
    addresses = ["bootstrap.servers", "listeners"]
    if registry:
        addresses.append("schema.registry.listeners")
    gateway.settings = {name: gateway.settings[name] for name in addresses}
    gateway.settings["allowed.hosts"] = gateway.host
    gateway.command.insert(1, documented)
    return gateway


def test_documented_security_settings_and_acls_suffice(start_cluster, tmp_path):
    cluster = start_cluster(SecuredCluster, users=["registry"])
    grant = ("kafka-acls.sh", "--add", "--allow-principal", "User:registry")
    for options in re.findall(r"^\$allow (.*)", code(REGISTRY, "sh", "Secure it"), re.M):
        Admin(cluster).run(*grant, *options.split())
    settings = "".join(code(page, "properties", "Secure it") for page in (REST_API, REGISTRY))
    gateway = documented_gateway(cluster, tmp_path, settings, registry=True)
    gateway.environment = {"REGISTRY_PASSWORD": password("registry")}
    with gateway:
        assert gateway.registry.call("POST", "/subjects/a/versions", {"schema": '"int"'})["id"] == 1
        gateway.rest.anonymous().request("GET", "/topics").assert_error(401)


def test_documented_login_settings_of_the_console_suffice(start_cluster, tmp_path):
    cluster = start_cluster(SecuredCluster)
    settings = code(CONSOLE, "properties", "Log in").replace("/etc/millrace", str(tmp_path))
    (tmp_path / "session.secret").write_text("s" * 32)
    gateway = documented_gateway(cluster, tmp_path, settings, registry=False)
    gateway.environment = {"OIDC_CLIENT_SECRET": "secret"}
    with gateway:
        assert gateway.rest.request("GET", "/topics").status == 200
        gateway.rest.anonymous().request("GET", "/topics").assert_error(401)

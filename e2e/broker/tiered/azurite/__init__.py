"""Azurite, Microsoft's emulator of Azure Blob Storage."""

import base64
import hmac
import re
import urllib.error
from email.utils import formatdate
from pathlib import Path

from harness.installed import node_modules
from harness.server import Server, http

ACCOUNT, KEY = "millrace", base64.b64encode(b"test-account-key").decode()
CONFLICT = 409


class Azurite(Server):
    """Has the attributes of `S3Server` that the tests of tiered storage use."""

    def __init__(self, directory, container):
        super().__init__(directory)
        port, self._container = self.ports.take(), container
        self._endpoint = f"http://{self.host}:{port}/{ACCOUNT}"
        self.environment = {
            "AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}",
            "AZURE_STORAGE_ACCOUNT_NAME": ACCOUNT,
            "AZURE_STORAGE_ACCOUNT_KEY": KEY,
        }
        self.broker_settings = {
            "remote.log.storage.system.enable": "true",
            "millrace.remote.storage.url": f"az://{container}/millrace",
            "millrace.remote.storage.endpoint": self._endpoint,
        }
        self.command = [
            node_modules(Path(__file__).parent) / ".bin" / "azurite-blob",
            *("--blobHost", self.host, "--blobPort", port, "--location", directory),
            *("--disableTelemetry", "--skipApiVersionCheck"),
        ]

    def probe(self):
        try:
            self._request("PUT", {"restype": "container"})
        except urllib.error.HTTPError as error:
            assert error.code == CONFLICT, error

    def keys(self, prefix=""):
        listing = self._request("GET", {"comp": "list", "restype": "container"}).decode()
        return [key for key in re.findall(r"<Name>(.*?)</Name>", listing) if key.startswith(prefix)]

    def _request(self, method, query):
        """Sends a request about the container, signed with the account's shared key."""
        headers = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        resource = f"/{ACCOUNT}/{ACCOUNT}/{self._container}"
        lines = [f"{name}:{value}" for name, value in headers.items()]
        lines += [resource, *(f"{name}:{value}" for name, value in query.items())]
        # The eleven standard headers that a signature covers are all empty.
        signed = method + "\n" * 12 + "\n".join(lines)
        signature = hmac.digest(base64.b64decode(KEY), signed.encode(), "sha256")
        headers["Authorization"] = f"SharedKey {ACCOUNT}:{base64.b64encode(signature).decode()}"
        parameters = "&".join(f"{name}={value}" for name, value in query.items())
        return http(f"{self._endpoint}/{self._container}?{parameters}", method, headers=headers)

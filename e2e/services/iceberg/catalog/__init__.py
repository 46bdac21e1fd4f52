"""Apache Iceberg's REST catalog: a JdbcCatalog on SQLite, with its files in an `S3Server`.

SeaweedFS has a catalog too, but that one accepts conflicting commits.
"""

from pathlib import Path

from harness.http_api import HttpApi
from harness.installed import java_classes, maven_jars
from harness.s3 import CREDENTIALS
from harness.server import Server, http
from harness.systems import FAST_STARTUP

SOURCES = Path(__file__).parent
REGION = "us-east-1"


class Catalog(Server):
    """A table's name is NAMESPACE.TABLE, with further dots between the levels of a namespace."""

    def __init__(self, directory, s3):
        jars = f"{maven_jars(SOURCES / 'pom.xml')}/*"
        classes = java_classes([SOURCES / "CatalogServer.java"], jars)
        super().__init__(directory)
        port = self.ports.take()
        self.url = f"http://{self.host}:{port}"
        self.api = HttpApi(self.url)

        # Iceberg's properties for the bucket, which all its implementations understand.
        self.storage = {
            "s3.endpoint": s3.endpoint,
            "s3.path-style-access": "true",
            "s3.access-key-id": CREDENTIALS["AWS_ACCESS_KEY_ID"],
            "s3.secret-access-key": CREDENTIALS["AWS_SECRET_ACCESS_KEY"],
            "client.region": REGION,
        }
        properties = self.storage | {
            "uri": f"jdbc:sqlite:{directory / 'catalog.db'}",
            # SQLite has one writer, and fails the transactions of further connections.
            "clients": 1,
            "jdbc.schema-version": "V1",
            "io-impl": "org.apache.iceberg.aws.s3.S3FileIO",
            "warehouse": f"s3://{s3.bucket}/warehouse",
        }
        self.command = ["java", *FAST_STARTUP, "-cp", f"{classes}:{jars}", "CatalogServer", port]
        self.command += [f"{name}={value}" for name, value in properties.items()]

    def probe(self):
        http(f"{self.url}/v1/config", timeout_s=15)

    def metadata(self, table):
        """Returns the table's metadata in the JSON of Iceberg's specification, or None."""
        response = self.api.request("GET", _path(table))
        assert response.status in (200, 404), response.content
        return response.json.get("metadata")

    def snapshots(self, table):
        """Returns the snapshots, oldest first. The list is empty if the table does not exist."""
        snapshots = (self.metadata(table) or {}).get("snapshots", [])
        return sorted(snapshots, key=lambda snapshot: snapshot["sequence-number"])

    def update(self, table, *updates):
        self.api.call("POST", _path(table), {"requirements": [], "updates": updates})

    def set_ref(self, table, name, snapshot, kind="branch"):
        """Points a branch or a tag at a snapshot. For the branch `main`, that is a rollback."""
        reference = {"ref-name": name, "type": kind, "snapshot-id": snapshot["snapshot-id"]}
        self.update(table, {"action": "set-snapshot-ref"} | reference)

    def drop(self, table):
        self.api.call("DELETE", _path(table))


def _path(table):
    *levels, name = table.split(".")
    return f"/v1/namespaces/{'%1F'.join(levels)}/tables/{name}"

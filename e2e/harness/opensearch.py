"""OpenSearch from conda-forge and Elasticsearch from Maven, each as a single node."""

import json
import os
import shutil
from pathlib import Path

from .installed import conda_prefix, maven_archive
from .server import Server, http
from .systems import FAST_FRAMEWORK_STARTUP

# Maven found no newer release of this archive.
ELASTICSEARCH = "org.elasticsearch.distribution.integ-test-zip:elasticsearch:8.19.21:zip"
JAVA_OPTIONS = f"-Xms512m -Xmx512m -XX:-AlwaysPreTouch {FAST_FRAMEWORK_STARTUP}"
PAGE_SIZE = 10_000
# Neither server runs as root. In a user namespace it has another ID and can still read the cache.
AS_OTHER_USER = ["unshare", "--user", "--map-user=65534", "--map-group=65534"]


class SearchServer(Server):
    """`name` is the name of the program in `home`, and `prefix` starts its variables."""

    def __init__(self, directory, home, name, prefix, settings=None):
        super().__init__(directory)
        port = self.ports.take()
        self.url = f"http://{self.host}:{port}"
        config = shutil.copytree(home / "config", directory / "config")
        # The log of the garbage collector would be written to the shared installation.
        options = (config / "jvm.options").read_text().splitlines(keepends=True)
        options = [option for option in options if "-Xlog" not in option]
        (config / "jvm.options").write_text("".join(options))
        settings = {
            "discovery.type": "single-node",
            "network.host": self.host,
            "http.port": port,
            "transport.port": self.ports.take(),
            "path.data": str(directory / "data"),
            "path.logs": str(directory / "logs"),
            "cluster.routing.allocation.disk.threshold_enabled": False,
        } | (settings or {})
        (config / f"{name}.yml").write_text(json.dumps(settings))
        (directory / "tmp").mkdir()
        self.environment = {
            f"{prefix}_PATH_CONF": str(config),
            f"{prefix}_TMPDIR": str(directory / "tmp"),
            f"{prefix}_JAVA_OPTS": JAVA_OPTIONS,
        }
        self.command = [*(AS_OTHER_USER if os.geteuid() == 0 else []), home / "bin" / name]

    def probe(self):
        self.call("GET", "/_cluster/health?wait_for_status=yellow&timeout=5s")

    def call(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        return json.loads(http(self.url + path, method, data, {"Content-Type": "application/json"}))

    def count(self, index):
        """Returns the number of documents in an index, which is 0 until the index exists."""
        self.call("POST", "/_refresh")
        return self.call("GET", f"/{index}/_count?ignore_unavailable=true")["count"]

    def documents(self, index, query=None):
        """Returns the documents that match a query, by their IDs."""
        self.call("POST", f"/{index}/_refresh")
        search = {"size": PAGE_SIZE, "query": query or {"match_all": {}}}
        page, documents = self.call("POST", f"/{index}/_search?scroll=1m", search), {}
        while hits := page["hits"]["hits"]:
            documents |= {hit["_id"]: hit["_source"] for hit in hits}
            scroll = {"scroll": "1m", "scroll_id": page["_scroll_id"]}
            page = self.call("POST", "/_search/scroll", scroll)
        return documents


class OpenSearchServer(SearchServer):
    def __init__(self, directory):
        prefix = Path(conda_prefix("opensearch", "3.5.0"))
        home = prefix / "libexec" / "opensearch"
        # The package lacks this directory, without which the server does not start.
        (home / "plugins").mkdir(exist_ok=True)
        super().__init__(directory, home, "opensearch", "OPENSEARCH")
        self.environment["OPENSEARCH_JAVA_HOME"] = str(prefix / "lib" / "jvm")


class ElasticsearchServer(SearchServer):
    """The reduced build that Elastic publishes for integration tests."""

    def __init__(self, directory):
        settings = {"xpack.security.enabled": False}
        super().__init__(directory, maven_archive(ELASTICSEARCH), "elasticsearch", "ES", settings)
        java_home = Path(shutil.which("java")).resolve().parents[1]
        self.environment["ES_JAVA_HOME"] = os.environ.get("JAVA_HOME", str(java_home))

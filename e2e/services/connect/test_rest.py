"""The REST API. Apache's runtime defines the behavior, and the native runtime must match it."""

import urllib.error

import pytest
from confluent_kafka import ConsumerGroupState
from confluent_kafka.admin import AdminClient
from harness import assert_stays, wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.connect import ConnectWorker
from harness.server import http

from .task_warnings import task_failed, task_reconnects

SOURCE_CLASS = "org.apache.kafka.connect.file.FileStreamSourceConnector"
SINK_CLASS = "org.apache.kafka.connect.file.FileStreamSinkConnector"
AUTH = ("operator", "rest-password")
TOPIC = "lines"


@pytest.fixture(params=[pytest.param("native", marks=pytest.mark.quick), "jvm"])
def runtime(request):
    if request.param == "native":
        return "native"
    request.getfixturevalue("jvm_runtime")
    return "standalone"


def test_listener_without_a_host_accepts_ipv4_and_ipv6(start_cluster, tmp_path, runtime):
    cluster = start_cluster()
    create_topic(cluster, TOPIC)
    worker = ConnectWorker(cluster, tmp_path / "worker", runtime=runtime)
    worker.environment["POD_IP"] = "::1"
    with (worker.directory / "worker.properties").open("a") as settings:
        settings.write(f"\nlisteners={worker.url.replace(worker.host, '')}\n")
    with worker:
        worker.url = worker.url.replace(worker.host, "[::1]")
        (tmp_path / "lines").touch()
        source = {"connector.class": SOURCE_CLASS, "topic": TOPIC, "file": f"{tmp_path}/lines"}
        worker.call("PUT", "/connectors/lines/config", source)
        # Other workers forward requests to this address.
        assert worker.wait_for_tasks("lines")[0]["worker_id"].startswith("[::")


def test_api_rejects_other_sites_and_files(start_cluster, connect_worker, tmp_path, runtime):
    cluster = start_cluster()
    create_topic(cluster, TOPIC)
    allowed, outside = tmp_path / "allowed", tmp_path / "outside"
    allowed.mkdir()
    (allowed / "link").symlink_to(outside)
    sink = {"connector.class": SINK_CLASS, "topics": TOPIC, "file": f"{allowed}/copy"}
    own = sink | {"name": "own", "file": tmp_path / "own"}
    settings = {"rest.allowed.paths": allowed, "rest.allowed.hosts": "connect.example"}
    worker = connect_worker(cluster, [own], settings, runtime=runtime)
    path = "/connectors/sink/config"
    for headers, status in [
        ({"Host": "attacker.example"}, 403),
        ({"Origin": "http://attacker.example"}, 403),
        ({"Sec-Fetch-Site": "cross-site"}, 403),
        ({"Host": "connect.example", "Origin": "http://connect.example"}, 201),
    ]:
        assert worker.request("PUT", path, sink, headers=headers)[0] == status
        assert worker.request("GET", "/health", headers=headers)[0] == 200

    for file in (str(outside), f"{allowed}/../outside", f"{allowed}/link", f"{allowed}/link/"):
        for request in [
            ("POST", "/connectors", {"name": "new", "config": sink | {"file": file}}),
            ("PUT", path, sink | {"file": file}),
            ("PATCH", "/connectors/own/config", {"file": file}),
        ]:
            status, error = worker.request(*request)
            assert status == 400 and "rest.allowed.paths" in error["message"]
    to_source = {"connector.class": SOURCE_CLASS, "topic": TOPIC, "topics": None}
    assert worker.request("PATCH", "/connectors/own/config", to_source)[0] == 400
    worker.call("POST", "/connectors/own/restart")
    assert not outside.exists()


@pytest.mark.quick
@pytest.mark.expect_warnings(task_failed("rest.allowed.paths"), task_reconnects("does not exist"))
def test_file_is_checked_again_when_it_is_opened(start_cluster, connect_worker, tmp_path):
    (tmp_path / "name").write_text("confidential")
    settings = {
        "config.providers": "dir",
        "config.providers.dir.class": "org.apache.kafka.DirectoryConfigProvider",
    }
    cluster = start_cluster()
    create_topic(cluster, TOPIC)
    worker = connect_worker(cluster, settings=settings)
    file = f"{tmp_path}/${{dir:{tmp_path}:name}}"
    config = {"connector.class": SOURCE_CLASS, "topic": TOPIC, "file": file}
    worker.call("PUT", "/connectors/a/config", config)
    trace = wait_until("the task has an error", lambda: worker.tasks("a")[0].get("trace"))
    assert f"{tmp_path}/******** does not exist" in trace
    (tmp_path / "confidential").symlink_to(__file__)
    assert "rest.allowed.paths" in worker.wait_for_failure("a")
    assert worker.request("POST", "/connectors/a/restart")[0] == 400


@pytest.mark.quick
def test_setting_without_effect_is_rejected_by_name(start_cluster, connect_worker, tmp_path):
    worker = connect_worker(start_cluster())
    source = {"name": "a", "connector.class": SOURCE_CLASS, "topic": TOPIC, "file": str(tmp_path)}
    validate = f"/connector-plugins/{SOURCE_CLASS}/config/validate"
    for name, value in {
        "exactly.once.support": "required",
        "topic.creation.default.partitions": "many",
        "batch.size": " ",
        "value.converter.schema.enable": "true",
        "transforms.mask.type": "MaskField$Value",
        "producer.override.interceptor.classes": "com.example.Audit",
    }.items():
        result = worker.call("PUT", validate, source | {name: value})
        values = [config["value"] for config in result["configs"]]
        assert [value["name"] for value in values if value["errors"]] == [name]
        status, error = worker.request("PUT", "/connectors/a/config", source | {name: value})
        assert status == 400 and f"\n{name}: " in error["message"]
    assert worker.call("GET", "/connectors") == []


@pytest.mark.expect_warnings(task_failed("bad record"))
def test_rest_api_matches_kafka_connect(start_cluster, connect_worker, tmp_path, runtime):
    cluster = start_cluster()
    create_topic(cluster, TOPIC)
    users = tmp_path / "users.properties"
    users.write_text("=".join(AUTH))
    settings = {"rest.basic.auth.file": users}
    worker = connect_worker(cluster, settings=settings, runtime=runtime, auth=AUTH)
    api = Scenario(worker, tmp_path)
    api.check_authentication()
    api.check_worker(cluster)
    api.check_plugins()
    api.check_validation()
    api.check_missing_connector()
    api.check_creation()
    api.check_status()
    api.check_topics()
    api.check_pause()
    api.check_restart(cluster)
    api.check_sink_offsets()
    api.check_source_offsets()
    api.check_reconfiguration()
    api.check_failed_task()
    api.check_deletion()


class Scenario:
    """The steps of the test. Each step continues from the state that the previous one left."""

    def __init__(self, worker, directory):
        self.worker = worker
        self.input, self.output = directory / "input.txt", directory / "output.txt"
        self.input.write_text("a\nb\n")
        self.source = {"connector.class": SOURCE_CLASS, "file": str(self.input), "topic": TOPIC}
        self.sink = {"connector.class": "FileStreamSink", "file": str(self.output), "topics": TOPIC}

    def check_authentication(self):
        assert http(f"{self.worker.url}/health"), "probes need no password"
        wrong = {"Authorization": "Basic b3BlcmF0b3I6d3Jvbmc="}  # operator:wrong
        for path in ("/", "/connectors", "/connector-plugins"):
            for headers in ({}, wrong):
                with pytest.raises(urllib.error.HTTPError, match="401"):
                    http(self.worker.url + path, headers=headers)

    def check_worker(self, cluster):
        root = self.get("/")
        assert root.keys() == {"version", "commit", "kafka_cluster_id"}
        assert root["kafka_cluster_id"] == cluster.id
        health = self.get("/health")
        assert (health.keys(), health["status"]) == ({"status", "message"}, "healthy")
        assert self.get("/connectors") == []
        self.error(404, "GET", "/unknown")

    def check_plugins(self):
        plugins = {plugin["class"]: plugin for plugin in self.get("/connector-plugins")}
        assert (plugins[SOURCE_CLASS]["type"], plugins[SINK_CLASS]["type"]) == ("source", "sink")
        assert plugins[SINK_CLASS].keys() == {"class", "type", "version"}
        definitions = self.get(f"/connector-plugins/{SOURCE_CLASS}/config")
        settings = {setting["name"]: setting for setting in definitions}
        assert (settings["topic"]["type"], settings["topic"]["required"]) == ("STRING", True)
        batch_size = settings["batch.size"]
        assert (batch_size["type"], batch_size["default_value"]) == ("INT", "2000")
        self.error(404, "GET", "/connector-plugins/Unknown/config")

    def check_validation(self):
        path = "/connector-plugins/FileStreamSourceConnector/config/validate"
        valid = self.source | {"name": "source"}
        result = self.expect(200, "PUT", path, valid)
        assert result.keys() == {"name", "error_count", "groups", "configs"}
        assert (result["name"], result["error_count"]) == (SOURCE_CLASS, 0)
        without_topic = {name: value for name, value in valid.items() if name != "topic"}
        for name, settings in {
            "topic": without_topic,
            "batch.size": valid | {"batch.size": "many"},
            "tasks.max": valid | {"tasks.max": "0"},
        }.items():
            result = self.expect(200, "PUT", path, settings)
            values = [config["value"] for config in result["configs"]]
            assert [value["name"] for value in values if value["errors"]] == [name]
            assert result["error_count"] > 0
            assert name in self.error(400, "PUT", "/connectors/source/config", settings)
        self.error(400, "PUT", path, valid | {"connector.class": SINK_CLASS})
        self.error(400, "PUT", "/connectors/other/config", valid)
        self.error(400, "POST", "/connectors", {"name": "source", "config": {"topic": TOPIC}})
        assert self.get("/connectors") == []

    def check_missing_connector(self):
        # For /stop and the other restarts, Apache's standalone runtime responds with 500.
        for method, paths in {
            "GET": ["", "/config", "/status", "/tasks", "/tasks/0/status", "/offsets"],
            "PUT": ["/pause", "/resume"],
            "POST": ["/restart?includeTasks=true"],
            "DELETE": ["", "/offsets"],
        }.items():
            for path in paths:
                assert "missing" in self.error(404, method, f"/connectors/missing{path}")
        self.error(404, "PATCH", "/connectors/missing/config", {"topic": TOPIC})

    def check_creation(self):
        request = {"name": "source", "config": self.source}
        created = self.expect(201, "POST", "/connectors", request)
        assert created.keys() == {"name", "config", "tasks", "type"}
        assert (created["config"], created["type"]) == (self.source | {"name": "source"}, "source")
        assert "source" in self.error(409, "POST", "/connectors", request)
        assert self.expect(201, "PUT", "/connectors/sink/config", self.sink)["type"] == "sink"
        self.wait_for_output("ab")
        assert sorted(self.get("/connectors")) == ["sink", "source"]
        config = self.sink | {"name": "sink"}
        task_id = {"connector": "sink", "task": 0}
        info = {"name": "sink", "config": config, "tasks": [task_id], "type": "sink"}
        assert self.get("/connectors/sink") == info
        assert self.get("/connectors/sink/config") == config
        (task,) = self.get("/connectors/sink/tasks")
        assert (task["id"], task["config"]["file"]) == (task_id, str(self.output))

    def check_status(self):
        status = self.wait_for_state("sink", "RUNNING")
        assert status.keys() == {"name", "connector", "tasks", "type"}
        assert status["connector"].keys() == {"state", "worker_id", "version"}
        assert status["connector"]["worker_id"] == self.worker.url.removeprefix("http://")
        assert status["tasks"][0].keys() == {"id", "state", "worker_id", "version"}
        assert self.get("/connectors/sink/tasks/0/status") == status["tasks"][0]
        self.error(404, "GET", "/connectors/sink/tasks/1/status")
        expanded = self.get("/connectors?expand=status&expand=info")
        assert expanded["sink"] == {"status": status, "info": self.get("/connectors/sink")}

    def check_topics(self):
        for name in ("source", "sink"):
            self.wait_for(f"/connectors/{name}/topics", {name: {"topics": [TOPIC]}})
        self.expect(202, "PUT", "/connectors/sink/topics/reset")
        self.wait_for("/connectors/sink/topics", {"sink": {"topics": []}})

    def check_pause(self):
        self.expect(202, "PUT", "/connectors/sink/pause")
        self.wait_for_state("sink", "PAUSED")
        with self.input.open("a") as file:
            file.write("c\n")
        wait_until("the source has stored its position", lambda: self.source_positions() == [6])
        assert_stays("the paused sink writes nothing", lambda: self.written() == "ab", 1)
        self.resume("sink")
        self.wait_for_output("abc")

    def check_restart(self, cluster):
        admin = AdminClient(cluster.client_config())

        def has_joined():
            """A task that stops while it joins stays a pending member, which blocks a reset."""
            (group,) = admin.describe_consumer_groups(["connect-sink"]).values()
            return group.result(TIMEOUT_S).state == ConsumerGroupState.STABLE

        self.wait_for("/connectors/sink/offsets", sink_offsets(3))
        self.expect(204, "POST", "/connectors/sink/restart")
        self.expect(204, "POST", "/connectors/sink/tasks/0/restart")
        wait_until("the task has joined its group", has_joined)
        status = self.expect(202, "POST", "/connectors/sink/restart?includeTasks=true")
        assert (status["name"], len(status["tasks"])) == ("sink", 1)
        wait_until("the task has joined its group", has_joined)
        self.wait_for_state("sink", "RUNNING")

    def check_sink_offsets(self):
        path = "/connectors/sink/offsets"
        self.stop_to_change_offsets("sink", sink_offsets(1))
        self.error(400, "PATCH", path, {"offsets": []})
        self.error(400, "PATCH", path, self.source_offsets(0))
        assert self.expect(200, "PATCH", path, sink_offsets(1)).keys() == {"message"}
        assert self.get(path) == sink_offsets(1)
        self.resume("sink")
        self.wait_for_output("abc" + "bc")
        self.stop_to_change_offsets("sink", sink_offsets(1))
        assert self.expect(200, "DELETE", path).keys() == {"message"}
        assert self.get(path) == {"offsets": []}
        self.resume("sink")
        self.wait_for_output("abcbc" + "abc")

    def check_source_offsets(self):
        path = "/connectors/source/offsets"
        self.stop_to_change_offsets("source", self.source_offsets(4))
        self.expect(200, "PATCH", path, self.source_offsets(4))
        assert self.get(path) == self.source_offsets(4)
        self.resume("source")
        self.wait_for_output("abcbcabc" + "c")
        self.stop_to_change_offsets("source", self.source_offsets(4))
        self.expect(200, "DELETE", path)
        assert self.get(path) == {"offsets": []}
        self.resume("source")
        self.wait_for_output("abcbcabcc" + "abc")

    def check_reconfiguration(self):
        path, config = "/connectors/source/config", self.source | {"name": "source"}
        changed = config | {"batch.size": "10"}
        assert self.expect(200, "PUT", path, changed)["config"] == changed
        patch = {"batch.size": None, "tasks.max": "1"}
        assert self.expect(200, "PATCH", path, patch)["config"] == config | {"tasks.max": "1"}
        self.error(400, "PATCH", path, {"batch.size": "many"})
        assert self.get(path) == config | {"tasks.max": "1"}

    def check_failed_task(self):
        # The records have no schemas, so the converter rejects the first one.
        converter = "org.apache.kafka.connect.json.JsonConverter"
        config = self.sink | {
            "value.converter": converter,
            "value.converter.schemas.enable": "true",
        }
        request = {"name": "failing", "config": config, "initial_state": "STOPPED"}
        self.expect(201, "POST", "/connectors", request)
        self.wait_for_state("failing", "STOPPED")
        self.expect(202, "PUT", "/connectors/failing/resume")
        assert "schema" in self.worker.wait_for_failure("failing")
        assert self.get("/connectors/failing/status")["connector"]["state"] == "RUNNING"
        self.expect(202, "POST", "/connectors/failing/restart?includeTasks=true&onlyFailed=true")

    def check_deletion(self):
        # This comes last, because Apache's standalone runtime then lists the missing task.
        self.error(404, "POST", "/connectors/sink/tasks/1/restart")
        for name in ("failing", "source", "sink"):
            assert self.expect(204, "DELETE", f"/connectors/{name}") is None
            self.error(404, "GET", f"/connectors/{name}")
        assert self.get("/connectors") == []

    def stop_to_change_offsets(self, name, offsets):
        """Checks that the offsets of a running connector cannot change, and then stops it."""
        self.error(400, "PATCH", f"/connectors/{name}/offsets", offsets)
        self.error(400, "DELETE", f"/connectors/{name}/offsets")
        self.expect(204, "PUT", f"/connectors/{name}/stop")
        self.wait_for_state(name, "STOPPED")

    def resume(self, name):
        self.expect(202, "PUT", f"/connectors/{name}/resume")
        self.wait_for_state(name, "RUNNING")

    def source_offsets(self, position):
        entry = {"partition": {"filename": str(self.input)}, "offset": {"position": position}}
        return {"offsets": [entry]}

    def source_positions(self):
        """The native source's offsets also have fields that identify the file."""
        offsets = self.get("/connectors/source/offsets")["offsets"]
        assert all(entry["partition"] == {"filename": str(self.input)} for entry in offsets)
        return [entry["offset"]["position"] for entry in offsets]

    def written(self):
        return self.output.read_text().replace("\n", "") if self.output.exists() else ""

    def expect(self, expected, method, path, body=None):
        status, response = self.worker.request(method, path, body)
        assert status == expected, f"{method} {path} returned {status}: {response}"
        return response

    def get(self, path):
        return self.expect(200, "GET", path)

    def error(self, status, method, path, body=None):
        """Checks the format of an error, and returns its message."""
        response = self.expect(status, method, path, body)
        assert (response.keys(), response["error_code"]) == ({"error_code", "message"}, status)
        return response["message"]

    def wait_for(self, path, expected):
        wait_until(f"{path} is {expected}", lambda: self.get(path) == expected)

    def wait_for_output(self, expected):
        wait_until(f"the sink has written {expected}", lambda: len(self.written()) >= len(expected))
        assert self.written() == expected

    def wait_for_state(self, name, state):
        """A stopped connector has no tasks."""

        def find():
            code, status = self.worker.request("GET", f"/connectors/{name}/status")
            parts = [status["connector"], *status["tasks"]] if code == 200 else []
            states = [part["state"] for part in parts]
            return states == [state] * (1 if state == "STOPPED" else 2) and status

        return wait_until(f"{name} is {state}", find)


def sink_offsets(offset):
    partition = {"kafka_topic": TOPIC, "kafka_partition": 0}
    return {"offsets": [{"partition": partition, "offset": {"kafka_offset": offset}}]}

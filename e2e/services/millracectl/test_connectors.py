"""`connector`."""

import json

import pytest
from harness import wait_until
from harness.security import password
from harness.topic_data import write

from .runner import row


def test_connector_is_applied_paused_and_deleted(ctl, cluster, worker, topic, tmp_path):
    output = tmp_path / "output.txt"
    config = {"connector.class": "FileStreamSink", "topics": topic, "file": str(output)}
    assert any("FileStreamSink" in plugin["class"] for plugin in ctl.json("connector plugins"))
    ctl.run("connector apply -f -", json.dumps({"name": "copy", "config": config}))
    write(cluster, topic, ["7"])
    worker.wait_until("the record is copied", lambda: output.exists() and output.read_text())
    assert row(ctl.json("connector list"), name="copy", type="sink", tasks=["RUNNING"])

    ctl.run("connector apply copy -f -", json.dumps(config))
    (tmp_path / "changed.json").write_text(json.dumps(config | {"tasks.max": "1"}))
    ctl.confirm("connector apply copy -f changed.json")
    assert worker.call("GET", "/connectors/copy/config")["tasks.max"] == "1"

    ctl.run("connector pause copy")
    worker.wait_for_tasks("copy", "PAUSED")
    ctl.run("connector resume copy")
    worker.wait_for_tasks("copy")
    ctl.confirm("connector delete copy")
    assert worker.call("GET", "/connectors") == []
    assert "404" in ctl.error_of("connector pause copy")


@pytest.mark.expect_warnings("the task failed.*offset 0")
def test_failed_connector_is_described_and_restarted(ctl, cluster, worker, topic, tmp_path):
    (tmp_path / "sink.properties").write_text(
        f"connector.class=FileStreamSink\ntopics={topic}\nfile={tmp_path}/output.txt\n"
        "value.converter=io.confluent.connect.avro.AvroConverter\n"
        "value.converter.schema.registry.url=http://registry.invalid\n"
        "value.converter.basic.auth.credentials.source=USER_INFO\n"
        f"value.converter.basic.auth.user.info=reader:{password('reader')}\n"
    )
    write(cluster, topic, ["not Avro"])
    ctl.run("connector apply broken -f sink.properties")
    trace = worker.wait_for_failure("broken")
    assert f"ERROR OF TASK 0:\n{trace}" in ctl.run("connector describe broken").stdout
    config = ctl.json("connector describe broken")["config"]
    assert row(config, name="value.converter.basic.auth.user.info", value="********")
    masked = json.dumps({setting["name"]: setting["value"] for setting in config})
    assert "has the mask" in ctl.error_of("connector apply -f -", masked)
    bundle = ctl.json("debug bundle -f -")
    assert row(bundle["connectors"], name="broken", tasks=["FAILED"])
    assert "not Avro" not in str(bundle)

    ctl.run(f"topic trim {topic} --before end --yes")
    ctl.run("connector restart broken")
    wait_until("the task runs", lambda: row(worker.tasks("broken"), id=0)["state"] == "RUNNING")


def test_plugin_describes_and_validates_settings(ctl, worker, topic):
    assert row(ctl.json("connector plugins FileStreamSink"), name="format", default="text")
    config = {"name": "checked", "connector.class": "FileStreamSink", "topics": topic}
    ctl.run("connector validate -f -", json.dumps(config))

    command = "connector validate -f -"
    assert "format: " in ctl.error_of(command, json.dumps(config | {"format": "xml"}))
    assert "401" in ctl.error_of(f"{command} --connect-url {worker.url}", json.dumps(config))
    assert worker.call("GET", "/connectors") == []


def test_connector_of_the_operator_is_read_only(ctl, worker, topic):
    config = {"connector.class": "FileStreamSink", "topics": topic}
    worker.call("PUT", "/connectors/owned/config", config | {"millrace.managed.by": "operator"})
    assert row(ctl.json("connector list"), name="owned", managed=True)
    for command in ("apply owned -f - --yes", "pause owned", "delete owned --yes"):
        assert "KafkaConnector" in ctl.error_of(f"connector {command}", json.dumps(config))
    ctl.run("connector restart owned")


def test_login_goes_to_another_url_only_with_an_explicit_context(ctl, worker):
    assert "401" in ctl.error_of(f"connector list --connect-url {worker.url}")
    assert ctl.json(f"connector list --connect-url {worker.url} --context admin") == []

"""What stops a broker at startup, and what does not."""

import pytest
from harness.tools import run

pytestmark = [pytest.mark.quick, pytest.mark.millrace_only("the messages are Millrace's own")]


def start_again(node, *overrides, environment=None):
    """Starts another broker with a node's settings, and returns the error with which it exits."""
    command = node.system.server_command(node.directory / "server.properties")
    result = run(
        [*command, *(f"--override={each}" for each in overrides)], environment, check=False
    )
    assert result.returncode == 1
    return result.stderr


def test_only_a_misspelled_setting_in_the_environment_stops_the_broker(start_cluster, tmp_path):
    node = start_cluster().nodes[1]
    node.stop()
    node.environment = {
        "MILLRACE_CACHE_DIR": str(tmp_path),
        "MILLRACE_HOME": str(tmp_path),
        "MILLRACE_PORT": "tcp://10.0.0.1:9092",
        "MILLRACE_SERVICE_HOST": "10.0.0.1",
        "MILLRACE_VERSION": "0.1.0",
    }
    node.start()
    error = start_again(node, environment={"MILLRACE_NUM_PARTITONS": "3"})
    assert "did you mean MILLRACE_NUM_PARTITIONS" in error


def test_second_broker_on_a_directory_says_that_another_broker_uses_it(start_cluster):
    node = start_cluster().nodes[1]
    expected = f"another broker uses the log directory {node.settings['log.dirs']};"
    assert expected in start_again(node)
    assert expected in start_again(node, "listeners=PLAINTEXT://:0,CONTROLLER://:0")

"""Fixtures that run the jobs in examples/."""

import subprocess

import pytest
from harness.program import Program

from .orders import EXAMPLES, Orders

INSTALL_TIMEOUT_S = 1800
TEST_TIMEOUT_S = 300


def pytest_collection_modifyitems(items):
    # A first download may take longer than a test, so the time limit excludes the fixtures.
    for item in items:
        if "run_script" in item.fixturenames:
            item.add_marker(pytest.mark.timeout(TEST_TIMEOUT_S, func_only=True))


@pytest.fixture(scope="module")
def run_script(request):
    """Installs the example that the test module names in EXAMPLE, and returns its run.sh."""
    script = EXAMPLES / request.module.EXAMPLE / "run.sh"
    subprocess.run([script, "--install"], check=True, timeout=INSTALL_TIMEOUT_S)
    return script


@pytest.fixture
def cluster(start_cluster):
    return start_cluster()


@pytest.fixture
def orders(cluster):
    return Orders(cluster)


@pytest.fixture
def start_job(run_script, cluster, tmp_path):
    """Returns a function that starts the example. The process is killed when the test ends."""
    jobs = []

    def start(*arguments):
        # A short run uses less CPU with a single compiler tier.
        options = f"JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -Djava.io.tmpdir={tmp_path}"
        environment = ["env", f"--chdir={tmp_path}", f"TMPDIR={tmp_path}", options]
        command = [*environment, run_script, cluster.bootstrap, *arguments]
        jobs.append(Program(command, tmp_path / f"job-{len(jobs) + 1}"))
        return jobs[-1]

    yield start
    for job in jobs:
        job.kill()
        for path in (job.output_path, job.log_path):
            print(f"--- {path}\n{path.read_text(errors='replace')[-4000:]}")

"""Fixtures that run the jobs in examples/."""

import pytest
from harness.installed import ensure_installed, execute
from harness.program import Program
from harness.systems import FAST_FRAMEWORK_STARTUP

from .orders import EXAMPLES, Orders


@pytest.fixture(scope="module")
def run_script(request):
    """Installs the example that the test module names in EXAMPLE, and returns its run.sh."""
    script = EXAMPLES / request.module.EXAMPLE / "run.sh"
    ensure_installed("java")
    ensure_installed("maven")
    execute(script, "--install")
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
        options = f"JAVA_TOOL_OPTIONS={FAST_FRAMEWORK_STARTUP} -Djava.io.tmpdir={tmp_path}"
        environment = ["env", f"--chdir={tmp_path}", f"TMPDIR={tmp_path}", options]
        command = [*environment, run_script, cluster.bootstrap, *arguments]
        jobs.append(Program(command, tmp_path / f"job-{len(jobs) + 1}"))
        return jobs[-1]

    yield start
    for job in jobs:
        job.kill()
        for path in (job.output_path, job.log_path):
            print(f"--- {path}\n{path.read_text(errors='replace')[-4000:]}")

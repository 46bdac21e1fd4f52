"""`sql`."""

import pytest
from harness.installed import REPOSITORY, service_class_path
from harness.schemas import avro, record
from harness.sql import JAVA_OPTIONS


@pytest.fixture
def _flink():
    service_class_path("streams")


@pytest.mark.usefixtures("_flink")
def test_query_in_a_checkout_uses_the_logins_of_the_context(ctl, serializers, tmp_path):
    serializers.create("drinks", avro(record("Drink", name="string")), [{"name": "oolong"}])
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "millracectl").symlink_to(ctl.program)
    ctl.program = REPOSITORY / "bin" / "millracectl"
    ctl.environment |= {"MILLRACE_HOME": tmp_path, "JAVA_OPTS": " ".join(JAVA_OPTIONS)}
    query = "--bounded --execute 'SELECT UPPER(name) FROM drinks'"
    assert "OOLONG" in ctl.run(f"sql {query} --checkpoint-dir {tmp_path}/checkpoints").stdout


@pytest.mark.quick
def test_missing_script_is_explained(new_ctl, tmp_path):
    new_ctl.environment["PATH"] = tmp_path
    error = new_ctl.error_of("sql")
    assert "millrace-sql.sh is not installed" in error and "JDK" in error

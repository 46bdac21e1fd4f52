"""The .deb from installation to purge, with the broker running under its unit."""

import pytest
from harness import logs
from harness.markdown import code

from .machine import GUIDE, Journal

BIN = "/usr/lib/millrace/bin"
CONFIG = "/etc/millrace/server.properties"
INSTALL = "dpkg --install millrace_*.deb"
READY = "curl --fail http://127.0.0.1:9644/readyz"
TOPIC = "--bootstrap-server localhost:9092 --topic orders"


@pytest.fixture
def journal(machine):
    """Fails the test if the broker logs a warning."""
    journal = Journal(machine)
    yield journal
    logs.unwatch(journal)
    print(machine.run("journalctl --unit millrace --lines 50"))


@pytest.fixture
def broker(machine, journal):
    """A machine whose broker is running and stores one record."""
    machine.follow_guide("Install on Debian or Ubuntu")
    logs.watch(journal)
    produce(machine)
    return machine


def produce(machine):
    machine.run(f"{BIN}/kafka-console-producer.sh {TOPIC}", stdin="first\n")


def assert_serves_record(machine):
    machine.wait_for(READY)
    options = "--from-beginning --max-messages 1 --timeout-ms 60000"
    assert machine.run(f"{BIN}/kafka-console-consumer.sh {TOPIC} {options}") == "first"


def unit_property(machine, name):
    return machine.run(f"systemctl show millrace --value --property {name}")


def add_drop_in(machine, text):
    path = "/etc/systemd/system/millrace.service.d/override.conf"
    machine.run(f"install -D -m 644 /dev/stdin {path}; systemctl daemon-reload", stdin=text)


def test_installation_is_complete_and_starts_nothing(machine):
    machine.run(INSTALL)
    assert machine.run("dpkg --verify millrace") == ""
    depends = machine.run("dpkg-deb --field millrace_*.deb Depends")
    assert "libc6 (>=" in depends
    # The programs contain GCC's libraries, because Debian's may be older than the compiler.
    assert "libgcc" not in depends and "libstdc++" not in depends
    assert "Test <test@example.com>" in machine.run("dpkg-deb --field millrace_*.deb Maintainer")
    assert machine.run("systemd-analyze verify millrace.service 2>&1") == ""
    # The threshold is an exposure of 2 out of 10.
    machine.run("systemd-analyze security --offline=yes --threshold=20 millrace.service")
    assert unit_property(machine, "UnitFileState") == "disabled"
    assert unit_property(machine, "ActiveState") == "inactive"
    owners = machine.run("stat -c %U:%G:%a /etc/millrace /var/lib/millrace").split()
    assert owners == ["root:millrace:750", "millrace:millrace:750"]
    machine.run("""
        source /usr/share/bash-completion/completions/millracectl
        complete -p millracectl
        grep '^#compdef millracectl' /usr/share/zsh/vendor-completions/_millracectl
        grep complete /usr/share/fish/vendor_completions.d/millracectl.fish
    """)


def test_broker_is_confined_and_listens_only_on_loopback(broker):
    assert_serves_record(broker)
    pid = unit_property(broker, "MainPID")
    assert broker.run(f"ps -o user= {pid}") == "millrace"
    status = broker.run(f"cat /proc/{pid}/status").splitlines()
    assert {"NoNewPrivs:\t1", "CapBnd:\t0000000000000000"} <= set(status)
    assert "Read-only" in broker.attempt(f"nsenter --mount --target {pid} touch /var/file").stderr
    sockets = broker.run("ss --no-header --listening --tcp --numeric").splitlines()
    assert {line.split()[3].rpartition(":")[0] for line in sockets} == {"127.0.0.1"}
    # These metrics come from /proc.
    metrics = broker.run("curl --fail http://127.0.0.1:9644/metrics")
    assert "\nprocess_open_fds " in metrics
    assert "\nprocess_resident_memory_bytes " in metrics


def test_default_config_supports_transactions(broker):
    load = "--num-records 1 --record-size 1 --throughput -1 --transaction-duration-ms 100"
    assert "1 records sent" in broker.run(f"{BIN}/kafka-producer-perf-test.sh {TOPIC} {load}")


def test_recovery_as_root_is_refused_and_creates_no_file(broker):
    broker.run("systemctl stop millrace")
    command = f"millrace recover {CONFIG} --json"
    for refused in (command, f"millrace accept-data-loss {CONFIG} --nodes 1"):
        assert "Run this command as that user" in broker.attempt(refused).stderr
    assert broker.run("find /var/lib/millrace -user root") == ""
    broker.run(f"sudo -u millrace {command}; systemctl start millrace")
    assert_serves_record(broker)


def test_broker_restarts_after_a_crash(broker):
    broker.run(f"kill -KILL {unit_property(broker, 'MainPID')}")
    broker.wait_for("systemctl show millrace | grep -x NRestarts=1")
    assert_serves_record(broker)


def test_cluster_member_with_another_disk_makes_no_filtered_system_call(machine, journal):
    machine.run(f"{INSTALL}; install -d -o millrace /srv/millrace")
    # Without an error number, a filtered system call kills the broker.
    add_drop_in(machine, code(GUIDE, "ini") + "SystemCallErrorNumber=\nRestart=no\n")
    settings = {
        "node.id": 1,
        "process.roles": "broker,controller",
        "listeners": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": "1@localhost:9093",
        "millrace.peer.secret.files": "/etc/millrace/peer.secret",
        "log.dirs": "/var/lib/millrace/data,/srv/millrace",
        "millrace.log.budget.bytes": 128 << 20,
    }
    machine.run(f"cat >{CONFIG}", "".join(f"{name}={value}\n" for name, value in settings.items()))
    machine.run("head -c 32 /dev/urandom | base64 >peer.secret")
    machine.follow_guide("Form a cluster", f"CLUSTER_ID=$({BIN}/kafka-storage.sh random-uuid)")
    logs.watch(journal)
    machine.wait_for(READY)
    machine.run("millracectl topic create orders")
    produce(machine)
    # The load exceeds the log budget, so the broker seals records into RocksDB.
    load = "--num-records 2000 --record-size 100000 --throughput -1"
    machine.run(f"{BIN}/kafka-producer-perf-test.sh {TOPIC} {load}")
    machine.wait_for("find /var/lib/millrace /srv/millrace -name '*.sst' -size +1M | grep .")
    machine.run("systemctl stop millrace")
    assert unit_property(machine, "Result") == "success"
    machine.run("systemctl start millrace")
    assert_serves_record(machine)


def test_disk_is_added_to_a_running_broker(broker):
    broker.run(
        f"mkdir -p /srv/millrace/lost+found; sed -i '/^log.dirs=/s|$|,/srv/millrace|' {CONFIG}"
    )
    add_drop_in(broker, code(GUIDE, "ini"))
    broker.follow_guide("Add a disk")
    assert_serves_record(broker)
    assert "/srv/millrace" in broker.run("millracectl broker describe 1")


def test_upgrade_keeps_the_process_the_config_and_the_data(broker):
    pid = unit_property(broker, "MainPID")
    output = broker.run(f"""
        echo num.partitions=7 >>{CONFIG}
        dpkg-deb --raw-extract millrace_*.deb next
        sed -i '/^Version:/s/$/+1/' next/DEBIAN/control
        dpkg-deb -Znone --build next
        dpkg --install next.deb
    """)
    assert "systemctl restart millrace" in output
    assert unit_property(broker, "MainPID") == pid
    assert unit_property(broker, "UnitFileState") == "enabled"
    assert broker.run(f"tail -n 1 {CONFIG}") == "num.partitions=7"
    broker.run("systemctl restart millrace")
    assert_serves_record(broker)


def test_removal_stops_the_broker_and_purge_keeps_the_data(broker):
    broker.run(f"dpkg --remove millrace; test -e {CONFIG}")
    broker.wait_for("""journalctl -t millrace | grep '"stopped"'""")
    broker.run("dpkg --purge millrace; id millrace")
    assert broker.run("find /etc /usr/bin -name 'millrace*'") == ""
    assert "Restore /etc/millrace/server.properties" in broker.run(INSTALL)
    assert "Assertion failed" in broker.attempt("systemctl start millrace").stderr
    broker.run("rm /var/lib/millrace/settings-purged; systemctl start millrace")
    assert_serves_record(broker)

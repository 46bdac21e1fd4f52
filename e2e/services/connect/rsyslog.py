"""Debian's rsyslog, which receives logs over TCP and writes them to a topic as JSON."""

import socket

from harness.installed import ensure_installed
from harness.server import Server

SEVERITIES = {"err": 3, "info": 6}
CONFIG = """
module(load="imtcp")
module(load="omkafka")
input(type="imtcp" address="{host}" port="{port}")
template(name="json" type="list" option.jsonf="on") {{
    property(outname="severity" name="syslogseverity-text" format="jsonf")
    property(outname="program" name="app-name" format="jsonf")
    property(outname="message" name="msg" format="jsonf")
}}
# This excludes the messages of rsyslog itself.
if $inputname == "imtcp" then
    action(type="omkafka" broker="{broker}" topic="{topic}" partitions.auto="on" template="json")
"""


class Rsyslog(Server):
    def __init__(self, directory, cluster, topic):
        super().__init__(directory)
        ensure_installed("rsyslog")
        self.port = self.ports.take()
        config = directory / "rsyslog.conf"
        config.write_text(
            CONFIG.format(host=self.host, port=self.port, broker=cluster.bootstrap, topic=topic)
        )
        self.command = ["/usr/sbin/rsyslogd", "-n", "-iNONE", "-f", config]

    def probe(self):
        self.send([])

    def send(self, entries):
        """Sends (severity, program, message) entries in the format of RFC 5424."""
        with socket.create_connection((self.host, self.port), timeout=10) as connection:
            for severity, program, message in entries:
                line = f"<{SEVERITIES[severity]}>1 - host {program} - - - {message}\n"
                connection.sendall(line.encode())

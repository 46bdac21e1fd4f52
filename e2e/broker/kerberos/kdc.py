"""An MIT KDC with two realms. The brokers' realm trusts the other one."""

import os
import socket

from harness.server import Server
from harness.tools import run

REALM = "MILLRACE.TEST"
OTHER_REALM = "OTHER.TEST"
ALICE = f"alice@{REALM}"
# The lifetime of the tickets for the service "brief".
BRIEF_TICKET_S = 4


class Kdc(Server):
    """Has the services kafka and brief on localhost. All keys are in `keytab`."""

    def __init__(self, directory):
        super().__init__(directory)
        self.port = self.ports.take()
        self.keytab = directory / "keytab"
        self.config = self.write_config("krb5.conf")
        self.command = ["krb5kdc", "-n", "-r", REALM, "-r", OTHER_REALM]
        self.environment = {
            "KRB5_CONFIG": str(self.config),
            "KRB5_KDC_PROFILE": str(self.config),
            "PATH": f"{os.environ['PATH']}:/usr/sbin",
        }

        for realm in (REALM, OTHER_REALM):
            run(["kdb5_util", "-r", realm, "-P", "master", "create", "-s"], self.environment)
            self._administer(realm, "addprinc", "-pw", "trust", f"krbtgt/{REALM}@{OTHER_REALM}")
            self._add(realm, "alice")
        self._add(OTHER_REALM, "ALICE/partner")
        self._add(REALM, "kafka/localhost")
        self._add(REALM, "brief/localhost", "-maxlife", f"{BRIEF_TICKET_S}s")

    def probe(self):
        socket.create_connection((self.host, self.port), timeout=2).close()

    def write_config(self, name, clock_skew_s=300):
        # Only TCP is used, because the port's reservation holds the UDP port.
        lines = [
            "[libdefaults]",
            f"default_realm = {REALM}",
            f"clockskew = {clock_skew_s}",
            "udp_preference_limit = 1",
            "dns_lookup_kdc = false",
            "dns_canonicalize_hostname = false",
            'qualify_shortname = ""',
            "[domain_realm]",
            f"localhost = {REALM}",
            "[logging]",
            "kdc = STDERR",
            "[kdcdefaults]",
            'kdc_listen = ""',
            f"kdc_tcp_listen = {self.host}:{self.port}",
            "[realms]",
        ]
        for realm in (REALM, OTHER_REALM):
            lines += [
                f"{realm} = {{",
                f"kdc = {self.host}:{self.port}",
                f"database_name = {self.directory / realm}",
                f"key_stash_file = {self.directory / realm}.stash",
                "}",
            ]

        path = self.directory / name
        path.write_text("\n".join(lines) + "\n")
        return path

    def login_module(self, principal):
        return (
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true"
            f' keyTab="{self.keytab}" principal="{principal}";'
        )

    def write_new_key(self, name):
        """Replaces a principal's key, and adds the new one to the keytab."""
        self._administer(name.split("@")[1], "ktadd", "-k", self.keytab, name)

    def _add(self, realm, name, *options):
        self._administer(realm, "addprinc", "-randkey", *options, f"{name}@{realm}")
        self.write_new_key(f"{name}@{realm}")

    def _administer(self, realm, *command):
        run(["kadmin.local", "-r", realm, "-p", "admin", *command], self.environment)

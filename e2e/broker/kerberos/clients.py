"""Commands that log in with Kerberos and list the topics."""

from harness.cluster import write_properties
from harness.systems import FAST_STARTUP, java
from harness.tools import run

from .kdc import ALICE


def client_properties(kdc, principal=ALICE, service="kafka"):
    return {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.kerberos.service.name": service,
        "sasl.jaas.config": kdc.login_module(principal),
    }


def keytab_environment(kdc):
    return {
        "KRB5_CONFIG": str(kdc.config),
        "KRB5_CLIENT_KTNAME": str(kdc.keytab),
        "KRB5CCNAME": "MEMORY:tickets",
    }


def list_topics(client, kdc, programs, directory, port, principal=ALICE, service="kafka"):
    """Returns the command for the client "java", "kcat" or "tools"."""
    if client == "kcat":
        environment = ["env", f"KRB5_CONFIG={kdc.config}", f"KRB5CCNAME={directory / 'tickets'}"]
        run([*environment, "kinit", "-k", "-t", kdc.keytab, principal])
        settings = [
            "-Xbroker.address.family=v4",
            "-Xsecurity.protocol=SASL_PLAINTEXT",
            f"-Xsasl.kerberos.service.name={service}",
            "-Xsasl.kerberos.min.time.before.relogin=0",
        ]
        return [*environment, "kcat", "-L", "-b", f"localhost:{port}", *settings]

    properties = client_properties(kdc, principal, service)
    path = write_properties(directory / "client.properties", properties)
    arguments = ["--list", "--bootstrap-server", f"localhost:{port}", "--command-config", path]
    if client == "java":
        options = [*FAST_STARTUP, f"-Djava.security.krb5.conf={kdc.config}"]
        return java("org.apache.kafka.tools.TopicCommand", *arguments, options=options)

    variables = [f"{name}={value}" for name, value in keytab_environment(kdc).items()]
    return ["env", *variables, programs.tools, "kafka-topics", *arguments]

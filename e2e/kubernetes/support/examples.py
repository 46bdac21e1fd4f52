"""The manifests in manifests/examples, adapted to the test machine."""

import json
import re

from harness.systems import FAST_FRAMEWORK_STARTUP

from .commands import EXAMPLES
from .kafka import KafkaCluster

JVM_OPTIONS = {"name": "JDK_JAVA_OPTIONS", "value": FAST_FRAMEWORK_STARTUP}
# IDs such as OpenShift assigns. No image has them in /etc/passwd.
ASSIGNED_IDS = {"runAsUser": 1000650000, "runAsGroup": 0, "fsGroup": 1000650000}
JVM_POD = {"securityContext": ASSIGNED_IDS, "containers": [{"name": "main", "env": [JVM_OPTIONS]}]}
JVM_TEMPLATE = {"podOverrides": {"spec": JVM_POD}}
SUPER_USER = "tester"


def example(name, replacements=None):
    """Returns an example with small volumes, quickly starting JVMs and further `replacements`."""
    text = (EXAMPLES / f"{name}.yaml").read_text()
    for old, new in (replacements or {}).items():
        assert old in text, f"the example {name} lacks {old}"
        text = text.replace(old, new)
    text = re.sub(r"size: \d+[GT]i", "size: 1Gi", text)
    jvm_spec = r"(?s)kind: Kafka(Connect|Stream)\n.*?\nspec:\n"
    return re.sub(jvm_spec, rf"\g<0>  template: {json.dumps(JVM_TEMPLATE)}\n", text)


def start_secure_example(namespace):
    """Starts the cluster that the examples of streams and connectors need, with SUPER_USER."""
    kafka = KafkaCluster(namespace, "secure", is_secured=True)
    super_users = {"type: simple": f"type: simple\n    superUsers: [{SUPER_USER}]"}
    with kafka.starting():
        namespace.apply(example("secure", super_users))
    kafka.add("KafkaUser", SUPER_USER)
    namespace.wait_until_ready("kafkatopics", "orders")
    return kafka

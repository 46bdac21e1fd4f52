"""A namespace and its objects. Methods take the plural name of a resource, such as "pods"."""

import base64
import json
import time
from contextlib import ExitStack

from harness import logs

from . import sharing
from .commands import kubectl, kubectl_listener
from .pod_logs import PodLogs
from .wait import EVENT_TIMEOUT_S, wait_for, wait_for_value

TEST_LABEL = "millrace.dev/e2e"
API_PATHS = {
    "deployments": "apis/apps/v1",
    "statefulsets": "apis/apps/v1",
    "leases": "apis/coordination.k8s.io/v1",
    "networkpolicies": "apis/networking.k8s.io/v1",
    "poddisruptionbudgets": "apis/policy/v1",
    "podmonitors": "apis/monitoring.coreos.com/v1",
}


def manifest(kind, name, **fields):
    version = "millrace.dev/v1" if kind.startswith("Kafka") else "v1"
    return json.dumps({"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields})


def condition(status, name):
    """Returns a condition of a status, or an empty dictionary."""
    return next((entry for entry in status.get("conditions", []) if entry["type"] == name), {})


def is_ready(resource):
    return condition(resource.get("status", {}), "Ready").get("status") == "True"


def leftover_namespaces(kind):
    found = kind.api.get("/api/v1/namespaces", labelSelector=TEST_LABEL)["items"]
    return [Namespace(kind, namespace["metadata"]["name"]) for namespace in found]


class Namespace:
    """As a context manager, the namespace is created, and deleted at the end of the block."""

    def __init__(self, kind, name):
        self.kind, self.name, self.log = kind, name, None
        self._ownership = ExitStack()

    def __enter__(self):
        self._ownership.enter_context(sharing.owning(self.name))

        # All pods must satisfy the strictest Pod Security Standard.
        labels = {TEST_LABEL: "true", "pod-security.kubernetes.io/enforce": "restricted"}
        metadata = {"name": self.name, "labels": labels}
        self.log = PodLogs(self.kind, self.name)
        self.kind.api.call("POST", "/api/v1/namespaces", {"metadata": metadata})
        wait_for("pods can be created", lambda: self.exists("serviceaccounts", "default"))
        return self

    def __exit__(self, *_):
        with self._ownership:
            self.delete()

    def delete(self, is_graceful=False):
        """Deletes the namespace if it exists, and waits until it is gone."""
        path, api = f"/api/v1/namespaces/{self.name}", self.kind.api
        try:
            logs.unwatch(self.log)
        finally:
            api.request("DELETE", path)
        if not is_graceful:
            # If Kubernetes finds a pod, it checks again only after half of the pod's grace period.
            # An object with a finalizer also delays the deletion by several seconds.
            resources = ("kafkaclusters", "kafkatopics", "kafkausers")
            for plural in (*resources, "pods", "persistentvolumeclaims"):
                api.request("DELETE", self.path(plural), gracePeriodSeconds=0)

        def poll():
            if is_graceful:
                # Kubernetes also checks again five seconds after any change to the namespace.
                patch = {"metadata": {"annotations": {"example.com/at": str(int(time.time()))}}}
                api.request("PATCH", path, patch, {"Content-Type": "application/merge-patch+json"})
            return api.request("GET", path).json

        wait_for(
            f"the namespace {self.name} is gone",
            poll,
            lambda response: response.get("reason") == "NotFound",
        )

    def kubectl(self, *arguments, stdin=""):
        return kubectl("--namespace", self.name, *arguments, stdin=stdin)

    def apply(self, text):
        return self.kubectl("apply", "--filename=-", stdin=text)

    def apply_resource(self, kind, name, spec):
        return self.apply(manifest(kind, name, spec=spec))

    def apply_secret(self, name, values, **fields):
        self.apply(manifest("Secret", name, stringData=values, **fields))

    def patch(self, plural, name, patch, *options):
        self.kubectl("patch", plural, name, "--type=merge", "--patch", json.dumps(patch), *options)

    def change(self, plural, name, **spec):
        """Merges fields into an object's spec. None removes a field."""
        self.patch(plural, name, {"spec": spec})

    def trigger_reconcile(self, plural, name):
        self.kubectl("annotate", "--overwrite", plural, name, f"example.com/at={time.time_ns()}")

    def path(self, plural, *rest):
        default = "apis/millrace.dev/v1" if plural.startswith("kafka") else "api/v1"
        prefix = API_PATHS.get(plural, default)
        return "/".join(["", prefix, "namespaces", self.name, plural, *rest])

    def get(self, plural, name):
        return json.loads(self.kind.read(self.path(plural, name)))

    def list(self, plural, selector=""):
        """Returns the objects that match a label selector, by name."""
        found = json.loads(self.kind.read(self.path(plural), labelSelector=selector))
        return {item["metadata"]["name"]: item for item in found["items"]}

    def uids(self, plural, selector=""):
        return {name: item["metadata"]["uid"] for name, item in self.list(plural, selector).items()}

    def exists(self, plural, name):
        return name in self.list(plural)

    def status(self, plural, name):
        return self.get(plural, name).get("status", {})

    def secret(self, name):
        """Returns the decoded values of a Secret, as bytes."""
        values = self.get("secrets", name).get("data", {})
        return {key: base64.b64decode(value) for key, value in values.items()}

    def output(self, pod):
        return self.kind.read(self.path("pods", pod, "log"))

    def fetch(self, pod, port, path, scheme="http"):
        """Sends a GET request to a pod through the API server's proxy."""
        return self.kind.read(self.path("pods", f"{scheme}:{pod}:{port}", f"proxy{path}"))

    def port_forward(self, pod, port):
        """Yields a loopback address that leads to a pod's port. A reset connection ends it."""
        return kubectl_listener("--namespace", self.name, "port-forward", pod, f":{port}")

    def ready_condition(self, plural, name, section=None):
        """Returns the Ready condition of the current generation, in the status or a part of it."""
        resource = self.get(plural, name)
        status = resource.get("status", {})
        ready = condition(status.get(section, {}) if section else status, "Ready")
        if ready.get("observedGeneration") == resource["metadata"]["generation"]:
            return ready
        return {"status": "Unknown", "reason": "", "message": "not reconciled yet"}

    def wait_until_ready(self, plural, *names, **options):
        for name in names:
            self._wait_for_condition(plural, name, "True", **options)

    def wait_until_not_ready(self, plural, name, reason="", **options):
        """Waits until Ready is false, with a `reason` or a message that `mentions` some text.

        Returns the message.
        """
        if plural in ("kafkatopics", "kafkausers"):
            options.setdefault("timeout_s", EVENT_TIMEOUT_S)
        return self._wait_for_condition(plural, name, "False", reason, **options)["message"]

    def wait_until_gone(self, plural, name, **options):
        subject = f"existence of {plural}/{name}"
        wait_for_value(subject, lambda: self.exists(plural, name), False, **options)

    def _wait_for_condition(
        self, plural, name, status, reason="", mentions="", section=None, **options
    ):
        def is_expected(ready):
            has_reason = reason in ("", ready["reason"])
            return ready["status"] == status and has_reason and mentions in ready["message"]

        return wait_for(
            f"{plural}/{name} reports Ready={status} {reason} {mentions}".strip(),
            lambda: self.ready_condition(plural, name, section),
            is_expected,
            **options,
        )

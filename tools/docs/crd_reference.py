"""Prints docs/reference/crds.md from the schemas in crds/, with one table for each object."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import yaml

CRDS = Path(__file__).resolve().parents[2] / "crds"
INTRODUCTION = """\
# Kubernetes resources

<!-- Generated from crds/ by `make generate`. Edit the types in operator/api instead. -->

This page lists the fields of the operator's custom resources, as `kubectl explain` does. The
[Kubernetes guide](../kubernetes/README.md) and the [examples](../../manifests/examples) show them in use.
Further validation rules apply, which `kubectl apply --dry-run=server` checks. Fields with
Kubernetes' own types, such as `affinity`, are not expanded.
"""
# These fields have Kubernetes' own types, whose tables would fill most of the page.
KUBERNETES_FIELDS = {
    "affinity",
    "networkPolicyPeers",
    "resources",
    "tolerations",
    "topologySpreadConstraints",
}
CONSTRAINTS = {"default": "Default", "minimum": "Minimum", "maximum": "Maximum"}


def link(text: str, heading: str) -> str:
    anchor = re.sub(r"[^\w-]", "", heading.lower().replace(" ", "-"))
    return f"[{text}](#{anchor})"


def element(schema: dict) -> dict | None:
    """Returns the schema of a list's items or a map's values."""
    inner = schema.get("items") or schema.get("additionalProperties")
    return inner if isinstance(inner, dict) else None


def type_name(schema: dict) -> str:
    if inner := element(schema):
        return f"{'list' if 'items' in schema else 'map'} of {type_name(inner)}"
    if schema.get("x-kubernetes-int-or-string"):
        return "integer or string"
    return schema.get("type", "any")


def describe(schema: dict) -> str:
    """Returns the description and the constraints as one line that fits in a table cell."""
    text = " ".join(schema.get("description", "").split())
    # Outside code spans, a placeholder such as <name> would be read as HTML.
    text = re.sub(r"(`[^`]*`)|[<*]", lambda match: match[1] or "\\" + match[0], text)
    if values := (element(schema) or schema).get("enum"):
        text += f" One of {', '.join(f'`{value}`' for value in values if value is not None)}."
    for key, label in CONSTRAINTS.items():
        if schema.get(key) not in (None, [], {}) and "properties" not in schema:
            text += f" {label}: `{json.dumps(schema[key]).removesuffix('.0')}`."
    return text.strip().replace("|", "\\|")


def tables(heading: str, schema: dict) -> Iterator[str]:
    """Yields the lines of an object's table, followed by those of its nested objects."""
    yield f"\n### {heading}\n\n| Field | Type | Description |\n|---|---|---|"
    nested = {}
    for name, field in schema["properties"].items():
        label = f"`{name}`"
        inner = element(field) or field
        if "properties" in inner and name not in KUBERNETES_FIELDS:
            nested[f"{heading}.{name}"] = inner
            label = link(label, f"{heading}.{name}")
        required = "**Required.** " if name in schema.get("required", []) else ""
        yield f"| {label} | {type_name(field)} | {required}{describe(field)} |"
    for nested_heading, inner in nested.items():
        yield from tables(nested_heading, inner)


def page() -> Iterator[str]:
    crds = [yaml.safe_load(path.read_text())["spec"] for path in sorted(CRDS.glob("*.yaml"))]
    yield INTRODUCTION
    for crd in crds:
        yield f"- {link(crd['names']['kind'], crd['names']['kind'])}"
    for crd in crds:
        kind = crd["names"]["kind"]
        (version,) = crd["versions"]
        schema = version["schema"]["openAPIV3Schema"]
        yield f"\n## {kind}\n\n{describe(schema)}\n"
        yield f"```yaml\napiVersion: {crd['group']}/{version['name']}\nkind: {kind}\n```"
        for part in ("spec", "status"):
            yield from tables(f"{kind} {part}", schema["properties"][part])


if __name__ == "__main__":
    print("\n".join(page()))

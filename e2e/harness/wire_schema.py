"""Reads the copy of Kafka's message schemas in libs/wire, for tests that must run without Java.

The file's header describes its format. Tests of the wire format itself use Kafka's jar instead,
because Millrace's codec is generated from this copy.
"""

from .installed import REPOSITORY


def checked_in_messages():
    """Returns Kafka's and Millrace's messages in the structure of Kafka's JSON schemas."""
    directory = REPOSITORY / "libs" / "wire" / "schema"
    paths = [*directory.glob("kafka-*.txt"), directory / "extensions.txt"]
    # `parents` holds the latest message, struct or field at each depth of indentation.
    messages, parents = [], []
    for line in "".join(path.read_text() for path in paths).splitlines():
        depth = (len(line) - len(line.lstrip())) // 2
        match line.split():
            case [] | ["#", *_]:
                continue
            case ["api", key, api, *_]:
                continue
            case ["request" | "response" as kind, versions, flexible]:
                entry = {"name": api + kind.title(), "type": kind, "apiKey": int(key), "fields": []}
                entry |= {"validVersions": versions, "flexibleVersions": flexible.split("=")[1]}
                messages.append(entry)
            case ["struct", name]:
                entry = {"name": name}
                parents[0].setdefault("commonStructs", []).append(entry)
            case words:
                entry = _field(*words)
                parents[depth - 1].setdefault("fields", []).append(entry)
        parents[depth:] = [entry]
    return messages


def _field(name, kind, versions, *attributes):
    options = dict(attribute.split("=") for attribute in attributes if "=" in attribute)
    field = {"name": name, "type": kind, "versions": versions}
    field |= {"nullableVersions": options.get("null"), "default": options.get("default")}
    if "tag" in options:
        tag, tagged_versions = options["tag"].split(":")
        field |= {"tag": int(tag), "taggedVersions": tagged_versions}
    return field

"""Runs JmsTypes.java, a Qpid JMS client for the types that the harness's client lacks."""

from pathlib import Path

from harness.artemis import ARTEMIS, CLIENT_LIBRARIES, PASSWORD, USER
from harness.installed import java_classes, maven_archive
from harness.systems import java
from harness.tools import run

# The entries of the first message that `send` sends, as JSON must hold them.
SCALARS = {
    "null": None,
    "boolean": True,
    "byte": -(2**7),
    "short": -(2**15),
    "int": -(2**31),
    "long": -(2**63),
    "ubyte": 2**8 - 1,
    "ushort": 2**16 - 1,
    "uint": 2**32 - 1,
    "ulong": 2**64 - 1,
    "float": 0.1,
    "double": 5e-324,
    "nan": "NaN",
    "infinity": "-Infinity",
    "decimal32": "-7.50",
    "decimal64": "9999999999999999e369",
    "decimal128": "1234.123456789012345678",
    "char": "é",
    "timestamp": 253_402_300_799_999,
    "uuid": "00112233-4455-6677-8899-aabbccddeeff",
    "symbol": "symbol",
    "string": "é\0😀",
    "empty": "",
}


def send(artemis, queue):
    _run(artemis, queue)


def receive(artemis, queue, count):
    """Returns a dictionary for each message, with its properties and the entry `body`."""
    lines = _run(artemis, queue, count).splitlines()
    return [dict(map(_parse, line.split())) for line in lines]


def _parse(word):
    name, kind, digits = word.split(":")
    data = bytes.fromhex(digits)
    return name, None if kind == "null" else data.decode() if kind == "text" else data


def _run(artemis, *arguments):
    directory = maven_archive(ARTEMIS) / "lib"
    jars = [jar for name in CLIENT_LIBRARIES for jar in directory.glob(f"{name}-*.jar")]
    libraries = ":".join(map(str, sorted(jars)))
    classes = f"{java_classes([Path(__file__).with_name('JmsTypes.java')], libraries)}:{libraries}"
    return run(java("JmsTypes", artemis.url, USER, PASSWORD, *arguments, classes=classes)).stdout

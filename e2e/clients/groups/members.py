"""Runs consumer groups whose members use different client libraries.

Usage: members.py PEER SCRATCH [BOOTSTRAP] -- administrator=COMMAND LIBRARY=COMMAND...

The suite starts its own broker, because some steps restart it. With BOOTSTRAP, it uses that broker
and omits those steps. SCENARIOS is a comma-separated list of scenarios to run (default: all).
"""

import os
import shlex
import signal
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
sys.path.insert(0, os.path.join(HERE, ".."))
from classic import cooperative, eager, static
from consumer_protocol import consumer_protocol, consumer_protocol_static
from mixed import mixed, mixed_cooperative
from scenario import Harness
from statements import end

SCENARIOS = {
    s.__name__: s
    for s in (
        eager,
        cooperative,
        static,
        consumer_protocol,
        consumer_protocol_static,
        mixed,
        mixed_cooperative,
    )
}


def main():
    arguments, member_arguments = (
        sys.argv[1 : sys.argv.index("--")],
        sys.argv[sys.argv.index("--") + 1 :],
    )
    peer, scratch, bootstrap = (
        arguments[0],
        arguments[1],
        arguments[2] if len(arguments) > 2 else None,
    )
    commands = {
        library: shlex.split(command)
        for library, command in (text.split("=", 1) for text in member_arguments)
    }
    chosen = [name for name in os.environ.get("SCENARIOS", "").split(",") if name] or list(
        SCENARIOS
    )
    if unknown := [name for name in chosen if name not in SCENARIOS]:
        sys.exit(f"unknown scenarios {', '.join(unknown)}: expected one of {', '.join(SCENARIOS)}")
    # Exit through the finally blocks, which stop the child processes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    harness = Harness(peer, scratch, bootstrap, commands, commands.pop("administrator"))
    print(
        f"# {len(commands)} client libraries in one group ({', '.join(commands)}) against {peer}",
        flush=True,
    )
    try:
        for name in chosen:
            started = time.monotonic()
            SCENARIOS[name](harness)
            print(f"# {name}: {time.monotonic() - started:.0f} s", flush=True)
    finally:
        harness.close()
    end()


main()

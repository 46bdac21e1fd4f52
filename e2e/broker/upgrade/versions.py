"""The versions between which a broker is upgraded."""

from harness.systems import Millrace


class OldMillrace(Millrace):
    # Under another name, the log is not checked. An older version words its warnings differently.
    name = "old-millrace"


class MillraceWithTestLevel(Millrace):
    """Supports one more level of millrace.version, if the build has debug assertions."""

    def server_command(self, properties):
        return ["env", "MILLRACE_TEST_LEVEL=1", *super().server_command(properties)]

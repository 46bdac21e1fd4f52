"""Types the sections of a guide into terminals. See delivery/tutorials for the notation."""

import os
import shutil

from delivery.tutorials.reader import Reader
from delivery.tutorials.steps import KEEPS_RUNNING, read_steps
from harness.installed import REPOSITORY
from harness.markdown import code_blocks
from harness.security import password
from harness.systems import Millrace

MIRRORING = REPOSITORY / "docs" / "guides" / "mirroring.md"
MIGRATION = REPOSITORY / "docs" / "guides" / "migrate-from-kafka.md"
BACK_TO_KAFKA = REPOSITORY / "docs" / "guides" / "back-to-kafka.md"
TWO_REGIONS = REPOSITORY / "docs" / "guides" / "two-regions.md"


class Administrator:
    """A reader of the guides, who keeps files and contexts in `directory`."""

    def __init__(self, directory):
        self.directory = directory
        self.copier_log = directory / "copiers.log"
        self.copier_log.touch()

        self._shell = ["env", f"--chdir={directory}", "--unset=MILLRACECTL_CONTEXT"]
        self._shell += [f"XDG_CONFIG_HOME={directory}"]
        self._shell += [f"PATH={Millrace().programs}:{os.environ['PATH']}"]
        self._reader = Reader(self._shell)

    def follow(self, page, heading, replacements=None):
        """Runs a section, with real values in place of the examples in `replacements`."""
        for step in read_steps(code_blocks(page, heading)):
            for example, value in (replacements or {}).items():
                step.text = step.text.replace(example, value)
            if step.marker == KEEPS_RUNNING:
                # The guides say to stop one copier before starting the next.
                self.stop_copiers()
                # Nothing reads a copier's terminal, so its log could fill the terminal's buffer.
                step.text = f"{step.text.rstrip()} 2>>{self.copier_log}\n"
            self._reader.follow([step])

    def connect(self, old, new):
        """Creates the contexts of the migration guide for two secured clusters."""
        for name, cluster in {"old": old, "new": new}.items():
            shutil.copy(cluster.ca.certificate, self.directory / f"{name}-ca.pem")
            (self.directory / f"{name}-password.txt").write_text(password("admin"))

        addresses = {"old.example.com:9093": old.bootstrap, "new.example.com:9093": new.bootstrap}
        self.follow(MIGRATION, "Connect to both clusters", addresses)

    def stop_copiers(self):
        self._reader.close()
        self._reader = Reader(self._shell)

"""An archive of Flink's parsed and verified classes, for the JVM's class data sharing (JEP 350).

The suite starts Flink about 70 times, and loading classes takes much of each start.
"""

import shutil
from contextlib import closing

from harness.clients import create_topic
from harness.installed import cached, execute, service_class_path
from harness.sql import JAVA_OPTIONS, SqlRunner
from harness.tables import write_rows

from . import auctions

TRAINING_EVENTS = 100


def java_options(start_cluster, scratch_directory):
    """Returns the options that use the archive. On first use, a job runs to create it."""
    classes, libraries = service_class_path("streams").split(":", 1)

    def options(directory, archive_option):
        # The launcher's class path starts with a directory, but the JVM archives only from jars.
        class_path = f"{directory / 'classes.zip'}:{libraries}"
        # The JVM would report an outdated archive on standard output, which the tests compare.
        return ["-cp", class_path, f"-XX:{archive_option}={directory}/flink.jsa", "-Xlog:disable"]

    def build(directory):
        shutil.make_archive(directory / "classes", "zip", classes)
        cluster = start_cluster()
        for topic, rows in auctions.generate(TRAINING_EVENTS, seed=1).items():
            create_topic(cluster, topic)
            write_rows(cluster, topic, rows, key="id")
        with closing(SqlRunner(cluster, scratch_directory)) as sql:
            sql.java_options += options(directory, "ArchiveClassesAtExit")
            sql.spawn("--file", auctions.SCRIPT, "--bounded").finish()

    # The path of the classes contains a hash of their sources and libraries.
    inputs = [classes, execute("java", "--version"), *JAVA_OPTIONS]
    return options(cached("flink-archive", inputs, build), "SharedArchiveFile")

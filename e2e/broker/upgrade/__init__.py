"""Upgrades a cluster from an older version and rolls it back, one broker at a time, under load.

By default, both versions are the current build. The newer one runs with MILLRACE_TEST_LEVEL=1, and
so supports one more level of millrace.version. Two variables select a real older version:

    UPGRADE_FROM   a revision, which is built once into the cache
    OLD_PROGRAMS   a directory that has the binaries millrace and millrace-tools
"""

"""Upgrades a cluster from an older version and rolls it back, one broker at a time, under load.

The older version is the newest tag before HEAD, or the oldest compatible commit if there is no tag.
It is built once into the cache, which needs the Git history. Two variables select another version:

    UPGRADE_FROM   a revision to build instead
    OLD_PROGRAMS   a directory that has the binaries millrace and millrace-tools
"""

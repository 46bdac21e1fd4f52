"""Builds the tarballs and the .deb from the binaries under test, and follows docs/operations/packages.md.

Each test boots systemd in a container of its own, so the unit's restrictions really apply, and
nothing is installed on the host. The tests need root on Debian or Ubuntu.
"""

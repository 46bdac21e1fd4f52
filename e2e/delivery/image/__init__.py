"""Builds the broker image, and runs it with the restrictions of a hardened Kubernetes cluster.

The image is the Dockerfile's target broker-prebuilt, with the binaries under test. The tests need a
Docker daemon on this machine, and start one if they run as root.
"""

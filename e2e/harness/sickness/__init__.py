"""Faults that leave a broker running, and clients that show their effect. None needs root.

- process.py: a slow or hanging disk, a wrong wall clock, and pauses of the process.
- links.py: delayed or held bytes between brokers.
- probes.py: Java and librdkafka clients with default settings, which report their progress.
"""

"""The schema registry: its API and ACLs, hostile schemas, failures of replicas and brokers, three
client libraries, and Avro's compatibility verdicts against those of the Java library.

LONG=1 compares more pairs of Avro schemas.
"""

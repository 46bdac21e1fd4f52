"""TLS, SASL, OAuth and ACLs, with single requests, five client libraries and the tools.

`--system kafka` runs the same tests against Apache Kafka. Both brokers get the same settings, apart
from Millrace's HTTP ports and its secret between brokers.
"""

"""Apache Kafka's own transactional programs and Kafka Streams, with killed brokers and clients.

The tests need Java and Maven. `--system kafka` runs them against Apache Kafka. LONG=1 gives the
smoke test of Kafka Streams its original length of 90 seconds.
"""

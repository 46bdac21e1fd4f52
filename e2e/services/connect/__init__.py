"""Both runtimes of Kafka Connect, with the real systems on the other side. See docs/guides/connect.md.

PostgreSQL, SeaweedFS, OpenSearch, Elasticsearch, Artemis, rsyslog and Debezium are installed on
first use. For each native connector, outages.py moves 6,000 records (100,000 with LONG=1) while it
kills the worker, a broker and the other system. The search sink is tested against OpenSearch, and
with LONG=1 also against Elasticsearch.
"""

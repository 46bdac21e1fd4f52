"""Benchmarks, most of which compare Millrace with Apache Kafka. See docs/performance/benchmark.md.

Each benchmark is a module NAME.py with a list `OPTIONS` and a function `main(run)`. Its docstring
is its help text, and the directory NAME/ holds its files in other languages. Brokers are started
by the harness of the end-to-end tests, e2e/harness.

production.py and broker.py hold the cases that the benchmarks `standard` and `compare` share.
"""

"""Runs Apache Kafka's own integration tests, unedited, against Millrace.

    e2e/pytest.sh compatibility/kafka_tests -v --only='FetchRequestTest.testZStd*'

Each class in classes.toml is a pytest test, and each of its tests is a subtest. expected.toml lists
the tests that do not pass. The adapter is in services/kafka-tests, and
docs/contributing/kafka-tests.md explains both.
"""

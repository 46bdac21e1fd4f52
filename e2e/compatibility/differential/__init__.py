"""Sends the same raw requests to Apache Kafka and to Millrace, and compares the responses.

    e2e/pytest.sh compatibility/differential -k test_txn_end -v  # a line for each case
    e2e/pytest.sh compatibility/differential --system kafka      # compares Kafka with itself

The requests are valid and invalid, and in all versions. Responses are compared field by field, and
record batches byte by byte. A test is a generator of cases that runs once for each broker; see
cases.py. Each case is reported as a subtest. Any test can run alone, but a single case cannot,
because it depends on the earlier requests of its test.

compare.py has the differences that are allowed between any two brokers, and explained.toml has
Millrace's known differences. Any other difference fails, and so does an outdated explanation.

Responses while transaction markers are in flight are not compared, nor is epoch exhaustion.
"""

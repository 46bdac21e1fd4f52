"""SQL jobs and the SQL shell of bin/millrace-sql.sh. See docs/guides/stream-processing.md.

Results are compared with batch computations in Python and with PostgreSQL, also after kills of the
job and of brokers. MILLRACE_TEST_SEED selects the input for the comparison with PostgreSQL.
The statements and ACLs in the documentation and the jobs in examples/sql run as they are written.
A JDK, Flink and Confluent's serializers are installed on first use.

LONG=1 adds the variants that are marked `long`, queries more events, kills more often, and waits
for the default idle timeout.
"""

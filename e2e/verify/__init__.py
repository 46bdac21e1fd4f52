"""`make verify`: runs the suites of suites.toml, and remembers their results in verified.txt.

A result is stored with a hash of the files that its suite depends on. A suite that has passed with
the current hash does not run again, so an interrupted run continues where it stopped, also on
another machine if verified.txt is committed.

A suite that has failed cannot pass until its hash changes. If a retry succeeds, the result is
"flaky", which is a failure. If the machine was at fault, delete the suite's line in verified.txt.

- suites.py reads the table of suites and computes the hashes.
- record.py reads and writes verified.txt.
- runner.py runs the suites' processes, as many at once as the cores allow.
- usage.py measures their CPU time.
"""

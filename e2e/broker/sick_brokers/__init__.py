"""One broker that is slow, hangs, is cut off or has a wrong clock, while the others are healthy.

The tests assert where the leaders are and that clients progress, and never a latency. The benchmark
`sick_broker` measures that. The faults are in harness/sickness, and need a C compiler.
"""

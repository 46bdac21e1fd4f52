"""Options, clusters, results and tables: the code that all benchmarks share."""

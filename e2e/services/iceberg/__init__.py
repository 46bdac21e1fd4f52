"""The Iceberg sink, against Apache's REST catalog on SeaweedFS. See docs/guides/iceberg.md.

PyIceberg and DuckDB read every table. They and the catalog are installed on first use, apart from
the harness's own packages. A proxy in front of the catalog delays commits, drops responses and
checks credentials.

The suite runs `make connect-iceberg`, which builds `millrace-connect` with the Cargo feature
`iceberg` in target/iceberg, and `make check-iceberg`. With PROGRAMS, it builds nothing, and the
`millrace-connect` in that directory must have the feature. kubernetes/test_iceberg.py uses the same
build, catalog and readers.

test_figures.py prints the sink's memory and throughput. Only LONG=1 builds with optimization, so
the throughput of the brief form means little.
"""

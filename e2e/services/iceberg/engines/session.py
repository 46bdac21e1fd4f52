"""Runs PyIceberg and DuckDB for __init__.py, until standard input is closed.

Each request is a pickle of the catalog's URL, the storage properties, the name of a method of
`Session`, and its arguments. Each response is a pickle of a result and a traceback, one of which
is None.
"""

import pickle
import sys
import traceback
from importlib.resources import files

import duckdb
import pyarrow
from pyiceberg.catalog.rest import RestCatalog

EXTENSIONS = ("httpfs", "avro", "iceberg")


class Session:
    """Each request has a new session, so that no reader answers from a cache."""

    def __init__(self, url, storage):
        self._url, self._storage = url, storage
        self._catalog = RestCatalog("lake", uri=url, **storage, **{"s3.region": "us-east-1"})

    def read_with_pyiceberg(self, table):
        return _rows(self._catalog.load_table(table).scan().to_arrow())

    def read_with_duckdb(self, table):
        # DuckDB has one schema for all levels of a namespace.
        namespace, name = table.rsplit(".", 1)
        return self.query(f'FROM lake."{namespace}".{name}')

    def query(self, statements, database=":memory:", attaches_catalog=True):
        """Returns the rows of the last statement. The catalog is attached as `lake`."""
        with duckdb.connect(database, config={"autoinstall_known_extensions": False}) as connection:
            for name in EXTENSIONS:
                (path,) = files(f"duckdb_extension_{name}").glob("**/*.duckdb_extension")
                connection.execute(f"LOAD '{path}'")
            connection.execute("SET TimeZone = 'UTC'; SET enable_progress_bar = false")
            if attaches_catalog:
                self._attach(connection)
            return _rows(connection.sql(statements).to_arrow_table())

    def column_types(self, table):
        fields = self._catalog.load_table(table).schema().fields
        return {field.name: str(field.field_type) for field in fields}

    def count_files(self, table):
        """Returns the numbers of manifests and of data files in the current snapshot."""
        loaded = self._catalog.load_table(table)
        manifests = loaded.current_snapshot().manifests(loaded.io)
        return {"manifests": len(manifests), "data": len(list(loaded.scan().plan_files()))}

    def sequence_numbers(self, table):
        """Maps the path of each data file to its sequence number."""
        loaded = self._catalog.load_table(table)
        return {
            entry.data_file.file_path: entry.sequence_number
            for manifest in loaded.current_snapshot().manifests(loaded.io)
            for entry in manifest.fetch_manifest_entry(loaded.io)
        }

    def create(self, table, columns):
        """`columns` maps each name to the name of an Arrow type."""
        self._catalog.create_namespace_if_not_exists(table.rsplit(".", 1)[0])
        self._catalog.create_table(table, pyarrow.schema(columns.items()))

    def partition_by(self, table, column):
        with self._catalog.load_table(table).update_spec() as update:
            update.add_identity(column)

    def append(self, table, rows):
        loaded = self._catalog.load_table(table)
        loaded.append(pyarrow.Table.from_pylist(rows, loaded.schema().as_arrow()))

    def rewrite(self, table):
        """Replaces all data files. No other writer may commit in the meantime."""
        loaded = self._catalog.load_table(table)
        loaded.overwrite(loaded.scan().to_arrow())

    def expire_snapshots(self, table):
        """Expires every snapshot that no branch or tag points at."""
        loaded = self._catalog.load_table(table)
        kept = {reference.snapshot_id for reference in loaded.refs().values()}
        expired = {snapshot.snapshot_id for snapshot in loaded.snapshots()} - kept
        loaded.maintenance.expire_snapshots().by_ids(list(expired)).commit()

    def _attach(self, connection):
        storage = self._storage
        connection.execute(f"""
            CREATE SECRET (
                TYPE s3, URL_STYLE 'path', USE_SSL false, REGION '{storage["client.region"]}',
                ENDPOINT '{storage["s3.endpoint"].removeprefix("http://")}',
                KEY_ID '{storage["s3.access-key-id"]}', SECRET '{storage["s3.secret-access-key"]}');
            ATTACH '' AS lake (
                TYPE iceberg, ENDPOINT '{self._url}', AUTHORIZATION_TYPE 'none',
                ACCESS_DELEGATION_MODE 'none');
        """)


def _rows(arrow_table):
    return arrow_table.to_pylist(maps_as_pydicts="strict")


def main():
    while sys.stdin.buffer.peek():
        url, storage, method, arguments = pickle.load(sys.stdin.buffer)
        try:
            response = getattr(Session(url, storage), method)(*arguments), None
        except Exception:
            response = None, traceback.format_exc()
        pickle.dump(response, sys.stdout.buffer)
        sys.stdout.buffer.flush()


if __name__ == "__main__":
    main()

"""Generates the SQL for a table with random columns, and for random changes to that table."""

import random

from .column_types import TYPES, literal

COLUMNS, KEYS = 12, 30
# For each type of the primary key, the expression that converts a number to a key.
KEY_TYPES = {
    "integer": "{}",
    "text": r"'it''s \ ' || {}",
    "uuid": "md5({}::text)::uuid",
    "numeric": "{} * 0.250",
    "bytea": "int4send({})",
    "date": "date '0001-01-10' - {}",
    "timestamptz": "timestamptz '9999-12-31 12:00:00.000001+00' + {} * interval '1 hour'",
}


class Table:
    """The description of a source table. `columns` maps the names other than `id` to types."""

    def __init__(self, name, column_types, key_type="integer"):
        self.name, self.key_type = name, key_type
        self.columns = {f"c{index}": kind for index, kind in enumerate(column_types)}
        self.initial_columns = list(self.columns)

    def create(self):
        columns = "".join(f", {name} {kind.name}" for name, kind in self.columns.items())
        # Without compression, an array of a few kilobytes is stored out of line (TOAST).
        arrays = [name for name, kind in self.columns.items() if kind.name.endswith("[]")]
        storage = "".join(f", ALTER {name} SET STORAGE EXTERNAL" for name in arrays)
        return f"""
            CREATE TABLE {self.name} (id {self.key_type} PRIMARY KEY{columns});
            ALTER TABLE {self.name} REPLICA IDENTITY FULL{storage};
        """

    def key(self, number):
        return KEY_TYPES[self.key_type].format(number)

    def upsert(self, number, values):
        """`values` maps the names of some columns to their values."""
        names = ["id", *values]
        row = ", ".join([self.key(number), *map(literal, values.values())])
        assignments = ", ".join(f"{name} = excluded.{name}" for name in names)
        return f"""
            INSERT INTO {self.name} ({", ".join(names)}) VALUES ({row})
            ON CONFLICT (id) DO UPDATE SET {assignments};
        """


class Workload:
    """Each statement is valid whichever rows exist, so the workload does not track them."""

    def __init__(self, prefix, seed, truncates):
        self._random = random.Random(seed)
        column_types = self._random.sample(TYPES, COLUMNS)
        key_type = self._random.choice(list(KEY_TYPES))
        self.table = Table(f"{prefix}_seed_{seed}", column_types, key_type)
        self._required = set()
        self._weights = {self._upsert: 20, self._update: 10, self._change_key: 6, self._delete: 5}
        if truncates:
            self._weights[self._truncate] = 1

    def create(self):
        return self.table.create() + "".join(self._upsert() for _ in range(KEYS // 2))

    def transactions(self, count):
        return "".join(self._transaction() for _ in range(count))

    def _transaction(self):
        kind = self._random.random()
        if kind < 0.15:
            return f"BEGIN; {self._changes()} ROLLBACK;"
        if kind < 0.25:
            undone = f"SAVEPOINT part; {self._changes()} ROLLBACK TO part;"
            return f"BEGIN; {self._changes()} {undone} {self._changes()} COMMIT;"
        if kind < 0.35:
            return f"BEGIN; {self._changes()} {self._add_column()} COMMIT;"
        return f"BEGIN; {self._changes()} COMMIT;"

    def _changes(self):
        count = self._random.randint(1, 4)
        changes = self._random.choices(list(self._weights), self._weights.values(), k=count)
        return "".join(change() for change in changes)

    def _upsert(self):
        count = self._random.randint(1, len(self.table.columns))
        return self.table.upsert(self._random.randrange(KEYS), self._values(count))

    def _update(self):
        values = ", ".join(f"{name} = {literal(value)}" for name, value in self._values(2).items())
        return f"UPDATE {self.table.name} SET {values} WHERE id IN ({self._keys(3)});"

    def _change_key(self):
        table, old, new = self.table.name, self._keys(1), self._keys(1)
        return f"""
            UPDATE {table} SET id = {new}
            WHERE id = {old} AND NOT EXISTS (SELECT FROM {table} WHERE id = {new});
        """

    def _delete(self):
        return f"DELETE FROM {self.table.name} WHERE id IN ({self._keys(2)});"

    def _truncate(self):
        return f"TRUNCATE {self.table.name};"

    def _add_column(self):
        """Also writes a row, because Debezium reports a new column only with a change to a row."""
        name = f"c{len(self.table.columns)}"
        # The sink stops at a new column of any other type.
        kind, options = self._random.choice([kind for kind in TYPES if kind.defaults]), ""
        if self._random.random() < 0.75:
            options = f"DEFAULT {literal(self._random.choice(kind.defaults))}"
            if self._random.random() < 0.5:
                options += " NOT NULL"
                self._required.add(name)
        self.table.columns[name] = kind
        return f"ALTER TABLE {self.table.name} ADD {name} {kind.name} {options}; {self._upsert()}"

    def _keys(self, count):
        return ", ".join(map(self.table.key, self._random.sample(range(KEYS), count)))

    def _values(self, count):
        def value(name):
            is_null = name not in self._required and self._random.random() < 0.2
            return None if is_null else self._random.choice(self.table.columns[name].values)

        return {name: value(name) for name in self._random.sample(list(self.table.columns), count)}

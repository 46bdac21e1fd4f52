"""Generates an Avro schema and mutations of it from a seed.

A schema is a graph of dictionaries in which a named type is one shared object, so a mutation
reaches all its uses and a record can contain itself.
"""

import copy
import itertools
import json
import random

DEFAULTS = {
    "null": None,
    "boolean": True,
    "int": 1,
    "long": 2**40,
    "float": 0.5,
    "double": 2,
    "bytes": "b",
    "string": "s",
    "array": [],
    "map": {},
}
PRIMITIVES = [keyword for keyword in DEFAULTS if keyword not in ("array", "map")]
LOGICAL_TYPES = [
    {"type": "int", "logicalType": "date"},
    {"type": "int", "logicalType": "time-millis"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "long", "logicalType": "unknown"},
    {"type": "string", "logicalType": "uuid"},
    {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 3},
]
PROMOTIONS = [["int", "long", "float", "double"], ["bytes", "string"]]
NAMESPACES = ["a", "b", "a.c"]


def generate(seed, mutants):
    """Returns the text of a schema, and the texts of `mutants` schemas that are derived from it."""
    generator = Generator(seed)
    root = generator.record(3) if generator.chance(0.8) else generator.schema(3)
    original = {"type": root}
    texts = [generator.text(generator.mutant(original)) for _ in range(mutants)]
    return generator.text(original), texts


def full_name(node):
    return f"{node['namespace']}.{node['name']}" if "name" in node else node["type"]


def slots(container, key, seen):
    """Yields the container and the key of each place that holds a type."""
    yield container, key
    node = container[key]
    if id(node) not in seen:
        seen.add(id(node))
        children = [(node, key) for key in ("items", "values") if key in node]
        children += [(field, "type") for field in node.get("fields", [])]
        children += [(node["branches"], index) for index in range(len(node.get("branches", [])))]
        for child in children:
            yield from slots(*child, seen)


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.numbers = itertools.count()
        self.named_types = []

    def chance(self, probability):
        return self.random.random() < probability

    def schema(self, depth):
        choices = [self.primitive] * 3 + [self.enum, self.fixed]
        choices += [lambda: self.random.choice(self.named_types)] * bool(self.named_types)
        if depth > 0:
            choices += [lambda: self.record(depth)] * 2
            choices += [lambda: self.union([self.schema(depth - 1) for _ in range(3)])] * 2
            choices += [lambda: {"type": "array", "items": self.schema(depth - 1)}]
            choices += [lambda: {"type": "map", "values": self.schema(depth - 1)}]
        return self.random.choice(choices)()

    def primitive(self):
        if self.chance(0.2):
            return dict(self.random.choice(LOGICAL_TYPES))
        return {"type": self.random.choice(PRIMITIVES)}

    def named(self, keyword, **attributes):
        name, namespace = f"T{next(self.numbers)}", self.random.choice(NAMESPACES)
        node = {"type": keyword, "name": name, "namespace": namespace, **attributes}
        self.named_types.append(node)
        return node

    def enum(self):
        symbols = self.random.sample("ABCDE", self.random.randint(1, 4))
        default = {"default": symbols[0]} if self.chance(0.4) else {}
        return self.named("enum", symbols=symbols, **default)

    def fixed(self):
        return self.named("fixed", size=self.random.randint(1, 3))

    def record(self, depth):
        node = self.named("record", doc="A record.")
        node["fields"] = [self.field(depth - 1) for _ in range(self.random.randint(1, 4))]
        return node

    def field(self, depth):
        name = f"f{next(self.numbers)}"
        return {"name": name, "type": self.schema(depth), "has_default": self.chance(0.5)}

    def union(self, nodes):
        branches = [branch for node in nodes for branch in node.get("branches", [node])]
        self.random.shuffle(branches)
        return {
            "type": "union",
            "branches": list({full_name(branch): branch for branch in branches}.values()),
        }

    def mutant(self, original):
        mutant = copy.deepcopy(original)
        for _ in range(self.random.randint(1, 3)):
            places = list(slots(mutant, "type", set()))
            self.named_types = [holder[key] for holder, key in places if "name" in holder[key]]
            container, key = self.random.choice(places)
            container[key] = self.mutate(container[key])
        return mutant

    def mutate(self, node):
        if self.chance(0.05):
            return self.schema(1)
        if self.chance(0.15):
            return self.union([node, self.schema(0)])
        if "name" in node and self.chance(0.3):
            return self.rename(node)
        match node["type"]:
            case "record":
                self.mutate_fields(node["fields"])
            case "enum":
                node["symbols"] = sorted({*node["symbols"]} ^ {self.random.choice("ABCDE")})
                # A default that is no longer a symbol makes the schema invalid.
                if self.chance(0.3) and not node.pop("default", None) and node["symbols"]:
                    node["default"] = node["symbols"][0]
            case "fixed":
                node["size"] += 1
            case "union":
                kept = [branch for branch in node["branches"] if self.chance(0.7)]
                return kept[0] if kept and self.chance(0.3) else self.union(kept)
            case "array" | "map":
                inner = node.get("items") or node["values"]
                return self.random.choice([inner, {"type": "map", "values": inner}])
            case keyword:
                related = [group for group in PROMOTIONS if keyword in group]
                if related and self.chance(0.7):
                    return {"type": self.random.choice(related[0])}
                return self.primitive()
        return node

    def rename(self, node):
        aliases = self.random.choice([[], [node["name"]], [full_name(node)]])
        if self.chance(0.5):
            node["namespace"] = self.random.choice(NAMESPACES)
        if self.chance(0.7):
            node |= {"name": f"T{next(self.numbers)}", "aliases": aliases}
        return node

    def mutate_fields(self, fields):
        action = self.random.choice(["add", "remove", "rename", "default", "shuffle"])
        if action == "add" or not fields:
            fields.append(self.field(1))
            return
        field = self.random.choice(fields)
        match action:
            case "remove":
                fields[:] = [other for other in fields if other is not field]
            case "rename":
                aliases = {field["name"], self.random.choice(fields)["name"]}
                field["aliases"] = [alias for alias in sorted(aliases) if self.chance(0.7)]
                field["name"] = f"f{next(self.numbers)}"
            case "default":
                field["has_default"] = not field["has_default"]
            case "shuffle":
                self.random.shuffle(fields)

    def text(self, holder):
        return json.dumps(self.render(holder["type"], set()))

    def render(self, node, defined):
        """Returns the JSON of a type, with its attributes in a random order."""
        if node["type"] == "union":
            return [self.render(branch, defined) for branch in node["branches"]]
        if "name" in node and id(node) in defined:
            return full_name(node)
        if len(node) == 1 and self.chance(0.7):
            return node["type"]
        defined.add(id(node))
        rendered = dict(self.random.sample(list(node.items()), len(node)))
        for key in {"items", "values"} & node.keys():
            rendered[key] = self.render(node[key], defined)
        if "fields" in node:
            rendered["fields"] = [self.render_field(field, defined) for field in node["fields"]]
        return rendered

    def render_field(self, field, defined):
        rendered = field | {"type": self.render(field["type"], defined)}
        if rendered.pop("has_default"):
            for node in field["type"].get("branches", [field["type"]])[:1]:
                if node["type"] in DEFAULTS:
                    rendered["default"] = DEFAULTS[node["type"]]
                elif node.get("symbols"):
                    rendered["default"] = node["symbols"][0]
                elif "size" in node:
                    rendered["default"] = "x" * node["size"]
        return rendered

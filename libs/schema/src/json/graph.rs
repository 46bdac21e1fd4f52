//! The compiled form of a schema: one node for each subschema, with references resolved.

use super::budget::{Budget, Exhausted};
use super::matcher::Matchers;
use super::number::{self, Bound};
use serde_json::{Number, Value};
use std::collections::{BTreeMap, BTreeSet};

pub type NodeId = usize;

/// The schema that accepts everything. It stands for every absent subschema.
pub const ANY: NodeId = 0;
pub const ROOT: NodeId = 1;

pub struct Graph {
    pub nodes: Vec<Node>,
    pub matchers: Matchers,
    /// Whether any node has `unevaluatedProperties` or `unevaluatedItems`.
    pub has_unevaluated: bool,
}

#[derive(Default)]
pub struct Node {
    pub assertions: Assertions,
    pub has_default: bool,
    /// The target, if this node is nothing but a `$ref`.
    pub alias: Option<NodeId>,
    /// Whether `format` is checked, which it is up to draft 7.
    pub asserts_format: bool,
    /// The cost of reading all keywords of this node, in steps.
    pub weight: usize,
    pub properties: BTreeMap<String, NodeId>,
    pub pattern_properties: BTreeMap<String, NodeId>,
    pub additional_properties: Option<NodeId>,
    pub property_names: Option<NodeId>,
    pub dependent_schemas: BTreeMap<String, NodeId>,
    pub prefix_items: Vec<NodeId>,
    /// The schema of the items that follow `prefix_items`.
    pub items: Option<NodeId>,
    pub contains: Option<NodeId>,
    /// Includes the target of `$ref`.
    pub all_of: Vec<NodeId>,
    pub any_of: Vec<NodeId>,
    pub one_of: Vec<NodeId>,
    pub not: Option<NodeId>,
    /// `if`, `then` and `else`.
    pub conditional: Option<[NodeId; 3]>,
    pub unevaluated_properties: Option<NodeId>,
    pub unevaluated_items: Option<NodeId>,
}

/// The keywords that have no subschema.
#[derive(Default, PartialEq)]
pub struct Assertions {
    pub types: Types,
    /// `enum` and `const`, by their `text::identity`.
    pub values: Option<BTreeMap<String, Value>>,
    pub bounds: Vec<Bound>,
    pub multiple_of: Option<Number>,
    pub length: Count,
    pub pattern: Option<String>,
    pub format: Option<String>,
    pub item_count: Count,
    pub unique_items: bool,
    pub contains_count: Count,
    pub property_count: Count,
    pub required: BTreeSet<String>,
    pub dependent_required: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Clone, Copy, PartialEq)]
pub struct Count {
    pub min: usize,
    pub max: usize,
}

impl Default for Count {
    fn default() -> Self {
        Self {
            min: 0,
            max: usize::MAX,
        }
    }
}

/// A set of JSON types.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Types(u8);

impl Types {
    pub const NONE: Types = Types(0);
    pub const NULL: Types = Types(1);
    pub const BOOLEAN: Types = Types(2);
    pub const INTEGER: Types = Types(4);
    /// Numbers that are not integers.
    pub const FRACTION: Types = Types(8);
    pub const NUMBER: Types = Types(4 | 8);
    pub const STRING: Types = Types(16);
    pub const ARRAY: Types = Types(32);
    pub const OBJECT: Types = Types(64);
    pub const ALL: Types = Types(127);

    const NAMES: [(&str, Types); 7] = [
        ("null", Types::NULL),
        ("boolean", Types::BOOLEAN),
        ("number", Types::NUMBER),
        ("integer", Types::INTEGER),
        ("string", Types::STRING),
        ("array", Types::ARRAY),
        ("object", Types::OBJECT),
    ];

    pub fn named<'a>(names: impl Iterator<Item = &'a str>) -> Types {
        let known = names.filter_map(|name| Self::NAMES.iter().find(|entry| entry.0 == name));
        Types(known.fold(0, |bits, (_, types)| bits | types.0))
    }

    pub fn of(value: &Value) -> Types {
        match value {
            Value::Null => Types::NULL,
            Value::Bool(_) => Types::BOOLEAN,
            Value::Number(value) if number::is_integer(value) => Types::INTEGER,
            Value::Number(_) => Types::FRACTION,
            Value::String(_) => Types::STRING,
            Value::Array(_) => Types::ARRAY,
            Value::Object(_) => Types::OBJECT,
        }
    }

    pub fn intersection(self, other: Types) -> Types {
        Types(self.0 & other.0)
    }

    pub fn without(self, other: Types) -> Types {
        Types(self.0 & !other.0)
    }

    pub fn overlaps(self, other: Types) -> bool {
        self.0 & other.0 != 0
    }

    pub fn each(self) -> impl Iterator<Item = Types> {
        let all = (0..7).map(|bit| Types(1 << bit));
        all.filter(move |one| self.overlaps(*one))
    }
}

impl Default for Types {
    fn default() -> Self {
        Types::ALL
    }
}

impl std::fmt::Display for Types {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let listed = |types: Types| match types {
            Types::NUMBER => self.overlaps(Types::FRACTION),
            Types::INTEGER => self.intersection(Types::NUMBER) == Types::INTEGER,
            _ => self.overlaps(types),
        };
        let names = Self::NAMES.iter().filter(|entry| listed(entry.1));
        f.write_str(&names.map(|entry| entry.0).collect::<Vec<_>>().join(" or "))
    }
}

/// A keyword, the property name or pattern below it if there is one, and the subschema.
pub type Edge<'a> = (&'static str, &'a str, NodeId);

impl Node {
    /// The subschemas that apply to the same value as this node.
    pub fn in_place_edges(&self) -> impl Iterator<Item = Edge<'_>> {
        (listed("allOf", &self.all_of))
            .chain(listed("anyOf", &self.any_of))
            .chain(listed("oneOf", &self.one_of))
            .chain(listed("not", self.not.as_slice()))
            .chain(listed("if", self.conditional.as_slice().as_flattened()))
            .chain(named("dependentSchemas", &self.dependent_schemas))
    }

    pub fn edges(&self) -> Vec<Edge<'_>> {
        let mut edges: Vec<_> = self.in_place_edges().collect();
        edges.extend(named("properties", &self.properties));
        edges.extend(named("patternProperties", &self.pattern_properties));
        edges.extend(listed("prefixItems", &self.prefix_items));
        for (keyword, child) in [
            ("additionalProperties", self.additional_properties),
            ("propertyNames", self.property_names),
            ("items", self.items),
            ("contains", self.contains),
            ("unevaluatedProperties", self.unevaluated_properties),
            ("unevaluatedItems", self.unevaluated_items),
        ] {
            edges.extend(child.map(|id| (keyword, "", id)));
        }
        edges
    }

    pub fn item_schema(&self, index: usize) -> Option<NodeId> {
        self.prefix_items.get(index).copied().or(self.items)
    }
}

fn listed<'a>(keyword: &'static str, ids: &'a [NodeId]) -> impl Iterator<Item = Edge<'a>> {
    ids.iter().map(move |id| (keyword, "", *id))
}

fn named<'a>(
    keyword: &'static str,
    ids: &'a BTreeMap<String, NodeId>,
) -> impl Iterator<Item = Edge<'a>> {
    ids.iter().map(move |(name, id)| (keyword, &**name, *id))
}

impl Graph {
    /// Returns the subschemas that `node` applies to the property `name`.
    pub fn property_schemas(
        &self,
        node: &Node,
        name: &str,
        budget: &mut Budget,
    ) -> Result<Vec<NodeId>, Exhausted> {
        budget.spend_bytes(name.len())?;
        let mut schemas = Vec::from_iter(node.properties.get(name).copied());
        for (pattern, id) in &node.pattern_properties {
            if self.matchers.matches(pattern, name, budget)? {
                schemas.push(*id);
            }
        }
        if schemas.is_empty() {
            schemas.extend(node.additional_properties);
        }
        Ok(schemas)
    }

    /// Whether the node is the schema `false`.
    pub fn is_false(&self, id: NodeId) -> bool {
        self.nodes[id].assertions.types == Types::NONE
    }
}

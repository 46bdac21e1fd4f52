//! The compiled form of a schema: one node for each subschema, with references resolved.
//!
//! JSON Schema has two kinds of keywords. *Assertions*, such as `minimum`, test a value directly.
//! *Applicators*, such as `properties` and `allOf`, apply other subschemas to the value or to its
//! members, and are the graph's edges. A recursive schema has cycles, but each passes through a
//! property or an item.

use super::budget::{Budget, BudgetExhausted};
use super::matcher::Matchers;
use super::number::{self, Bound};
use serde_json::{Number, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The index of a subschema in [`Graph::nodes`].
pub type NodeId = usize;

/// The schema that accepts everything. It stands for every absent subschema.
pub const ANY: NodeId = 0;
pub const ROOT: NodeId = 1;

/// A compiled schema, which starts at [`ROOT`], with its compiled patterns and formats.
pub struct Graph {
    pub nodes: Vec<Node>,
    pub matchers: Matchers,
    /// Whether any node has `unevaluatedProperties` or `unevaluatedItems`.
    pub has_unevaluated: bool,
}

/// One subschema: its assertions, and the nodes that its applicators refer to.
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
    /// The subschemas of `allOf`, and the target of `$ref`, which has the same effect.
    pub all_of: Vec<NodeId>,
    pub any_of: Vec<NodeId>,
    pub one_of: Vec<NodeId>,
    pub not: Option<NodeId>,
    /// `if`, `then` and `else`.
    pub conditional: Option<[NodeId; 3]>,
    pub unevaluated_properties: Option<NodeId>,
    pub unevaluated_items: Option<NodeId>,
}

/// The keywords of a subschema that test a value directly. The default accepts every value.
#[derive(Default, PartialEq)]
pub struct Assertions {
    pub types: TypeSet,
    /// The values that `enum` and `const` allow, keyed by their `text::identity`.
    pub values: Option<BTreeMap<String, Value>>,
    pub bounds: Vec<Bound>,
    pub multiple_of: Option<Number>,
    pub length: CountRange,
    pub pattern: Option<String>,
    pub format: Option<String>,
    pub item_count: CountRange,
    pub unique_items: bool,
    pub contains_count: CountRange,
    pub property_count: CountRange,
    pub required: BTreeSet<String>,
    pub dependent_required: BTreeMap<String, BTreeSet<String>>,
}

/// Inclusive limits on a number of characters, items or properties. The default allows any number.
#[derive(Clone, Copy, PartialEq)]
pub struct CountRange {
    pub min: usize,
    pub max: usize,
}

impl Default for CountRange {
    fn default() -> Self {
        Self {
            min: 0,
            max: usize::MAX,
        }
    }
}

/// A set of JSON types.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct TypeSet(u8);

impl TypeSet {
    pub const NONE: TypeSet = TypeSet(0);
    pub const NULL: TypeSet = TypeSet(1);
    pub const BOOLEAN: TypeSet = TypeSet(2);
    pub const INTEGER: TypeSet = TypeSet(4);
    /// Numbers that are not integers.
    pub const FRACTION: TypeSet = TypeSet(8);
    pub const NUMBER: TypeSet = TypeSet(4 | 8);
    pub const STRING: TypeSet = TypeSet(16);
    pub const ARRAY: TypeSet = TypeSet(32);
    pub const OBJECT: TypeSet = TypeSet(64);
    pub const ALL: TypeSet = TypeSet(127);

    const NAMES: [(&str, TypeSet); 7] = [
        ("null", TypeSet::NULL),
        ("boolean", TypeSet::BOOLEAN),
        ("number", TypeSet::NUMBER),
        ("integer", TypeSet::INTEGER),
        ("string", TypeSet::STRING),
        ("array", TypeSet::ARRAY),
        ("object", TypeSet::OBJECT),
    ];

    pub fn named<'a>(names: impl Iterator<Item = &'a str>) -> TypeSet {
        let known = names.filter_map(|name| Self::NAMES.iter().find(|entry| entry.0 == name));
        TypeSet(known.fold(0, |bits, (_, types)| bits | types.0))
    }

    pub fn of(value: &Value) -> TypeSet {
        match value {
            Value::Null => TypeSet::NULL,
            Value::Bool(_) => TypeSet::BOOLEAN,
            Value::Number(value) if number::is_integer(value) => TypeSet::INTEGER,
            Value::Number(_) => TypeSet::FRACTION,
            Value::String(_) => TypeSet::STRING,
            Value::Array(_) => TypeSet::ARRAY,
            Value::Object(_) => TypeSet::OBJECT,
        }
    }

    pub fn intersection(self, other: TypeSet) -> TypeSet {
        TypeSet(self.0 & other.0)
    }

    pub fn without(self, other: TypeSet) -> TypeSet {
        TypeSet(self.0 & !other.0)
    }

    pub fn overlaps(self, other: TypeSet) -> bool {
        self.0 & other.0 != 0
    }

    pub fn each(self) -> impl Iterator<Item = TypeSet> {
        let all = (0..7).map(|bit| TypeSet(1 << bit));
        all.filter(move |one| self.overlaps(*one))
    }
}

impl Default for TypeSet {
    fn default() -> Self {
        TypeSet::ALL
    }
}

impl std::fmt::Display for TypeSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let listed = |types: TypeSet| match types {
            TypeSet::NUMBER => self.overlaps(TypeSet::FRACTION),
            TypeSet::INTEGER => self.intersection(TypeSet::NUMBER) == TypeSet::INTEGER,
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
    ) -> Result<Vec<NodeId>, BudgetExhausted> {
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
        self.nodes[id].assertions.types == TypeSet::NONE
    }
}

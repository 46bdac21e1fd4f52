//! Compiles a JSON Schema document and its references to a [`Graph`].
//!
//! Each subschema that the root can reach becomes one node, and `$ref` becomes an edge. The drafts'
//! different spellings are unified here, such as an `items` array and `prefixItems`, so that
//! validation and comparison need not know the draft.

use super::graph::{ANY, Assertions, CountRange, Graph, Node, NodeId, TypeSet};
use super::matcher::Matchers;
use super::number::Bound;
use super::resolve::{MAX_SUBSCHEMAS, Resolver, Subschema, too_many_subschemas};
use super::text::identity;
use crate::Error;
use crate::cost::json_tree_bytes;
use jsonschema::Draft;
use millrace_limits::WorkBudget;
use serde_json::Value;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

pub fn compile(
    document: &Value,
    references: &[(&str, Value)],
    budget: &WorkBudget,
) -> Result<Graph, Error> {
    let (resolver, root) = Resolver::new(document, references, budget)?;
    let mut compiler = Compiler {
        resolver,
        root: root.clone(),
        ids: HashMap::new(),
        pending: VecDeque::new(),
        matchers: Matchers::default(),
    };
    compiler.id_of(root);
    let mut nodes = vec![Node::default()];
    // A queue instead of recursion, since references can form long chains.
    while let Some(located) = compiler.pending.pop_front() {
        let mut node = compiler.node(&located, budget)?;
        node.weight = weight(&node);
        if node.assertions == Assertions::default() && node.edges().len() == 1 {
            node.alias = node.all_of.first().copied();
        }
        nodes.push(node);
        if compiler.ids.len() > MAX_SUBSCHEMAS {
            return Err(too_many_subschemas());
        }
    }
    check_cycles(&nodes)?;
    let unevaluated = |node: &Node| node.unevaluated_properties.or(node.unevaluated_items);
    Ok(Graph {
        has_unevaluated: nodes.iter().any(|node| unevaluated(node).is_some()),
        nodes,
        matchers: compiler.matchers,
    })
}

struct Compiler<'a> {
    resolver: Resolver<'a>,
    root: Subschema<'a>,
    ids: HashMap<*const Value, NodeId>,
    /// The subschemas that have an id but no node yet, in the order of their ids.
    pending: VecDeque<Subschema<'a>>,
    matchers: Matchers,
}

impl<'a> Compiler<'a> {
    fn id_of(&mut self, located: Subschema<'a>) -> NodeId {
        let next = self.ids.len() + 1;
        *self.ids.entry(located.schema).or_insert_with(|| {
            self.pending.push_back(located);
            next
        })
    }

    fn child(&mut self, parent: &Subschema<'a>, schema: &'a Value) -> NodeId {
        self.id_of(self.resolver.locate(parent, schema))
    }

    fn single(&mut self, parent: &Subschema<'a>, name: &str) -> Option<NodeId> {
        keyword(parent, name).map(|schema| self.child(parent, schema))
    }

    fn list(&mut self, parent: &Subschema<'a>, name: &str) -> Vec<NodeId> {
        let schemas = keyword(parent, name)
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        schemas.map(|schema| self.child(parent, schema)).collect()
    }

    fn map(&mut self, parent: &Subschema<'a>, name: &str) -> BTreeMap<String, NodeId> {
        // The arrays in `dependencies` list required properties.
        let schemas = members(parent, name).filter(|(_, schema)| !schema.is_array());
        schemas
            .map(|(name, schema)| (name.clone(), self.child(parent, schema)))
            .collect()
    }

    fn node(&mut self, at: &Subschema<'a>, budget: &WorkBudget) -> Result<Node, Error> {
        budget.spend(2 * size_of::<Node>())?;
        let mut node = Node::default();
        match at.schema {
            Value::Object(_) | Value::Bool(true) => {}
            Value::Bool(false) => {
                node.assertions.types = TypeSet::NONE;
                return Ok(node);
            }
            other => {
                let text = other.to_string();
                return Err(Error(format!("{text:.100} is used as a schema")));
            }
        }
        node.has_default = at.schema.get("default").is_some();

        if let Some(reference) = at.schema["$ref"].as_str() {
            let target = self.resolver.resolve(at, reference)?;
            node.all_of.push(self.id_of(target));
            if at.is_classic() {
                return Ok(node);
            }
        }
        for name in ["$dynamicRef", "$recursiveRef"] {
            if let Some(reference) = keyword(at, name).and_then(Value::as_str) {
                let target = self.resolver.resolve_dynamic(&self.root, at, reference)?;
                node.all_of.push(self.id_of(target));
            }
        }

        // These values are copied, and a `$ref` into one makes its parts be copied again.
        for value in ["enum", "const"]
            .iter()
            .filter_map(|name| at.schema.get(name))
        {
            budget.spend(2 * json_tree_bytes(value.to_string().as_bytes()))?;
        }
        node.assertions = assertions(at);
        node.asserts_format = at.is_classic();
        self.applicators(at, &mut node);

        let own_pattern = node.assertions.pattern.iter();
        for pattern in own_pattern.chain(node.pattern_properties.keys()) {
            self.matchers.add_pattern(pattern, budget)?;
        }
        if let Some(format) = &node.assertions.format {
            self.matchers.add_format(format);
        }
        Ok(node)
    }

    fn applicators(&mut self, at: &Subschema<'a>, node: &mut Node) {
        node.properties = self.map(at, "properties");
        node.pattern_properties = self.map(at, "patternProperties");
        node.additional_properties = self.single(at, "additionalProperties");
        node.property_names = self.single(at, "propertyNames");
        node.dependent_schemas = self.map(at, "dependencies");
        (node.dependent_schemas).extend(self.map(at, "dependentSchemas"));
        (node.prefix_items, node.items) = match at.schema["items"] {
            Value::Array(_) => (self.list(at, "items"), self.single(at, "additionalItems")),
            _ => (self.list(at, "prefixItems"), self.single(at, "items")),
        };
        node.contains = self.single(at, "contains");
        node.all_of.extend(self.list(at, "allOf"));
        node.any_of = self.list(at, "anyOf");
        node.one_of = self.list(at, "oneOf");
        node.not = self.single(at, "not");
        if keyword(at, "if").is_some() {
            let parts = ["if", "then", "else"].map(|name| self.single(at, name).unwrap_or(ANY));
            node.conditional = Some(parts);
        }
        node.unevaluated_properties = self.single(at, "unevaluatedProperties");
        node.unevaluated_items = self.single(at, "unevaluatedItems");
        // If only this node evaluates members, the simpler keywords, which can be compared, are
        // equivalent.
        if node.in_place_edges().next().is_none() {
            let unevaluated = node.unevaluated_properties.take();
            node.additional_properties = node.additional_properties.or(unevaluated);
            if node.contains.is_none() {
                node.items = node.items.or(node.unevaluated_items.take());
            }
        }
    }
}

/// Returns the value of a keyword, unless the subschema's draft does not define it.
fn keyword<'a>(at: &Subschema<'a>, name: &str) -> Option<&'a Value> {
    let defined = match name {
        "const" | "contains" | "propertyNames" => at.draft != Draft::Draft4,
        "if" => !matches!(at.draft, Draft::Draft4 | Draft::Draft6),
        "dependentRequired"
        | "dependentSchemas"
        | "minContains"
        | "maxContains"
        | "unevaluatedItems"
        | "unevaluatedProperties" => !at.is_classic(),
        "$recursiveRef" => at.draft == Draft::Draft201909,
        "$dynamicRef" | "prefixItems" => at.draft == Draft::Draft202012,
        _ => true,
    };
    at.schema.get(name).filter(|_| defined)
}

fn members<'a>(
    at: &Subschema<'a>,
    name: &str,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    let object = keyword(at, name).and_then(Value::as_object);
    object.into_iter().flatten()
}

fn strings(list: &Value) -> impl Iterator<Item = &str> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(Value::as_str)
}

fn assertions(at: &Subschema) -> Assertions {
    let schema = at.schema;
    let size = |name| keyword(at, name)?.as_f64().map(|size| size as usize);
    let count = |min, max, default_min| CountRange {
        min: size(min).unwrap_or(default_min),
        max: size(max).unwrap_or(usize::MAX),
    };
    let names = |list| strings(list).map(str::to_owned).collect::<BTreeSet<_>>();
    let dependencies = members(at, "dependencies").chain(members(at, "dependentRequired"));
    let has_contains = keyword(at, "contains").is_some();
    Assertions {
        types: match &schema["type"] {
            Value::String(name) => TypeSet::named([name.as_str()].into_iter()),
            list @ Value::Array(_) => TypeSet::named(strings(list)),
            _ => TypeSet::ALL,
        },
        values: values(at),
        bounds: bounds(schema),
        multiple_of: schema["multipleOf"].as_number().cloned(),
        length: count("minLength", "maxLength", 0),
        pattern: schema["pattern"].as_str().map(str::to_owned),
        format: schema["format"].as_str().map(str::to_owned),
        item_count: count("minItems", "maxItems", 0),
        unique_items: schema["uniqueItems"] == true,
        contains_count: count("minContains", "maxContains", usize::from(has_contains)),
        property_count: count("minProperties", "maxProperties", 0),
        required: names(&schema["required"]),
        dependent_required: dependencies
            .filter(|(_, list)| list.is_array())
            .map(|(name, list)| (name.clone(), names(list)))
            .collect(),
    }
}

fn values(at: &Subschema) -> Option<BTreeMap<String, Value>> {
    let entry = |value: &Value| (identity(value), value.clone());
    let listed: Option<BTreeMap<_, _>> = at.schema["enum"]
        .as_array()
        .map(|list| list.iter().map(entry).collect());
    let Some(constant) = keyword(at, "const").map(entry) else {
        return listed;
    };
    let allowed = listed.is_none_or(|listed| listed.contains_key(&constant.0));
    Some(allowed.then_some(constant).into_iter().collect())
}

fn bounds(schema: &Value) -> Vec<Bound> {
    let mut bounds = Vec::new();
    for (inclusive, exclusive, side) in [
        ("minimum", "exclusiveMinimum", Ordering::Greater),
        ("maximum", "exclusiveMaximum", Ordering::Less),
    ] {
        // In draft 4 the exclusive keywords are flags.
        for (name, exclusive) in [(inclusive, schema[exclusive] == true), (exclusive, true)] {
            bounds.extend(schema[name].as_number().map(|limit| Bound {
                limit: limit.clone(),
                exclusive,
                side,
            }));
        }
    }
    bounds
}

fn weight(node: &Node) -> usize {
    let own = &node.assertions;
    let dependencies = own.dependent_required.iter();
    let texts = (own.required.iter().chain(&own.pattern).chain(&own.format))
        .chain(own.values.iter().flat_map(BTreeMap::keys))
        .chain(dependencies.flat_map(|(name, others)| others.iter().chain([name])))
        .map(String::as_str)
        .chain(node.edges().into_iter().map(|(_, name, _)| name));
    texts.map(|text| 1 + text.len() / 32).sum()
}

/// Rejects `$ref` cycles that would validate the same value forever, such as `{"$ref": "#"}`.
/// Removes nodes without incoming edges until none, or only cycles, remain.
fn check_cycles(nodes: &[Node]) -> Result<(), Error> {
    let mut incoming = vec![0usize; nodes.len()];
    for (_, _, target) in nodes.iter().flat_map(Node::in_place_edges) {
        incoming[target] += 1;
    }
    let mut removable: Vec<_> = (0..nodes.len()).filter(|id| incoming[*id] == 0).collect();
    while let Some(id) = removable.pop() {
        for (_, _, target) in nodes[id].in_place_edges() {
            incoming[target] -= 1;
            if incoming[target] == 0 {
                removable.push(target);
            }
        }
    }
    if incoming.iter().any(|count| *count > 0) {
        return Err(Error(
            "a $ref leads back to itself without passing through a property or an item".to_owned(),
        ));
    }
    Ok(())
}

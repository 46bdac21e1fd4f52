//! Drafts an example for a JSON Schema. It follows types, bounds and common formats, and takes the
//! first alternative. It does not solve patterns, negations or conditions.

use super::JsonSchema;
use super::graph::{ANY, Assertions, Graph, NodeId, ROOT, TypeSet};
use crate::Error;
use crate::example::{Level, TEXT, TIME, UUID};
use serde_json::{Map, Number, Value, json};

impl JsonSchema {
    pub(crate) fn example(&self, level: Level<'_>) -> Result<Value, Error> {
        match self.document["examples"].get(0) {
            Some(example) if level.has_optional_parts() => Ok(example.clone()),
            _ => value(&self.graph, ROOT, level),
        }
    }
}

fn value(graph: &Graph, id: NodeId, level: Level<'_>) -> Result<Value, Error> {
    let node = &graph.nodes[id];
    level.budget.spend(node.weight)?;
    if let Some(target) = node.alias {
        return value(graph, target, level.enter("")?);
    }
    if let Some((text, allowed)) = node.assertions.values.iter().flatten().next() {
        level
            .budget
            .spend(crate::cost::json_tree_bytes(text.as_bytes()))?;
        return Ok(allowed.clone());
    }

    // A null alternative makes a value optional.
    let alternative = node.any_of.iter().chain(&node.one_of).min_by_key(|id| {
        (graph.nodes[**id].assertions.types == TypeSet::NULL) == level.has_optional_parts()
    });
    let mut merged = own_value(graph, id, level)?;
    for part in node.all_of.iter().chain(alternative) {
        match (&mut merged, value(graph, *part, level.enter("")?)?) {
            (Value::Object(object), Value::Object(more)) => {
                for (name, member) in more {
                    if !member.is_null() || !object.contains_key(&name) {
                        object.insert(name, member);
                    }
                }
            }
            (_, Value::Null) => {}
            (merged, other) => *merged = other,
        }
    }
    Ok(merged)
}

/// Returns a value for a node without its combinators, or null if the node implies no type.
fn own_value(graph: &Graph, id: NodeId, level: Level<'_>) -> Result<Value, Error> {
    let node = &graph.nodes[id];
    let rules = &node.assertions;
    let declares = |types: TypeSet| rules.types != TypeSet::ALL && rules.types.overlaps(types);

    if declares(TypeSet::OBJECT) || !node.properties.is_empty() || !rules.required.is_empty() {
        let optional = node
            .properties
            .keys()
            .take_while(|_| level.has_optional_parts())
            .filter(|name| !rules.required.contains(*name));
        let mut object = Map::new();
        for name in rules.required.iter().chain(optional) {
            let property = node.properties.get(name).copied().unwrap_or(ANY);
            object.insert(name.clone(), value(graph, property, level.enter(name)?)?);
        }
        Ok(Value::Object(object))
    } else if declares(TypeSet::ARRAY) {
        let count = usize::from(level.has_optional_parts()).max(rules.item_count.min);
        (0..count.min(rules.item_count.max))
            .map(|index| {
                value(
                    graph,
                    node.item_schema(index).unwrap_or(ANY),
                    level.enter("")?,
                )
            })
            .collect()
    } else if declares(TypeSet::STRING) {
        level.budget.spend(rules.length.min)?;
        Ok(Value::String(string(rules)))
    } else if declares(TypeSet::NUMBER) {
        Ok(number(rules).map_or(Value::Null, Value::Number))
    } else {
        Ok(json!(declares(TypeSet::BOOLEAN).then_some(true)))
    }
}

fn string(rules: &Assertions) -> String {
    let text = match rules.format.as_deref() {
        Some("date-time") => TIME,
        Some("date") => "2026-01-01",
        Some("time") => "12:00:00Z",
        Some("email") => "ada@example.com",
        Some("uri") => "https://example.com",
        Some("ipv4") => "192.0.2.1",
        Some("uuid") => UUID,
        _ => TEXT,
    };
    let length = text.len().max(rules.length.min).min(rules.length.max);
    text.chars().cycle().take(length).collect()
}

fn number(rules: &Assertions) -> Option<Number> {
    let mut candidates = vec![rules.multiple_of.clone().unwrap_or_else(|| Number::from(1))];
    for bound in &rules.bounds {
        let inside = bound
            .limit
            .as_i64()
            .map(|limit| limit.saturating_add(bound.side as i64));
        candidates.push(bound.limit.clone());
        candidates.extend(inside.map(Number::from));
    }
    candidates
        .into_iter()
        .find(|number| rules.bounds.iter().all(|bound| bound.admits(number)))
}

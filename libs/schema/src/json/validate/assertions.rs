//! Checks a value against the keywords that have no subschema, such as `type` and `required`.
//!
//! `type`, `enum` and `const` apply to every value. The other keywords apply only to values of
//! their own type: `minLength`, for example, accepts any number.

use super::Failure;
use crate::json::budget::Budget;
use crate::json::graph::{Assertions, CountRange, Graph, Node, TypeSet};
use crate::json::number::is_multiple;
use crate::json::text::identity;
use serde_json::{Map, Number, Value};
use std::collections::HashSet;

pub fn check(
    graph: &Graph,
    node: &Node,
    value: &Value,
    budget: &mut Budget,
) -> Result<(), Failure> {
    let own = &node.assertions;
    let actual = TypeSet::of(value);
    if own.types == TypeSet::NONE {
        return Err(Failure::new("the schema allows no value here"));
    }
    if !own.types.overlaps(actual) {
        let problem = format!("expected {}, but found {actual}", own.types);
        return Err(Failure::new(problem));
    }
    if let Some(values) = &own.values
        && !values.contains_key(&charged_identity(value, budget)?)
    {
        return Err(Failure::new("the value is not allowed by enum or const"));
    }

    match value {
        Value::Number(number) => check_number(own, number),
        Value::String(text) => {
            budget.spend_bytes(text.len())?;
            check_count(own.length, text.chars().count(), "characters")?;
            if let Some(pattern) = &own.pattern
                && !graph.matchers.matches(pattern, text, budget)?
            {
                let problem = format!("the text does not match the pattern {pattern:.100}");
                return Err(Failure::new(problem));
            }
            match own.format.as_ref().filter(|_| node.asserts_format) {
                Some(format) => {
                    budget.spend_bytes(format.len() + 8 * text.len())?;
                    let valid = graph.matchers.has_format(format, value);
                    let invalid = || Failure::new(format!("the text is not a valid {format}"));
                    valid.ok_or_else(invalid)
                }
                None => Ok(()),
            }
        }
        Value::Array(items) => {
            let mut seen = HashSet::new();
            for (index, item) in items.iter().enumerate().take_while(|_| own.unique_items) {
                if !seen.insert(charged_identity(item, budget)?) {
                    return Err(Failure::new("the item violates uniqueItems").in_item(index));
                }
            }
            check_count(own.item_count, items.len(), "items")
        }
        Value::Object(members) => check_object(own, members, budget),
        Value::Null | Value::Bool(_) => Ok(()),
    }
}

fn charged_identity(value: &Value, budget: &mut Budget) -> Result<String, Failure> {
    let text = identity(value);
    budget.spend(text.len() / 4)?;
    Ok(text)
}

pub fn check_count(allowed: CountRange, actual: usize, what: &str) -> Result<(), Failure> {
    let (relation, limit) = match actual {
        _ if actual < allowed.min => ("least", allowed.min),
        _ if actual > allowed.max => ("most", allowed.max),
        _ => return Ok(()),
    };
    let problem = format!("expected at {relation} {limit} {what}, but found {actual}");
    Err(Failure::new(problem))
}

fn check_number(own: &Assertions, number: &Number) -> Result<(), Failure> {
    if let Some(bound) = own.bounds.iter().find(|bound| !bound.admits(number)) {
        let problem = format!("{number} violates {} {}", bound.keyword(), bound.limit);
        return Err(Failure::new(problem));
    }
    match &own.multiple_of {
        Some(divisor) if !is_multiple(number, divisor) => Err(Failure::new(format!(
            "{number} is not a multiple of {divisor}"
        ))),
        _ => Ok(()),
    }
}

fn check_object(
    own: &Assertions,
    members: &Map<String, Value>,
    budget: &mut Budget,
) -> Result<(), Failure> {
    let mut required = vec![&own.required];
    for (name, others) in &own.dependent_required {
        budget.spend_bytes(name.len())?;
        required.extend(members.contains_key(name).then_some(others));
    }
    for name in required.into_iter().flatten() {
        budget.spend_bytes(name.len())?;
        if !members.contains_key(name) {
            return Err(Failure::new("the property is required").in_property(name));
        }
    }
    check_count(own.property_count, members.len(), "properties")
}

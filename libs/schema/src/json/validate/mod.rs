//! Validates a JSON value against a compiled schema.
//!
//! Each node checks its own assertions, then the subschemas that apply to the same value, such as
//! `allOf`, and then the value's properties or items. That order tells `unevaluatedProperties` and
//! `unevaluatedItems` which members remain. Running out of budget ends the whole validation, so
//! that `not` cannot mistake it for a mismatch.

mod assertions;

use super::budget::{Budget, BudgetExhausted};
use super::graph::{Graph, Node, NodeId};
use serde_json::{Map, Value};
use std::collections::{BTreeSet, HashMap};
use std::fmt;

const MAX_CACHED_OUTCOMES: usize = 50_000;

/// Returns the first reason why `value` is invalid.
pub fn violation(
    graph: &Graph,
    id: NodeId,
    value: &Value,
    budget: &mut Budget,
) -> Result<Option<Violation>, BudgetExhausted> {
    let mut validation = Validation {
        graph,
        budget,
        outcomes: HashMap::new(),
    };
    match validation.check(id, value) {
        Ok(_) => Ok(None),
        Err(Failure::Invalid(violation)) => Ok(Some(*violation)),
        Err(Failure::BudgetExhausted) => Err(BudgetExhausted),
    }
}

/// The place and the reason of a mismatch, displayed as in `$.id: the property is required`.
#[derive(Clone)]
pub struct Violation {
    /// The steps from the invalid value up to the root, such as `.id` and `[2]`.
    path: Vec<String>,
    problem: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path: String = self.path.iter().rev().map(String::as_str).collect();
        write!(f, "${path}: {}", self.problem)
    }
}

#[derive(Clone)]
enum Failure {
    Invalid(Box<Violation>),
    BudgetExhausted,
}

impl From<BudgetExhausted> for Failure {
    fn from(_: BudgetExhausted) -> Self {
        Failure::BudgetExhausted
    }
}

impl Failure {
    fn new(problem: impl Into<String>) -> Self {
        Failure::Invalid(Box::new(Violation {
            path: Vec::new(),
            problem: problem.into(),
        }))
    }

    fn below(mut self, step: String) -> Self {
        if let Failure::Invalid(violation) = &mut self {
            violation.path.push(step);
        }
        self
    }

    fn in_property(self, name: &str) -> Self {
        self.below(format!(".{name:.100}"))
    }

    fn in_item(self, index: usize) -> Self {
        self.below(format!("[{index}]"))
    }
}

/// The positions of the properties or items that a schema has evaluated. They are collected only
/// if the graph has `unevaluatedProperties` or `unevaluatedItems`.
type Evaluated = BTreeSet<usize>;

type Outcome = Result<Evaluated, Failure>;

struct Validation<'a, 'b> {
    graph: &'a Graph,
    budget: &'a mut Budget<'b>,
    /// Without this cache, a recursive `oneOf` takes time exponential in the record's depth.
    outcomes: HashMap<(NodeId, *const Value), Outcome>,
}

impl Validation<'_, '_> {
    fn check(&mut self, id: NodeId, value: &Value) -> Outcome {
        let node = &self.graph.nodes[id];
        let branches = node.any_of.len() + node.one_of.len() + node.all_of.len();
        let cacheable = branches > 1 && (value.is_object() || value.is_array());
        let key = (id, std::ptr::from_ref(value));
        if cacheable && let Some(outcome) = self.outcomes.get(&key) {
            self.budget.spend(1)?;
            return outcome.clone();
        }
        self.budget.descend(1)?;
        let outcome = self.check_node(node, value);
        self.budget.ascend(1);
        if cacheable {
            if let Err(Failure::Invalid(violation)) = &outcome {
                let path = violation
                    .path
                    .iter()
                    .map(|step| size_of::<String>() + step.len());
                self.budget.spend_bytes(path.sum())?;
            }
            if self.outcomes.len() == MAX_CACHED_OUTCOMES {
                self.outcomes.clear();
            }
            self.outcomes.insert(key, outcome.clone());
        }
        outcome
    }

    /// Like `check`, but separates an exhausted budget from a mismatch, which the caller may allow.
    fn attempt(&mut self, id: NodeId, value: &Value) -> Result<Outcome, BudgetExhausted> {
        let outcome = self.check(id, value);
        match &outcome {
            Ok(evaluated) => self.budget.spend(evaluated.len())?,
            Err(Failure::Invalid(violation)) => self.budget.spend(violation.path.len())?,
            Err(Failure::BudgetExhausted) => return Err(BudgetExhausted),
        }
        Ok(outcome)
    }

    fn check_node(&mut self, node: &Node, value: &Value) -> Outcome {
        assertions::check(self.graph, node, value, self.budget)?;
        let mut evaluated = self.check_in_place(node, value)?;
        match value {
            Value::Object(members) => self.check_properties(node, members, &mut evaluated)?,
            Value::Array(items) => self.check_items(node, items, &mut evaluated)?,
            _ => {}
        }
        Ok(evaluated)
    }

    fn check_in_place(&mut self, node: &Node, value: &Value) -> Outcome {
        let mut evaluated = Evaluated::new();
        let mut schemas = node.all_of.clone();
        for (name, id) in &node.dependent_schemas {
            self.budget.spend_bytes(name.len())?;
            schemas.extend(value.get(name).map(|_| *id));
        }
        if let Some([condition, then, otherwise]) = node.conditional {
            let outcome = self.attempt(condition, value)?;
            schemas.push(if outcome.is_ok() { then } else { otherwise });
            evaluated = outcome.unwrap_or_default();
        }
        self.budget.spend(schemas.len())?;
        for id in schemas {
            evaluated.extend(self.attempt(id, value)??);
        }
        for (keyword, branches) in [("anyOf", &node.any_of), ("oneOf", &node.one_of)] {
            if !branches.is_empty() {
                evaluated.extend(self.check_branches(keyword, branches, value)?);
            }
        }
        match node.not {
            Some(id) if self.attempt(id, value)?.is_ok() => {
                Err(Failure::new("the value matches the schema under \"not\""))
            }
            _ => Ok(evaluated),
        }
    }

    fn check_branches(&mut self, keyword: &str, branches: &[NodeId], value: &Value) -> Outcome {
        let mut evaluated = Evaluated::new();
        let mut matches = 0;
        // The branch that got furthest is most likely the intended one.
        let mut deepest: Option<Box<Violation>> = None;
        for id in branches {
            match self.attempt(*id, value)? {
                Ok(more) if keyword == "anyOf" && !self.graph.has_unevaluated => return Ok(more),
                Ok(more) => {
                    matches += 1;
                    evaluated.extend(more);
                }
                Err(Failure::Invalid(violation))
                    if violation.path.len() > deepest.as_ref().map_or(0, |v| v.path.len()) =>
                {
                    deepest = Some(violation);
                }
                Err(_) => {}
            }
        }
        match (matches, deepest) {
            (0, Some(violation)) => Err(Failure::Invalid(violation)),
            (0, None) => Err(Failure::new(format!("no branch of {keyword} matches"))),
            (2.., _) if keyword == "oneOf" => Err(Failure::new("several branches of oneOf match")),
            _ => Ok(evaluated),
        }
    }

    fn check_properties(
        &mut self,
        node: &Node,
        members: &Map<String, Value>,
        evaluated: &mut Evaluated,
    ) -> Result<(), Failure> {
        for (position, (name, member)) in members.iter().enumerate() {
            if let Some(id) = node.property_names
                && self.attempt(id, &Value::from(name.as_str()))?.is_err()
            {
                return Err(Failure::new("the name violates propertyNames").in_property(name));
            }
            let mut schemas = self.graph.property_schemas(node, name, self.budget)?;
            if schemas.is_empty() && !evaluated.contains(&position) {
                schemas.extend(node.unevaluated_properties);
            }
            for id in schemas {
                self.check(id, member).map_err(|e| e.in_property(name))?;
                evaluated.extend(self.graph.has_unevaluated.then_some(position));
            }
        }
        Ok(())
    }

    fn check_items(
        &mut self,
        node: &Node,
        items: &[Value],
        evaluated: &mut Evaluated,
    ) -> Result<(), Failure> {
        self.budget.spend(items.len())?;
        let mut contained = 0;
        for (index, item) in items.iter().enumerate() {
            if let Some(id) = node.contains
                && self.attempt(id, item)?.is_ok()
            {
                contained += 1;
                evaluated.extend(self.graph.has_unevaluated.then_some(index));
            }
            let unevaluated = (node.unevaluated_items).filter(|_| !evaluated.contains(&index));
            if let Some(id) = node.item_schema(index).or(unevaluated) {
                self.check(id, item).map_err(|e| e.in_item(index))?;
                evaluated.extend(self.graph.has_unevaluated.then_some(index));
            }
        }
        if node.contains.is_some() {
            let allowed = node.assertions.contains_count;
            assertions::check_count(allowed, contained, "items that match \"contains\"")?;
        }
        Ok(())
    }
}

//! Checks that the reader's schema accepts the writer's types, listed values, numbers and strings.
//!
//! Each limit of the reader must follow from a limit of the writer that is at least as tight.
//! Patterns and formats are compared as text, so any change to one counts as incompatible, unless
//! the writer lists its values and they can be validated one by one.

use super::{Comparison, Findings, WriterValues, finding};
use crate::json::budget::BudgetExhausted;
use crate::json::graph::{Assertions, CountRange, Graph, Node, NodeId, TypeSet};
use crate::json::number::{Bound, is_multiple};
use crate::json::validate::violation;
use serde_json::{Number, Value};

impl Comparison<'_> {
    /// If the writer lists its values, validates each of them, which gives an exact verdict.
    pub(super) fn enumerated(
        &mut self,
        id: NodeId,
        writer: &WriterValues,
    ) -> Result<Option<Findings>, BudgetExhausted> {
        const CONSTANTS: &[Value] = &[Value::Null, Value::Bool(false), Value::Bool(true)];
        let listed = writer
            .nodes(self.writer)
            .find_map(|node| node.assertions.values.as_ref());
        let finite = writer
            .types
            .without(TypeSet::NULL)
            .without(TypeSet::BOOLEAN)
            == TypeSet::NONE;
        let values: Vec<&Value> = match listed {
            Some(values) => values.values().collect(),
            None if finite => CONSTANTS.iter().collect(),
            None => return Ok(None),
        };

        let mut findings = Vec::new();
        'values: for value in values {
            if !writer.types.overlaps(TypeSet::of(value)) {
                continue;
            }
            let Some(problem) = violation(self.reader, id, value, &mut self.budget)? else {
                continue;
            };
            for written in &writer.ids {
                if violation(self.writer, *written, value, &mut self.budget)?.is_some() {
                    continue 'values;
                }
            }

            let rule = match listed {
                Some(_) => "ENUM_ARRAY_NARROWED",
                None => type_rule(writer.types, self.reader.nodes[id].assertions.types),
            };
            let value = value.to_string();
            let message = format!("the reader rejects the writer's value {value:.100} ({problem})");
            findings.push(finding(rule, message));
        }
        Ok(Some(findings))
    }
}

fn type_rule(written: TypeSet, read: TypeSet) -> &'static str {
    if written.overlaps(read) {
        "TYPE_NARROWED"
    } else {
        "TYPE_CHANGED"
    }
}

pub fn check(node: &Node, writer: &WriterValues, graph: &Graph) -> Findings {
    let read = &node.assertions;
    let mut findings = Vec::new();
    let rejected = writer.types.without(read.types);
    if rejected != TypeSet::NONE {
        let message = format!("the writer allows {rejected}, but the reader does not");
        findings.push(finding(type_rule(writer.types, read.types), message));
    }
    if read.values.is_some() {
        let message = "the reader lists the allowed values, but the writer does not";
        findings.push(finding("ENUM_ADDED", message));
    }
    let shared = writer.types.intersection(read.types);
    if shared.overlaps(TypeSet::NUMBER) {
        findings.extend(numbers(read, writer, graph));
    }
    if shared.overlaps(TypeSet::STRING) {
        findings.extend(strings(read, writer, graph));
    }
    findings
}

fn numbers(read: &Assertions, writer: &WriterValues, graph: &Graph) -> Findings {
    let mut findings = Vec::new();
    let only_integers = !writer.types.overlaps(TypeSet::FRACTION);
    for bound in &read.bounds {
        let implies = |other: &Bound| other.implies(bound, only_integers);
        if writer.asserts(graph, |written| written.bounds.iter().any(implies)) {
            continue;
        }
        let existed = writer.asserts(graph, |w| w.bounds.iter().any(|b| b.side == bound.side));
        let rule = match (bound.side.is_gt(), existed) {
            (true, false) => "MINIMUM_ADDED",
            (true, true) => "MINIMUM_INCREASED",
            (false, false) => "MAXIMUM_ADDED",
            (false, true) => "MAXIMUM_DECREASED",
        };
        let keyword = bound.keyword();
        let limit = &bound.limit;
        let message = format!("the writer allows numbers beyond the reader's {keyword} {limit}");
        findings.push(finding(rule, message));
    }
    if let Some(divisor) = &read.multiple_of {
        let divides = |step: &Number| is_multiple(step, divisor);
        let implied = (only_integers && divides(&Number::from(1)))
            || writer.asserts(graph, |w| w.multiple_of.as_ref().is_some_and(divides));
        if !implied {
            let existed = writer.asserts(graph, |written| written.multiple_of.is_some());
            let rule = ["MULTIPLE_OF_ADDED", "MULTIPLE_OF_CHANGED"][usize::from(existed)];
            let message = format!("the writer allows numbers that are not multiples of {divisor}");
            findings.push(finding(rule, message));
        }
    }
    findings
}

fn strings(read: &Assertions, writer: &WriterValues, graph: &Graph) -> Findings {
    let written = writer.count(graph, |written| written.length);
    let mut findings = LENGTH.check(read.length, written);
    let keywords: [(_, fn(&Assertions) -> Option<&str>, _); 2] = [
        (
            "pattern",
            |a| a.pattern.as_deref(),
            ["PATTERN_ADDED", "PATTERN_CHANGED"],
        ),
        (
            "format",
            |a| a.format.as_deref(),
            ["FORMAT_ADDED", "FORMAT_CHANGED"],
        ),
    ];
    for (keyword, get, rules) in keywords {
        if let Some(text) = get(read)
            && !writer.asserts(graph, |written| get(written) == Some(text))
        {
            let existed = writer.asserts(graph, |written| get(written).is_some());
            let message = format!("the writer does not have the reader's {keyword} {text:.100}");
            findings.push(finding(rules[usize::from(existed)], message));
        }
    }
    findings
}

/// The names of the rules to report for a pair of keywords such as `minLength` and `maxLength`.
pub struct CountRules {
    pub unit: &'static str,
    /// The rule for an added limit, and the rule for a tightened one.
    pub min: [&'static str; 2],
    pub max: [&'static str; 2],
}

const LENGTH: CountRules = CountRules {
    unit: "characters",
    min: ["MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"],
    max: ["MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"],
};

impl CountRules {
    pub fn check(&self, read: CountRange, written: CountRange) -> Findings {
        let mut findings = Vec::new();
        let unit = self.unit;
        if read.min > written.min {
            let message = format!("only the reader requires at least {} {unit}", read.min);
            findings.push(finding(self.min[usize::from(written.min > 0)], message));
        }
        if read.max < written.max {
            let message = format!("only the reader requires at most {} {unit}", read.max);
            let existed = written.max < usize::MAX;
            findings.push(finding(self.max[usize::from(existed)], message));
        }
        findings
    }
}

//! Compares types, enumerations, numbers and strings.

use super::{Comparison, Findings, Writer, finding};
use crate::json::budget::Exhausted;
use crate::json::graph::{Assertions, Count, Graph, Node, NodeId, Types};
use crate::json::number::{Bound, is_multiple};
use crate::json::validate::violation;
use serde_json::{Number, Value};

impl Comparison<'_> {
    /// If the writer lists its values, validates each of them, which gives an exact verdict.
    pub(super) fn enumerated(
        &mut self,
        id: NodeId,
        writer: &Writer,
    ) -> Result<Option<Findings>, Exhausted> {
        const CONSTANTS: &[Value] = &[Value::Null, Value::Bool(false), Value::Bool(true)];
        let mut nodes = writer.nodes(self.writer);
        let listed = nodes.find_map(|node| node.assertions.values.as_ref());
        let finite = writer.types.without(Types::NULL).without(Types::BOOLEAN) == Types::NONE;
        let values: Vec<&Value> = match listed {
            Some(values) => values.values().collect(),
            None if finite => CONSTANTS.iter().collect(),
            None => return Ok(None),
        };
        let mut findings = Vec::new();
        'values: for value in values {
            if !writer.types.overlaps(Types::of(value)) {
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

fn type_rule(written: Types, read: Types) -> &'static str {
    if written.overlaps(read) {
        "TYPE_NARROWED"
    } else {
        "TYPE_CHANGED"
    }
}

pub fn check(node: &Node, writer: &Writer, graph: &Graph) -> Findings {
    let read = &node.assertions;
    let mut findings = Vec::new();
    let rejected = writer.types.without(read.types);
    if rejected != Types::NONE {
        let message = format!("the writer allows {rejected}, but the reader does not");
        findings.push(finding(type_rule(writer.types, read.types), message));
    }
    if read.values.is_some() {
        let message = "the reader lists the allowed values, but the writer does not";
        findings.push(finding("ENUM_ADDED", message));
    }
    let shared = writer.types.intersection(read.types);
    if shared.overlaps(Types::NUMBER) {
        findings.extend(numbers(read, writer, graph));
    }
    if shared.overlaps(Types::STRING) {
        findings.extend(strings(read, writer, graph));
    }
    findings
}

fn numbers(read: &Assertions, writer: &Writer, graph: &Graph) -> Findings {
    let mut findings = Vec::new();
    let only_integers = !writer.types.overlaps(Types::FRACTION);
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
        let (keyword, limit) = (bound.keyword(), &bound.limit);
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

fn strings(read: &Assertions, writer: &Writer, graph: &Graph) -> Findings {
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

/// The rules for a pair of keywords such as `minLength` and `maxLength`.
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
    pub fn check(&self, read: Count, written: Count) -> Findings {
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

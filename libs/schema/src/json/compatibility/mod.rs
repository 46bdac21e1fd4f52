//! Decides whether a reader's schema accepts every value that a writer's schema accepts.
//!
//! Every keyword of the reader must follow from the keywords of the writer. What cannot be shown to
//! follow is incompatible. `docs/reference/schema-compatibility.md` lists the rules, and the two
//! exceptions that users of Confluent's registry rely on.
//!
//! Recursive schemas are compared by coinduction: a pair that is being compared is assumed to be
//! compatible. If it turns out not to be, all conclusions drawn since are withdrawn.

mod arrays;
mod combinators;
mod identical;
mod objects;
mod scalars;
mod writer;

use super::budget::{Budget, BudgetExhausted};
use super::graph::{Graph, Node, NodeId, ROOT, TypeSet};
use crate::Incompatibility;
use millrace_limits::WorkBudget;
use std::collections::{HashMap, HashSet};
use writer::WriterValues;

const MAX_STEPS: usize = 4_000_000;
const MAX_INCOMPATIBILITIES: usize = 20;
/// A level of comparison uses about this many times the stack of a level of validation.
const STACK_WEIGHT: usize = 3;

/// The incompatibilities found in a subschema, with paths relative to the compared value.
type Findings = Vec<Incompatibility>;
/// The result of a comparison. No findings means that the reader is compatible.
type Verdict = Result<Findings, BudgetExhausted>;

pub fn check(reader: &Graph, writer: &Graph, budget: &WorkBudget) -> Vec<Incompatibility> {
    Budget::run(MAX_STEPS, budget, |budget| {
        compare_roots(reader, writer, budget)
    })
}

fn compare_roots(reader: &Graph, writer: &Graph, budget: Budget) -> Findings {
    let mut comparison = Comparison {
        reader,
        writer,
        negated: false,
        budget,
        compatible: HashSet::new(),
        trail: Vec::new(),
        incompatible: HashMap::new(),
        identical: HashMap::new(),
    };
    let findings = comparison.reads_all(ROOT, &[ROOT]).unwrap_or_else(|_| {
        let message = "comparing the schemas takes too many steps or levels of nesting";
        vec![finding("SCHEMA_TOO_COMPLEX", message)]
    });
    below("$", findings)
}

fn finding(rule: &'static str, message: impl Into<String>) -> Incompatibility {
    Incompatibility {
        rule,
        path: String::new(),
        message: message.into(),
    }
}

/// Prefixes each finding's path with the property or the index in which it was found.
fn below(step: &str, mut findings: Findings) -> Findings {
    for finding in &mut findings {
        finding.path.insert_str(0, step);
    }
    findings
}

/// Replaces findings by a single one that names the change.
fn summarize(findings: Findings, rule: &'static str, message: &str) -> Findings {
    Vec::from_iter(findings.first().map(|_| finding(rule, message)))
}

/// The cache key of a comparison: `Comparison::negated`, the reader's node and the writer's values.
type Pair = (bool, NodeId, WriterValues);

/// The state of one compatibility check. The submodules add the methods for each group of keywords.
struct Comparison<'a> {
    reader: &'a Graph,
    writer: &'a Graph,
    /// Whether the two graphs have swapped roles, which they do below `not`.
    negated: bool,
    budget: Budget<'a>,
    /// The pairs that are proven or assumed to be compatible.
    compatible: HashSet<Pair>,
    /// The same pairs, in the order of their insertion.
    trail: Vec<Pair>,
    incompatible: HashMap<Pair, Findings>,
    identical: HashMap<(bool, NodeId, NodeId), bool>,
}

impl Comparison<'_> {
    /// Compares a reader's node with the values that satisfy all of the writer's nodes `written`.
    fn reads_all(&mut self, id: NodeId, written: &[NodeId]) -> Verdict {
        self.reads_with(id, &WriterValues::any(), written)
    }

    fn reads_with(&mut self, id: NodeId, writer: &WriterValues, more: &[NodeId]) -> Verdict {
        let writer = writer.and(self.writer, more, &mut self.budget)?;
        self.reads(id, &writer)
    }

    fn reads(&mut self, id: NodeId, writer: &WriterValues) -> Verdict {
        self.budget.spend(8 + writer.size())?;
        let pair = (self.negated, id, writer.clone());
        if writer.types == TypeSet::NONE || self.compatible.contains(&pair) {
            return Ok(Vec::new());
        }
        let findings = match self.incompatible.get(&pair) {
            Some(findings) => findings.clone(),
            None => self.prove(pair, writer)?,
        };
        for finding in &findings {
            (self.budget).spend_bytes(finding.path.len() + finding.message.len())?;
        }
        Ok(findings)
    }

    fn prove(&mut self, pair: Pair, writer: &WriterValues) -> Verdict {
        let mark = self.trail.len();
        self.compatible.insert(pair.clone());
        self.trail.push(pair.clone());
        self.budget.descend(STACK_WEIGHT)?;
        let all = self.compare(pair.1, writer)?;
        self.budget.ascend(STACK_WEIGHT);
        let mut findings = Findings::new();
        for finding in all {
            if findings.len() < MAX_INCOMPATIBILITIES && !findings.contains(&finding) {
                findings.push(finding);
            }
        }
        if !findings.is_empty() {
            for withdrawn in self.trail.drain(mark..) {
                self.compatible.remove(&withdrawn);
            }
            self.incompatible.insert(pair, findings.clone());
        }
        Ok(findings)
    }

    fn compare(&mut self, id: NodeId, writer: &WriterValues) -> Verdict {
        for written in &writer.ids {
            if self.is_identical(id, *written)? {
                return Ok(Vec::new());
            }
        }
        let node = &self.reader.nodes[id];
        // Each keyword of the reader is looked up in each node of the writer, and conversely.
        let weight: usize = writer.nodes(self.writer).map(|w| 1 + w.weight).sum();
        (self.budget).spend((node.weight + weight).saturating_mul(writer.ids.len()) / 2)?;
        if let Some(findings) = self.enumerated(id, writer)? {
            return Ok(findings);
        }
        let mut findings = Vec::new();
        for part in &node.all_of {
            findings.extend(self.reads(*part, writer)?);
        }
        if node.assertions != Default::default() || node.edges().len() > node.all_of.len() {
            findings.extend(self.own_keywords(id, node, writer)?);
        }
        Ok(findings)
    }

    fn own_keywords(&mut self, id: NodeId, node: &Node, writer: &WriterValues) -> Verdict {
        if let Some((narrowed, branches)) = writer.split(self.writer) {
            let mut findings = Vec::new();
            for branch in branches {
                findings.extend(self.reads_with(id, &narrowed, &[*branch])?);
            }
            return Ok(findings);
        }
        let mut findings = scalars::check(node, writer, self.writer);
        let shared = writer.types.intersection(node.assertions.types);
        if shared.overlaps(TypeSet::ARRAY) {
            findings.extend(self.arrays(node, writer)?);
        }
        if shared.overlaps(TypeSet::OBJECT) {
            findings.extend(self.objects(node, writer)?);
        }
        findings.extend(self.combinators(node, writer)?);
        Ok(findings)
    }
}

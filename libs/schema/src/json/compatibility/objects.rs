//! Checks that the reader's schema accepts every object that the writer's allows.
//!
//! Each property that either side declares is compared by name. Undeclared properties, required
//! properties and dependencies follow. In the names of the rules, a content model is *open* if
//! undeclared properties may have any value, *closed* if they are forbidden, and *partially open*
//! if `additionalProperties` or `patternProperties` restrict them.

use super::scalars::CountRules;
use super::{Comparison, Findings, Verdict, WriterValues, below, finding, summarize};
use crate::json::budget::BudgetExhausted;
use crate::json::graph::{ANY, Assertions, Node, NodeId, TypeSet};
use std::collections::BTreeSet;

const PROPERTY_COUNT: CountRules = CountRules {
    unit: "properties",
    min: ["MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"],
    max: ["MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"],
};

fn in_property(name: &str, findings: Findings) -> Findings {
    below(&format!(".{name:.100}"), findings)
}

impl Comparison<'_> {
    pub(super) fn objects(&mut self, node: &Node, writer: &WriterValues) -> Verdict {
        let graph = self.writer;
        let written = writer.nodes(graph).flat_map(|node| node.properties.keys());
        let names: BTreeSet<_> = written.chain(node.properties.keys()).collect();
        let mut findings = Vec::new();
        for name in names {
            findings.extend(in_property(name, self.property(node, writer, name)?));
        }
        findings.extend(self.undeclared_properties(node, writer)?);
        findings.extend(self.required(node, writer)?);
        findings.extend(self.dependencies(node, writer)?);
        Ok(findings)
    }

    fn written_schemas(
        &mut self,
        writer: &WriterValues,
        name: &str,
    ) -> Result<Vec<NodeId>, BudgetExhausted> {
        let mut schemas = Vec::new();
        for node in writer.nodes(self.writer) {
            schemas.extend(self.writer.property_schemas(node, name, &mut self.budget)?);
        }
        Ok(schemas)
    }

    fn property(&mut self, node: &Node, writer: &WriterValues, name: &str) -> Verdict {
        let read = self.reader.property_schemas(node, name, &mut self.budget)?;
        let written = self.written_schemas(writer, name)?;
        let mut findings = Vec::new();
        for id in &read {
            findings.extend(self.reads_all(*id, &written)?);
        }
        let declares = |node: &Node| node.properties.contains_key(name);
        let unrestricted = |id: &NodeId| {
            let node = &self.writer.nodes[*id];
            node.weight == 0 && node.assertions == Assertions::default()
        };
        let (rule, message) = match (declares(node), writer.nodes(self.writer).any(declares)) {
            (true, true) => return Ok(findings),
            (true, false) if written.iter().all(unrestricted) => (
                "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                "the writer does not declare this property and allows any value for it, \
                 but the reader restricts it",
            ),
            (true, false) => (
                "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                "the reader rejects values that the writer allows for undeclared properties",
            ),
            _ if read.iter().any(|id| self.reader.is_false(*id)) => (
                "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                "the reader neither declares this property nor allows undeclared ones",
            ),
            _ => (
                "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                "the reader's schema for undeclared properties rejects values of this property",
            ),
        };
        Ok(summarize(findings, rule, message))
    }

    fn undeclared_properties(&mut self, node: &Node, writer: &WriterValues) -> Verdict {
        let mut findings = Vec::new();
        // Different patterns are assumed to overlap.
        for (pattern, id) in &node.pattern_properties {
            let sources = |written: &Node| match written.pattern_properties.get(pattern) {
                Some(same) => vec![*same],
                None => undeclared_schemas(written, |_| true),
            };
            if !self.covers(*id, writer, sources)? {
                let message = format!("the reader restricts properties that match {pattern:.100}");
                findings.push(finding("PATTERN_PROPERTIES_NARROWED", message));
            }
        }

        let sources = |written: &Node| {
            undeclared_schemas(written, |p| !node.pattern_properties.contains_key(p))
        };
        if let Some(id) = node.additional_properties
            && !self.covers(id, writer, sources)?
        {
            let rules = [
                "ADDITIONAL_PROPERTIES_NARROWED",
                "ADDITIONAL_PROPERTIES_REMOVED",
            ];
            let message = "the writer allows undeclared properties that the reader rejects";
            findings.push(finding(
                rules[usize::from(self.reader.is_false(id))],
                message,
            ));
        }

        if let Some(id) = node.property_names {
            let written: Vec<_> = writer
                .nodes(self.writer)
                .filter_map(|node| node.property_names)
                .collect();
            let names =
                self.reads_with(id, &WriterValues::any().only(TypeSet::STRING), &written)?;
            let message = "the writer allows property names that the reader rejects";
            findings.extend(summarize(names, "PROPERTY_NAMES_NARROWED", message));
        }
        Ok(findings)
    }

    /// Whether, for some node of the writer, the reader's node `id` accepts all its `sources`.
    fn covers(
        &mut self,
        id: NodeId,
        writer: &WriterValues,
        sources: impl Fn(&Node) -> Vec<NodeId>,
    ) -> Result<bool, BudgetExhausted> {
        'nodes: for written in writer.nodes(self.writer) {
            self.budget.spend(written.pattern_properties.len())?;
            for source in sources(written) {
                if !self.reads_all(id, &[source])?.is_empty() {
                    continue 'nodes;
                }
            }
            return Ok(true);
        }
        Ok(false)
    }

    fn required(&mut self, node: &Node, writer: &WriterValues) -> Verdict {
        let mut count = writer.count(self.writer, |written| written.property_count);
        for written in writer.nodes(self.writer) {
            count.min = count.min.max(written.assertions.required.len());
        }
        let mut findings = PROPERTY_COUNT.check(node.assertions.property_count, count);
        for name in &node.assertions.required {
            if !writer.asserts(self.writer, |written| written.required.contains(name))
                && (self.negated || !self.has_default(node, name)?)
            {
                let message = "the reader requires this property and has no default for it, \
                               but the writer may omit it";
                let missing = finding("REQUIRED_ATTRIBUTE_ADDED", message);
                findings.extend(in_property(name, vec![missing]));
            }
        }
        Ok(findings)
    }

    fn has_default(&mut self, node: &Node, name: &str) -> Result<bool, BudgetExhausted> {
        let mut next = node.properties.get(name).copied();
        while let Some(id) = next {
            self.budget.spend(1)?;
            if self.reader.nodes[id].has_default {
                return Ok(true);
            }
            next = self.reader.nodes[id].alias;
        }
        Ok(false)
    }

    fn may_write(&mut self, writer: &WriterValues, name: &str) -> Result<bool, BudgetExhausted> {
        let schemas = self.written_schemas(writer, name)?;
        Ok(!schemas.into_iter().any(|id| self.writer.is_false(id)))
    }

    fn dependencies(&mut self, node: &Node, writer: &WriterValues) -> Verdict {
        let mut findings = Vec::new();
        for (name, others) in &node.assertions.dependent_required {
            let guaranteed = |other: &String| {
                writer.asserts(self.writer, |written| {
                    let dependent = written.dependent_required.get(name);
                    written.required.contains(other) || dependent.is_some_and(|d| d.contains(other))
                })
            };
            if let Some(other) = others.iter().find(|other| !guaranteed(other))
                && self.may_write(writer, name)?
            {
                let message = format!("only the reader requires {other:.100} with this property");
                let extended = finding("DEPENDENCY_ARRAY_EXTENDED", message);
                findings.extend(in_property(name, vec![extended]));
            }
        }
        for (name, id) in &node.dependent_schemas {
            if self.may_write(writer, name)? {
                let written: Vec<_> = writer
                    .nodes(self.writer)
                    .filter_map(|node| node.dependent_schemas.get(name).copied())
                    .collect();
                let narrowed = self.reads_with(*id, &writer.only(TypeSet::OBJECT), &written)?;
                let message = "the reader further restricts objects that have this property";
                let narrowed = summarize(narrowed, "DEPENDENCY_SCHEMA_NARROWED", message);
                findings.extend(in_property(name, narrowed));
            }
        }
        Ok(findings)
    }
}

/// Returns `additionalProperties` and the schemas of the selected patterns.
fn undeclared_schemas(node: &Node, selected: impl Fn(&str) -> bool) -> Vec<NodeId> {
    let schemas = node
        .pattern_properties
        .iter()
        .filter_map(|(pattern, id)| selected(pattern).then_some(*id));
    let additional = node.additional_properties.unwrap_or(ANY);
    schemas.chain([additional]).collect()
}

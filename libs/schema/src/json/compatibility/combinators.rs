//! Compares the reader's `anyOf`, `oneOf`, `not`, `if` and `unevaluated*` keywords.
//!
//! These keywords combine subschemas, and are too expensive to compare exactly. Each check looks
//! for a sufficient condition, such as one branch of the reader that accepts all the writer's
//! strings. A harmless change can therefore be reported as incompatible.

use super::{Comparison, Verdict, WriterValues, finding, summarize};
use crate::json::budget::BudgetExhausted;
use crate::json::graph::{ANY, Node, NodeId, TypeSet};

impl Comparison<'_> {
    pub(super) fn combinators(&mut self, node: &Node, writer: &WriterValues) -> Verdict {
        let mut findings = Vec::new();
        for branches in [&node.any_of, &node.one_of] {
            if !branches.is_empty() {
                findings.extend(self.union(branches, writer)?);
            }
        }
        if node.one_of.len() > 1 && !self.is_exclusive(&node.one_of, writer)? {
            let message = "a value of the writer may match several branches of the reader's oneOf";
            findings.push(finding("COMBINED_TYPE_CHANGED", message));
        }
        if let Some(id) = node.not
            && !self.excludes(id, writer)?
        {
            let message = "the writer allows values that the reader excludes with \"not\"";
            findings.push(finding("NOT_TYPE_EXTENDED", message));
        }
        if let Some(conditional) = node.conditional {
            findings.extend(self.conditional(conditional, writer)?);
        }
        for (id, types) in [
            (node.unevaluated_properties, TypeSet::OBJECT),
            (node.unevaluated_items, TypeSet::ARRAY),
        ] {
            if let Some(id) = id.filter(|_| writer.types.overlaps(types)) {
                let message = "a schema that combines unevaluatedProperties or unevaluatedItems \
                               with other subschemas has changed, and the effect is unknown";
                let restricts = self.reads_all(id, &[])?;
                findings.extend(summarize(restricts, "UNEVALUATED_SCHEMA_CHANGED", message));
            }
        }
        Ok(findings)
    }

    /// Each type that the writer allows must be accepted by one branch as a whole.
    fn union(&mut self, branches: &[NodeId], writer: &WriterValues) -> Verdict {
        let mut findings = Vec::new();
        // Branches that did not change are found without comparing all others in depth.
        for branch in branches {
            for written in &writer.ids {
                if self.is_identical(*branch, *written)? {
                    return Ok(findings);
                }
            }
        }
        'types: for types in writer.types.each() {
            let writer = writer.only(types);
            let mut candidates = Vec::new();
            for branch in branches {
                if self.types_of(*branch)?.overlaps(types) {
                    let reasons = self.reads(*branch, &writer)?;
                    if reasons.is_empty() {
                        continue 'types;
                    }
                    candidates.push(reasons);
                }
            }
            // With a single candidate, as in a nullable field, its own findings say more.
            if let [reasons] = &mut candidates[..] {
                findings.append(reasons);
            } else {
                let message = format!("no branch of the reader accepts the writer's {types}");
                findings.push(finding("SUM_TYPE_NARROWED", message));
            }
        }
        Ok(findings)
    }

    /// Returns a superset of the types that a node of the reader accepts.
    fn types_of(&mut self, id: NodeId) -> Result<TypeSet, BudgetExhausted> {
        let flattened = WriterValues::any().and(self.reader, &[id], &mut self.budget)?;
        Ok(flattened.types)
    }

    /// The branches of `oneOf` are taken to exclude each other, unless the writer says with `anyOf`
    /// that they need not. Below `not`, they must have different types.
    fn is_exclusive(
        &mut self,
        branches: &[NodeId],
        writer: &WriterValues,
    ) -> Result<bool, BudgetExhausted> {
        if !self.negated && writer.nodes(self.writer).all(|node| node.any_of.len() < 2) {
            return Ok(true);
        }
        let mut unclaimed = writer.types;
        for branch in branches {
            let types = self.types_of(*branch)?.intersection(writer.types);
            if types.without(unclaimed) != TypeSet::NONE {
                return self.has_identical_one_of(branches, writer);
            }
            unclaimed = unclaimed.without(types);
        }
        Ok(true)
    }

    fn has_identical_one_of(
        &mut self,
        branches: &[NodeId],
        writer: &WriterValues,
    ) -> Result<bool, BudgetExhausted> {
        for node in writer.nodes(self.writer) {
            let mut identical = node.one_of.len() == branches.len();
            for (read, written) in branches.iter().zip(&node.one_of) {
                identical = identical && self.is_identical(*read, *written)?;
            }
            if identical {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether no value of the writer matches the reader's node `id`.
    fn excludes(&mut self, id: NodeId, writer: &WriterValues) -> Result<bool, BudgetExhausted> {
        if !self.types_of(id)?.overlaps(writer.types) {
            return Ok(true);
        }
        for excluded in writer.nodes(self.writer).filter_map(|node| node.not) {
            self.swap_roles();
            let findings =
                self.reads_with(excluded, &WriterValues::any().only(writer.types), &[id]);
            self.swap_roles();
            if findings?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn swap_roles(&mut self) {
        std::mem::swap(&mut self.reader, &mut self.writer);
        self.negated = !self.negated;
    }

    fn conditional(&mut self, read: [NodeId; 3], writer: &WriterValues) -> Verdict {
        let [condition, then, otherwise] = read;
        // Without the same condition in the writer, both outcomes must accept all of its values.
        let mut written = [ANY; 3];
        for other in writer.nodes(self.writer).filter_map(|n| n.conditional) {
            if self.is_identical(condition, other[0])? {
                written = other;
            }
        }
        let mut findings = self.reads_with(then, writer, &written[..2])?;
        findings.extend(self.reads_with(otherwise, writer, &written[2..])?);
        let message = "the reader's if, then and else may reject values of the writer";
        Ok(summarize(findings, "CONDITIONAL_NARROWED", message))
    }
}

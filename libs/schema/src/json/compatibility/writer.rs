//! Describes the values that the writer's schema allows at one place in a record.
//!
//! Several subschemas can apply to the same value, through `allOf`, `$ref` or a branch of a union.
//! [`WriterValues`] collects them, so that a keyword of the reader can follow from any of them. The
//! comparison splits the writer's unions, and checks each branch separately.

use crate::json::budget::{Budget, BudgetExhausted};
use crate::json::graph::{ANY, Assertions, CountRange, Graph, Node, NodeId, TypeSet};
use std::collections::BTreeSet;

/// The values that have one of `types` and satisfy all nodes in `ids`. Ignoring a keyword of these
/// nodes only enlarges the set, so it cannot make an incompatible reader look compatible.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct WriterValues {
    /// The nodes that apply, including the targets of `$ref` and `allOf`, and always `ANY`.
    pub ids: BTreeSet<NodeId>,
    pub types: TypeSet,
    /// The `anyOf` (false) and `oneOf` (true) keywords of which a branch is already in `ids`.
    chosen: BTreeSet<(NodeId, bool)>,
}

impl WriterValues {
    pub fn any() -> Self {
        Self {
            ids: BTreeSet::from([ANY]),
            types: TypeSet::ALL,
            chosen: BTreeSet::new(),
        }
    }

    pub fn size(&self) -> usize {
        self.ids.len() + self.chosen.len()
    }

    /// Narrows the set to the values that also satisfy the nodes in `more`.
    pub fn and(
        &self,
        graph: &Graph,
        more: &[NodeId],
        budget: &mut Budget,
    ) -> Result<Self, BudgetExhausted> {
        let mut writer = self.clone();
        let mut pending = more.to_vec();
        while let Some(id) = pending.pop() {
            budget.spend(1)?;
            let node = &graph.nodes[id];
            if let Some(target) = node.alias {
                pending.push(target);
            } else if writer.ids.insert(id) {
                writer.types = writer.types.intersection(node.assertions.types);
                pending.extend(&node.all_of);
            }
        }
        Ok(writer)
    }

    pub fn only(&self, types: TypeSet) -> Self {
        Self {
            types: self.types.intersection(types),
            ..self.clone()
        }
    }

    /// Finds an `anyOf` or `oneOf` that has not been split yet. Returns a copy of the set that
    /// marks it as split, and its branches, which the caller adds to that copy one at a time.
    pub fn split<'g>(&self, graph: &'g Graph) -> Option<(Self, &'g [NodeId])> {
        let mut unions = self.ids.iter().flat_map(|id| {
            let node = &graph.nodes[*id];
            [((*id, false), &node.any_of), ((*id, true), &node.one_of)]
        });
        let (key, branches) =
            unions.find(|(key, branches)| !branches.is_empty() && !self.chosen.contains(key))?;
        let mut writer = self.clone();
        writer.chosen.insert(key);
        Some((writer, branches))
    }

    pub fn nodes<'g>(&self, graph: &'g Graph) -> impl Iterator<Item = &'g Node> {
        self.ids.iter().map(|id| &graph.nodes[*id])
    }

    pub fn asserts(&self, graph: &Graph, test: impl Fn(&Assertions) -> bool) -> bool {
        self.nodes(graph).any(|node| test(&node.assertions))
    }

    /// Returns the tightest of the nodes' limits.
    pub fn count(&self, graph: &Graph, limit: impl Fn(&Assertions) -> CountRange) -> CountRange {
        let counts = self.nodes(graph).map(|node| limit(&node.assertions));
        counts.fold(CountRange::default(), |a, b| CountRange {
            min: a.min.max(b.min),
            max: a.max.min(b.max),
        })
    }
}

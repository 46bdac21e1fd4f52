//! What is known about a written value at one point of a comparison.

use crate::json::budget::{Budget, Exhausted};
use crate::json::graph::{ANY, Assertions, Count, Graph, Node, NodeId, Types};
use std::collections::BTreeSet;

/// The values that have one of `types` and satisfy all nodes in `ids`. Ignoring a keyword of these
/// nodes only enlarges the set, so it cannot make an incompatible reader look compatible.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Writer {
    /// Includes the targets of `$ref` and `allOf`, and always `ANY`.
    pub ids: BTreeSet<NodeId>,
    pub types: Types,
    /// The `anyOf` (false) and `oneOf` (true) keywords of which a branch is already in `ids`.
    chosen: BTreeSet<(NodeId, bool)>,
}

impl Writer {
    pub fn any() -> Self {
        Self {
            ids: BTreeSet::from([ANY]),
            types: Types::ALL,
            chosen: BTreeSet::new(),
        }
    }

    pub fn size(&self) -> usize {
        self.ids.len() + self.chosen.len()
    }

    pub fn and(
        &self,
        graph: &Graph,
        more: &[NodeId],
        budget: &mut Budget,
    ) -> Result<Self, Exhausted> {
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

    pub fn only(&self, types: Types) -> Self {
        Self {
            types: self.types.intersection(types),
            ..self.clone()
        }
    }

    /// Returns the branches of an open `anyOf` or `oneOf`, and the writer to add each of them to.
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
    pub fn count(&self, graph: &Graph, limit: impl Fn(&Assertions) -> Count) -> Count {
        let counts = self.nodes(graph).map(|node| limit(&node.assertions));
        counts.fold(Count::default(), |a, b| Count {
            min: a.min.max(b.min),
            max: a.max.min(b.max),
        })
    }
}

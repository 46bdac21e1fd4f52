//! Recognizes subschemas that did not change, even if they use keywords that cannot be compared.
//!
//! The search walks both graphs in step, breadth first, and caches its results. It runs before the
//! comparison of keywords, so an unchanged part of a schema counts as compatible.

use super::Comparison;
use crate::json::budget::BudgetExhausted;
use crate::json::graph::NodeId;
use std::collections::HashSet;

impl Comparison<'_> {
    /// Whether two nodes, and all pairs of nodes that they lead to, have the same keywords.
    pub(super) fn is_identical(
        &mut self,
        read: NodeId,
        written: NodeId,
    ) -> Result<bool, BudgetExhausted> {
        let first = (self.negated, read, written);
        let mut visited = HashSet::from([first]);
        // Each pair has the position of the pair that led to it.
        let mut queue = vec![(first, 0)];
        let mut position = 0;
        while let Some(&(pair, _)) = queue.get(position) {
            self.budget.spend(1)?;
            let children = match self.identical.get(&pair) {
                Some(identical) => identical.then(Vec::new),
                None => self.matching_children(pair.1, pair.2)?,
            };
            let Some(children) = children else {
                // The pairs on the way differ too, and need not be searched again.
                while position > 0 {
                    position = queue[position].1;
                    self.identical.insert(queue[position].0, false);
                }
                return Ok(false);
            };
            for (read, written) in children {
                let child = (self.negated, read, written);
                queue.extend(visited.insert(child).then_some((child, position)));
            }
            position += 1;
        }
        self.identical
            .extend(visited.into_iter().map(|pair| (pair, true)));
        Ok(true)
    }

    /// Pairs the subschemas of two nodes, or returns `None` if the nodes themselves differ.
    fn matching_children(
        &mut self,
        read_id: NodeId,
        written_id: NodeId,
    ) -> Result<Option<Vec<(NodeId, NodeId)>>, BudgetExhausted> {
        let read = &self.reader.nodes[read_id];
        let written = &self.writer.nodes[written_id];
        if read.alias.or(written.alias).is_some() {
            let targets = (
                read.alias.unwrap_or(read_id),
                written.alias.unwrap_or(written_id),
            );
            return Ok(Some(vec![targets]));
        }
        if read.weight != written.weight {
            return Ok(None);
        }
        self.budget.spend(read.weight)?;
        let read_edges = read.edges();
        let written_edges = written.edges();
        let edges = read_edges.iter().zip(&written_edges);
        let same = read.assertions == written.assertions
            && read_edges.len() == written_edges.len()
            && edges.clone().all(|(r, w)| (r.0, r.1) == (w.0, w.1));
        Ok(same.then(|| edges.map(|(r, w)| (r.2, w.2)).collect()))
    }
}

//! Checks that the reader's schema accepts every array that the writer's allows.
//!
//! The limits on length and `uniqueItems` are compared first. Item schemas are then compared at
//! each position that either side describes separately (`prefixItems`), and once for all later
//! items. The reader's `contains` must follow from a `contains` of the writer.

use super::scalars::CountRules;
use super::{Comparison, Verdict, WriterValues, below, finding, summarize};
use crate::json::graph::{Node, NodeId};

const ITEM_COUNT: CountRules = CountRules {
    unit: "items",
    min: ["MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED"],
    max: ["MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"],
};

impl Comparison<'_> {
    pub(super) fn arrays(&mut self, node: &Node, writer: &WriterValues) -> Verdict {
        let graph = self.writer;
        let mut count = writer.count(graph, |written| written.item_count);
        for written in writer.nodes(graph) {
            if written.items.is_some_and(|id| graph.is_false(id)) {
                count.max = count.max.min(written.prefix_items.len());
            }
        }
        let mut findings = ITEM_COUNT.check(node.assertions.item_count, count);
        let unique = count.max <= 1 || writer.asserts(graph, |written| written.unique_items);
        if node.assertions.unique_items && !unique {
            let message = "the writer allows duplicate items, but the reader does not";
            findings.push(finding("UNIQUE_ITEMS_ADDED", message));
        }
        let prefixes = writer.nodes(graph).map(|node| node.prefix_items.len());
        let written_prefix = prefixes.max().unwrap_or(0);
        // The index after both prefixes stands for all remaining items.
        let rest = written_prefix.max(node.prefix_items.len());
        for index in 0..count.max.min(rest + 1) {
            findings.extend(self.item(node, writer, index, index < written_prefix)?);
        }
        if let Some(id) = node.contains {
            findings.extend(self.contains(id, node, writer)?);
        }
        Ok(findings)
    }

    fn item(
        &mut self,
        node: &Node,
        writer: &WriterValues,
        index: usize,
        in_prefix: bool,
    ) -> Verdict {
        let Some(id) = node.item_schema(index) else {
            return Ok(Vec::new());
        };
        let written: Vec<_> = writer
            .nodes(self.writer)
            .filter_map(|node| node.item_schema(index))
            .collect();
        let findings = self.reads_all(id, &written)?;

        let closed = self.reader.is_false(id);
        let (rule, message) = match (index < node.prefix_items.len(), in_prefix) {
            (true, true) => return Ok(below(&format!("[{index}]"), findings)),
            (false, false) if closed => {
                let message = "the writer allows further items, but the reader does not";
                return Ok(summarize(findings, "ADDITIONAL_ITEMS_REMOVED", message));
            }
            (false, false) => return Ok(below("[*]", findings)),
            (true, false) if written.is_empty() => (
                "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
                "the writer allows any value at this position, but the reader does not",
            ),
            (true, false) => (
                "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                "the reader rejects values that the writer allows for further items",
            ),
            (false, true) if closed => (
                "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                "the reader allows no item at this position",
            ),
            (false, true) => (
                "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                "the reader's schema for further items rejects values of this item",
            ),
        };
        Ok(below(
            &format!("[{index}]"),
            summarize(findings, rule, message),
        ))
    }

    fn contains(&mut self, id: NodeId, node: &Node, writer: &WriterValues) -> Verdict {
        let read = node.assertions.contains_count;
        for other in writer.nodes(self.writer) {
            let written = other.assertions.contains_count;
            // A wider schema matches more items, which is harmless only without a maximum.
            if let Some(other) = other.contains
                && read.min <= written.min
                && read.max >= written.max
                && (read.max == usize::MAX || self.is_identical(id, other)?)
                && self.reads_all(id, &[other])?.is_empty()
            {
                return Ok(Vec::new());
            }
        }
        let message = "the writer does not guarantee the items that \"contains\" requires";
        Ok(vec![finding("CONTAINS_NARROWED", message)])
    }
}

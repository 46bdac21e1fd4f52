//! The range assignor: each member gets a contiguous range of each subscribed topic.
//!
//! Topics with the same partition count and subscribers form a class and share one layout, so the
//! member that gets partition 3 of one topic gets partition 3 of all of them.
//!
//! A class has several equally balanced layouts ([`layout`]), and the one with the highest score
//! wins. A partition that stays with its member scores 1, and a partition assigned to a rack that
//! has a replica scores 2. This matches the uniform assignor, where a swap moves two partitions to
//! gain one rack match. The score covers whole ranges in all topics of the class, since they move
//! together.
//!
//! Kafka's layout, which depends only on member order, is always a candidate. Rack matches aside,
//! this assignor therefore never moves more partitions than Kafka's.

mod layout;

use super::Subscriber;
use super::subscriptions::{Subscriptions, TopicPool};
use crate::catalog::{TopicCatalog, TopicInfo};
use crate::consumer::Partitions;
use layout::{Layout, Span};
use std::collections::{BTreeMap, BTreeSet, HashMap};

pub fn assign(members: &[Subscriber<'_>], catalog: &TopicCatalog) -> Vec<Partitions> {
    let subscriptions = Subscriptions::new(members, catalog);
    let mut assignments = vec![Partitions::new(); members.len()];
    for pool in &subscriptions.pools {
        let mut by_len: BTreeMap<usize, Vec<&TopicInfo>> = BTreeMap::new();
        for topic in &pool.topics {
            by_len.entry(topic.racks.len()).or_default().push(topic);
        }
        for (len, topics) in by_len {
            let layout = TopicClass::new(&subscriptions, pool, &topics, len).best_layout();
            for (member, range) in pool.subscribers.iter().zip(&layout.ranges) {
                if range.is_empty() {
                    continue;
                }
                for topic in &topics {
                    let range = topic.partitions().skip(range.start).take(range.len());
                    assignments[*member].insert(topic.id, range.collect());
                }
            }
        }
    }
    subscriptions.in_input_order(assignments)
}

/// Topics that share one layout.
struct TopicClass<'c> {
    len: usize,
    /// For each subscriber, its previous partitions in each of these topics.
    previous: Vec<Vec<&'c BTreeSet<i32>>>,
    racks: Vec<Option<usize>>,
    /// For each partition index and rack, the number of topics with a replica there. Empty if no
    /// member has a rack.
    replicas: Vec<HashMap<usize, usize>>,
}

impl<'c> TopicClass<'c> {
    fn new(
        subscriptions: &Subscriptions<'c>,
        pool: &TopicPool<'_>,
        topics: &[&TopicInfo],
        len: usize,
    ) -> TopicClass<'c> {
        let previous = pool.subscribers.iter().map(|member| {
            let previous = subscriptions.members[*member].previous;
            topics
                .iter()
                .filter_map(|topic| previous.get(&topic.id))
                .collect()
        });
        let mut replicas = vec![HashMap::new(); if subscriptions.has_racks() { len } else { 0 }];
        for (partition, counts) in replicas.iter_mut().enumerate() {
            for rack in topics
                .iter()
                .flat_map(|topic| subscriptions.replica_racks(topic, partition))
            {
                *counts.entry(rack).or_insert(0) += 1;
            }
        }
        TopicClass {
            len,
            previous: previous.collect(),
            racks: pool
                .subscribers
                .iter()
                .map(|member| subscriptions.racks[*member])
                .collect(),
            replicas,
        }
    }

    fn best_layout(&self) -> Layout {
        let spans: Vec<Option<Span>> = self
            .previous
            .iter()
            .map(|previous| self.span(previous))
            .collect();
        let no_spans = vec![None; spans.len()];
        let no_racks = vec![None; spans.len()];
        // Prefer Kafka's layout, which users expect, unless another scores higher.
        let mut best_layout = Layout::new(self.len, &no_spans, &no_racks, &self.replicas);
        let mut score = self.score(&best_layout);
        for spans in [&no_spans, &spans] {
            let other = Layout::new(self.len, spans, &self.racks, &self.replicas);
            let other_score = self.score(&other);
            if other_score > score {
                (best_layout, score) = (other, other_score);
            }
        }
        best_layout
    }

    /// Returns the longest span of partition indexes that a member previously had in any of the
    /// topics.
    fn span(&self, previous: &[&BTreeSet<i32>]) -> Option<Span> {
        let len = i32::try_from(self.len).unwrap_or(i32::MAX);
        let spans = previous.iter().filter_map(|previous| {
            let mut valid = previous.range(0..len);
            let first = usize::try_from(*valid.next()?).ok()?;
            let last = valid
                .next_back()
                .and_then(|last| usize::try_from(*last).ok());
            Some(Span {
                start: first,
                end: last.unwrap_or(first) + 1,
            })
        });
        spans.max_by_key(|span| (span.end - span.start, usize::MAX - span.start))
    }

    /// Scores a layout: 1 for each partition that stays with its member, and 2 for each rack match.
    ///
    /// The choice is stable. Once a layout is applied, all its partitions count as staying,
    /// including all those on which another layout agrees with it, so that layout cannot overtake
    /// it.
    fn score(&self, layout: &Layout) -> usize {
        let mut score = 0;
        for ((range, previous), rack) in layout.ranges.iter().zip(&self.previous).zip(&self.racks) {
            let (start, end) = (range.start as i32, range.end as i32);
            let stays = previous
                .iter()
                .map(|previous| previous.range(start..end).count());
            score += stays.sum::<usize>();
            if let Some(rack) = rack {
                let matches = self.replicas[range.clone()]
                    .iter()
                    .filter_map(|counts| counts.get(rack));
                score += 2 * matches.sum::<usize>();
            }
        }
        score
    }
}

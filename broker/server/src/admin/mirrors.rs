//! The metrics of the mirror partitions that this broker leads.

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_common::metrics::table;
use millrace_partition::mirror::MirrorPhase;
use millrace_process::clock;

pub fn mirrors(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let now_ms = clock::now_ms();
    let hosting = broker.replicas.hosted();

    let mut statuses = Vec::new();
    let mut pending = 0;
    for topic in hosting.topics.values() {
        let leaders = topic
            .partitions
            .iter()
            .flatten()
            .filter(|handle| handle.positions().is_serving_leader());
        for leader in leaders {
            match leader.view().mirror() {
                Some(status) => statuses.push(status),
                None if topic.config.is_mirror => pending += 1,
                None => {}
            }
        }
    }

    let mut following = 0;
    let mut stopped = 0;
    let mut lag: i64 = 0;
    let mut behind_ms: i64 = 0;
    let mut lost: i64 = 0;
    for status in statuses {
        match status.state.phase {
            MirrorPhase::Following => {
                let source_end = status.source_end().unwrap_or(status.end);
                following += 1;
                lag = lag.saturating_add((source_end - status.end).max(0));
                behind_ms = behind_ms.max(now_ms - status.caught_up_ms());
            }
            MirrorPhase::Stopped { .. } => stopped += 1,
            MirrorPhase::Promoted { .. } => continue,
        }
        lost = lost.saturating_add(status.state.lost_offsets);
    }

    let by_state = [
        ("pending", pending),
        ("following", following),
        ("stopped", stopped),
    ]
    .map(|(state, count)| (vec![state.to_owned()], MetricValue::Integer(count)));
    families.extend([
        MetricFamily::new(&table::MIRROR_PARTITIONS, by_state),
        MetricFamily::single(&table::MIRROR_LAG, lag.unsigned_abs()),
        MetricFamily::single(&table::MIRROR_BEHIND, behind_ms.unsigned_abs() / 1_000),
        MetricFamily::single(&table::MIRROR_LOST, lost.unsigned_abs()),
    ]);
}

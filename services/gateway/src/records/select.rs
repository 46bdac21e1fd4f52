//! Filters and renders polled records, as one job of the work pool.
//!
//! A record that the filter cannot examine is returned with an error, because it may be a match.

use super::filter::Filter;
use super::payload::Decoder;
use super::{Encoding, RecordView};
use crate::auth::Caller;
use crate::registry::RecordSchemas;
use crate::work::JOB_UNITS;
use millrace_client::consumer::ConsumerRecord;
use millrace_limits::WorkBudget;
use millrace_schema::cost::MAX_OPERATION_UNITS;
use std::sync::Arc;

/// Lets a job's last record parse two schemas, decode its key and its value, and run the filter.
pub const MAX_JOB_UNITS: usize = JOB_UNITS + 5 * MAX_OPERATION_UNITS;

/// The conditions of a scan, and the room that it has left for matches.
pub struct Selection {
    pub filter: Arc<Filter>,
    pub encoding: Encoding,
    pub max_matches: usize,
    pub max_bytes: usize,
}

impl Selection {
    /// Examines records from the start until a limit is reached. Returns a view or `None` for each
    /// examined record, and the work done.
    pub fn run(
        self,
        caller: &Caller,
        records: &[ConsumerRecord],
    ) -> (Vec<Option<RecordView>>, usize) {
        let budget = WorkBudget::new(MAX_JOB_UNITS);
        let decoder = Decoder {
            schemas: RecordSchemas::new(caller, &budget),
            topic: records
                .first()
                .map(|first| first.topic.clone())
                .unwrap_or_default(),
            budget,
        };
        let mut views = Vec::new();
        let mut matches = 0;
        let mut bytes = 0;
        let mut units = 0;
        for record in records {
            let view = self.select(record, &decoder);
            matches += usize::from(view.is_some());
            bytes += view.as_ref().map_or(0, RecordView::size_bytes);
            views.push(view);
            let _ = decoder.budget.spend(record.size_bytes());
            units = MAX_JOB_UNITS - decoder.budget.remaining();
            if matches >= self.max_matches || bytes >= self.max_bytes || units >= JOB_UNITS {
                break;
            }
        }
        (views, units)
    }

    fn select(&self, record: &ConsumerRecord, decoder: &Decoder) -> Option<RecordView> {
        let is_match = self.filter.matches(record, decoder);
        let mut view = (is_match != Ok(Some(false)))
            .then(|| RecordView::new(record, self.encoding, decoder))?;
        if is_match.is_err() {
            view.report("the record is too expensive to search, and may not match");
        } else if is_match == Ok(None) {
            view.report("the filter cannot decode the record, which may not match");
        }
        Some(view)
    }
}

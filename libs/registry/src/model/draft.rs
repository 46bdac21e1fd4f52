//! Plans a command before the writer's lock is taken.
//!
//! Parsing and comparing schemas can take seconds, and would delay the changes of all other
//! principals. A registration is therefore planned on a snapshot. Under the lock, the writer only
//! confirms that nothing has changed that the plan depends on, and assigns the id.

use super::parser::resolve;
use super::{Change, Command, Plan, Registration, SchemaParser, State, SubjectVersion, context};
use crate::error::Result;
use std::sync::Arc;

/// A command and, for a registration, its plan on a state that may be out of date.
pub struct Draft {
    command: Arc<Command>,
    state: State,
    plan: Option<Result<Plan>>,
}

impl Draft {
    pub fn new(command: Arc<Command>, state: &State, parser: &SchemaParser) -> Draft {
        let is_expensive = matches!(*command, Command::Register(_));
        Draft {
            plan: is_expensive.then(|| command.plan(state, parser)),
            state: state.clone(),
            command,
        }
    }

    /// Returns the plan for `current` without parsing a schema, or `None` if it needs a new draft.
    pub(crate) fn confirm(self, current: &State, parser: &SchemaParser) -> Result<Option<Plan>> {
        let (Command::Register(registration), Some(plan)) = (&*self.command, self.plan) else {
            return self.command.plan(current, parser).map(Some);
        };
        if inputs(registration, &self.state) != inputs(registration, current) {
            return Ok(None);
        }
        let mut plan = plan?;
        if let ([Change::Version(new)], None) = (&mut plan.changes[..], registration.id) {
            new.id = current.id_for(context::of(&new.subject), &new.definition)?;
            plan.outcome.id = new.id;
        }
        Ok(Some(plan))
    }
}

/// Returns the parts of the state on which a registration depends, except for the next id. Indirect
/// references are left out, because a version cannot change while another refers to it.
fn inputs(registration: &Registration, state: &State) -> impl PartialEq + use<> {
    let identity = |stored: &SubjectVersion| (stored.offset, stored.deleted);
    let subject = registration.subject.as_str();
    let references = registration
        .definition
        .references
        .iter()
        .take(millrace_schema::MAX_DEPENDENCIES)
        .map(|reference| {
            resolve(state, subject, reference, reference.version > 0)
                .ok()
                .map(identity)
        });
    (
        state.topic_id,
        state.config(Some(subject)),
        state.mode(Some(subject)),
        state.context_mode(context::of(subject)),
        Vec::from_iter(state.versions(subject, true).map(identity)),
        Vec::from_iter(references),
        registration
            .id
            .and_then(|id| state.by_id(context::of(subject), id).ok())
            .map(identity),
    )
}

//! Thompson's simulation of an automaton, with each visited state charged to a budget.
//!
//! The worst case is the number of states times the length of the text. Charging that in advance
//! would reject long lists of names, which have many states but visit few of them.

use crate::{BudgetExhausted, WorkBudget};
use regex_automata::nfa::thompson::{NFA, State};

pub fn is_match(nfa: &NFA, text: &[u8], budget: &WorkBudget) -> Result<bool, BudgetExhausted> {
    budget.spend(1 + nfa.states().len() / 64)?;
    let mut visited_at = vec![usize::MAX; nfa.states().len()];
    let mut current = vec![nfa.start_unanchored()];
    let mut following = Vec::new();
    let mut steps = 0;
    let max_steps = budget.remaining();
    let mut position = 0;
    while !current.is_empty() && steps <= max_steps {
        while let Some(id) = current.pop() {
            steps += 1;
            if std::mem::replace(&mut visited_at[id.as_usize()], position) == position {
                continue;
            }
            match nfa.state(id) {
                State::ByteRange { trans } => {
                    following.extend(trans.matches(text, position).then_some(trans.next));
                }
                State::Sparse(ranges) => {
                    steps += ranges.transitions.len() / 16;
                    following.extend(ranges.matches(text, position));
                }
                State::Dense(table) => following.extend(table.matches(text, position)),
                State::Look { look, next } => {
                    let holds = nfa.look_matcher().matches(*look, text, position);
                    current.extend(holds.then_some(*next));
                }
                State::Union { alternates } => current.extend_from_slice(alternates),
                State::BinaryUnion { alt1, alt2 } => current.extend([*alt1, *alt2]),
                State::Capture { next, .. } => current.push(*next),
                State::Fail => {}
                State::Match { .. } => return budget.spend(steps + current.len()).map(|()| true),
            }
        }
        std::mem::swap(&mut current, &mut following);
        position += 1;
    }
    budget.spend(steps).map(|()| false)
}

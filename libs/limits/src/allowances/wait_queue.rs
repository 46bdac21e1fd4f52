//! The order in which one holder's waiting reservations are granted.

use super::Reservation;
use crate::Holder;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::oneshot;

#[derive(Debug)]
pub(super) struct Waiter {
    pub holder: Holder,
    pub amount: usize,
    pub sender: oneshot::Sender<Reservation>,
}

/// The waiters of one holder, which may stand for many clients. The smallest and the oldest waiter
/// take turns, so a backlog of large reservations hardly delays a small one, and none starves.
#[derive(Debug, Default)]
pub(super) struct WaitQueue {
    /// Tickets increase, so the first waiter is the oldest.
    by_ticket: BTreeMap<u64, Waiter>,
    /// The newest of equal amounts comes first, so that it also passes a backlog of its own size.
    by_amount: BTreeSet<(usize, Reverse<u64>)>,
    is_turn_of_oldest: bool,
}

impl WaitQueue {
    pub fn push(&mut self, ticket: u64, waiter: Waiter) {
        self.by_amount.insert((waiter.amount, Reverse(ticket)));
        self.by_ticket.insert(ticket, waiter);
    }

    pub fn peek(&self) -> Option<&Waiter> {
        self.by_ticket.get(&self.next_ticket()?)
    }

    pub fn pop(&mut self) -> Option<Waiter> {
        let ticket = self.next_ticket()?;
        self.is_turn_of_oldest = !self.is_turn_of_oldest;
        self.remove(ticket)
    }

    pub fn remove(&mut self, ticket: u64) -> Option<Waiter> {
        let waiter = self.by_ticket.remove(&ticket)?;
        self.by_amount.remove(&(waiter.amount, Reverse(ticket)));
        Some(waiter)
    }

    pub fn is_empty(&self) -> bool {
        self.by_ticket.is_empty()
    }

    fn next_ticket(&self) -> Option<u64> {
        if self.is_turn_of_oldest {
            self.by_ticket.keys().next().copied()
        } else {
            self.by_amount.first().map(|(_, ticket)| ticket.0)
        }
    }
}

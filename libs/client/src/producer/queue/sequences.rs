//! Sequence numbers for one partition: assigning them to batches, and restarting them in a new
//! epoch.
//!
//! An idempotent producer numbers its records, so that the broker can detect duplicates and gaps.
//! Until the broker has accepted a batch in the current epoch, it has no sequence to compare with,
//! so only one batch may be in flight.

/// A producer ID and epoch. The broker assigns the initial values. Without transactions, each
/// partition then bumps its epoch independently (KIP-360).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdentity {
    pub producer_id: i64,
    pub epoch: i16,
}

/// The producer ID, the epoch and the next sequence number that one partition uses.
#[derive(Debug, Default)]
pub(super) struct Sequences {
    identity: Option<ProducerIdentity>,
    next: i32,
    /// A sequenced batch failed or has an unknown outcome. The epoch must be bumped once nothing is
    /// in flight and no batch awaits a retry in the old epoch.
    needs_epoch_bump: bool,
    /// The broker has accepted a batch with this ID and epoch, and so checks the sequences of later
    /// batches.
    is_established: bool,
}

impl Sequences {
    /// Returns whether at most one batch may be in flight.
    pub fn requires_single_in_flight(&self) -> bool {
        self.needs_epoch_bump || (self.identity.is_some() && !self.is_established)
    }

    pub fn needs_epoch_bump(&self) -> bool {
        self.needs_epoch_bump
    }

    pub fn request_epoch_bump(&mut self) {
        self.needs_epoch_bump = true;
    }

    pub fn mark_established(&mut self) {
        self.is_established = true;
    }

    /// Returns whether the epoch would overflow, so that a new producer ID is needed.
    pub fn is_epoch_exhausted(&self, identity: ProducerIdentity) -> bool {
        let own = self
            .identity
            .filter(|own| own.producer_id == identity.producer_id);
        self.needs_epoch_bump && own.is_some_and(|own| own.epoch == i16::MAX)
    }

    /// Restarts sequences at 0 if the producer ID has changed or the epoch must be bumped. Returns
    /// true if it did, in which case queued batches must be renumbered.
    pub fn restart_if_needed(
        &mut self,
        current: ProducerIdentity,
        nothing_in_flight: bool,
    ) -> bool {
        let next = match self.identity {
            None => current,
            Some(own) if own.producer_id != current.producer_id => {
                if nothing_in_flight {
                    current
                } else {
                    return false;
                }
            }
            Some(own) if self.needs_epoch_bump => ProducerIdentity {
                epoch: own.epoch.saturating_add(1),
                ..own
            },
            Some(_) => return false,
        };
        *self = Sequences {
            identity: Some(next),
            ..Sequences::default()
        };
        true
    }

    /// Returns a batch's sequence, assigning the next one if it has none yet. Returns `None`
    /// without idempotence.
    pub fn assign(
        &mut self,
        assigned: &mut Option<i32>,
        records: u32,
    ) -> Option<(ProducerIdentity, i32)> {
        let identity = self.identity?;
        let sequence = *assigned.get_or_insert(self.next);
        if sequence == self.next {
            self.next = next_sequence(sequence, records);
        }
        Some((identity, sequence))
    }

    #[cfg(test)]
    pub fn established(identity: ProducerIdentity) -> Sequences {
        Sequences {
            identity: Some(identity),
            is_established: true,
            ..Sequences::default()
        }
    }
}

/// Returns the sequence that follows a batch. Sequences wrap from `i32::MAX` to 0.
fn next_sequence(sequence: i32, records: u32) -> i32 {
    let sum = i64::from(sequence) + i64::from(records);
    (sum & i64::from(i32::MAX)) as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_wrap_to_zero() {
        assert_eq!(next_sequence(i32::MAX - 1, 1), i32::MAX);
        assert_eq!(next_sequence(i32::MAX, 1), 0);
        assert_eq!(next_sequence(i32::MAX - 1, 4), 2);
    }
}

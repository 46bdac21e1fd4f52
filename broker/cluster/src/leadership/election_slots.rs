//! Election slots: replicas campaign one at a time, which avoids split votes. Every second slot
//! belongs to the preferred replica, because the others may not have been ready for its first
//! attempt.

use millrace_common::ports::PeerId;

/// Returns true if `own` should campaign in `slot`. `alive` lists the live replicas, preferred
/// replica first. The other replicas skip their slots during the first `reserved_slots`.
pub(crate) fn is_own_slot(
    slot: usize,
    reserved_slots: usize,
    alive: &[PeerId],
    own: PeerId,
) -> bool {
    let others = alive.len().saturating_sub(1).max(1);
    let rank = match slot % 2 {
        0 => 0,
        _ if slot < reserved_slots => return false,
        _ => (1 + slot / 2 % others).min(alive.len().saturating_sub(1)),
    };
    alive.get(rank) == Some(&own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_replicas_campaign_one_at_a_time() {
        let schedule = |reserved_slots: usize, alive: &[PeerId]| {
            let candidates = |slot| {
                alive
                    .iter()
                    .copied()
                    .filter(move |own| is_own_slot(slot, reserved_slots, alive, *own))
            };
            (0..6).flat_map(candidates).collect::<Vec<PeerId>>()
        };
        assert_eq!(
            schedule(0, &[PeerId(7), PeerId(3), PeerId(5)]),
            [7, 3, 7, 5, 7, 3]
        );
        assert_eq!(schedule(0, &[PeerId(7), PeerId(3)]), [7, 3, 7, 3, 7, 3]);
        assert_eq!(schedule(0, &[PeerId(7)]), [7; 6]);
        assert_eq!(
            schedule(4, &[PeerId(7), PeerId(3), PeerId(5)]),
            [7, 7, 7, 3]
        );
        assert!(!is_own_slot(0, 0, &[PeerId(7)], PeerId(5)) && !is_own_slot(0, 0, &[], PeerId(5)));
    }
}

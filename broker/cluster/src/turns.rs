//! Replicas stand for election in turns. Every other one is that of the replica that is to lead: it may be that others were not ready for its
//! first try.

use millrace_common::ports::PeerId;

/// Which of those that are there is to stand for election in this turn. The others pass their turns among the first `of_first`.
pub fn is_turn(turn: usize, of_first: usize, there: &[PeerId], own: PeerId) -> bool {
    let others = there.len().saturating_sub(1).max(1);
    let rank = match turn % 2 {
        0 => 0,
        _ if turn < of_first => return false,
        _ => (1 + turn / 2 % others).min(there.len().saturating_sub(1)),
    };
    there.get(rank) == Some(&own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_that_are_there_stand_one_after_the_other() {
        let turns = |of_first: usize, there: &[PeerId]| {
            let who = |turn| {
                there
                    .iter()
                    .copied()
                    .filter(move |own| is_turn(turn, of_first, there, *own))
            };
            (0..6).flat_map(who).collect::<Vec<PeerId>>()
        };
        assert_eq!(turns(0, &[7, 3, 5]), [7, 3, 7, 5, 7, 3]);
        assert_eq!(turns(0, &[7, 3]), [7, 3, 7, 3, 7, 3]);
        assert_eq!(turns(0, &[7]), [7; 6]);
        assert_eq!(turns(4, &[7, 3, 5]), [7, 7, 7, 3]);
        assert!(!is_turn(0, 0, &[7], 5) && !is_turn(0, 0, &[], 5));
    }
}

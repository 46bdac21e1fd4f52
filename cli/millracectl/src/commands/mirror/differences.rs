//! Prints the differences between the clusters, in the same way for every command.

use crate::output;
use anyhow::{Result, ensure};
use millrace_mirror::compare::{Difference, Impact};

/// Prints the differences that outlast a switch's wait, and counts the others.
pub fn note_lasting(differences: &[Difference]) {
    let mut waiting = 0;
    for difference in differences {
        match difference.impact {
            Impact::Blocking => output::note(format!("blocks a switch: {difference}")),
            Impact::Warning => output::note(format!("warning: {difference}")),
            Impact::Waiting => waiting += 1,
        }
    }
    if waiting > 0 {
        output::note(format!(
            "A switch would also wait for {waiting} difference(s), such as lag or running \
             consumers. `millracectl mirror verify --quick` lists them."
        ));
    }
}

/// Prints the differences despite which a switch was made.
pub fn note_accepted(differences: &[Difference]) {
    for difference in differences {
        output::note(format!("warning: {difference}"));
    }
}

pub fn require_none_blocking(differences: &[Difference]) -> Result<()> {
    let mut impacts = differences.iter().map(|difference| difference.impact);
    ensure!(
        !impacts.any(|impact| impact == Impact::Blocking),
        "the target differs from the source"
    );
    Ok(())
}

//! The fields that stand for the branches of a union of several types.

use super::read::without_null;
use millrace_schema::avro::{AvroSchema, Kind, TypeId, Types};
use std::collections::{HashMap, HashSet};

/// The fields of all unions of one schema, by the union and the branch. They are found once,
/// because a name depends on all the other branches.
#[derive(Default)]
pub struct BranchFields(HashMap<(TypeId, TypeId), BranchField>);

struct BranchField {
    position: usize,
    has_namesake: bool,
}

impl BranchFields {
    pub fn new(avro: &AvroSchema) -> BranchFields {
        let types = avro.types();
        let mut all = BranchFields::default();
        let mut pending = vec![avro.root()];
        let mut seen = HashSet::new();
        while let Some(id) = pending.pop() {
            match &types[id].kind {
                _ if !seen.insert(id) => {}
                Kind::Array(inner) | Kind::Map(inner) => pending.push(*inner),
                Kind::Union(branches) => {
                    all.add_union(types, id, branches);
                    pending.extend(branches);
                }
                _ => pending.extend(types[id].fields().iter().map(|field| field.type_id)),
            }
        }
        all
    }

    fn add_union(&mut self, types: &Types, union: TypeId, branches: &[TypeId]) {
        let mut counts = HashMap::<&str, usize>::new();
        for branch in branches {
            *counts.entry(types[*branch].simple_name()).or_default() += 1;
        }
        for (position, branch) in without_null(types, branches).enumerate() {
            let has_namesake = counts[types[branch].simple_name()] > 1;
            self.0.insert(
                (union, branch),
                BranchField {
                    position,
                    has_namesake,
                },
            );
        }
    }

    /// Returns the name and the position of a branch's field. The name has a namespace only if it
    /// needs one.
    pub fn get<'a>(&self, types: &'a Types, union: TypeId, branch: TypeId) -> (&'a str, usize) {
        match self.0.get(&(union, branch)) {
            Some(field) if field.has_namesake => (types[branch].full_name(), field.position),
            field => (
                types[branch].simple_name(),
                field.map_or(0, |field| field.position),
            ),
        }
    }
}

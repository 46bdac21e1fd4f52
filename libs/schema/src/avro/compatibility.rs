//! Schema resolution: whether a reader's schema can read all records of a writer's schema.
//!
//! The verdicts are those of Java's `SchemaCompatibility`, so logical types do not count. Recursive
//! types make the pairs of reader and writer types a graph with cycles. The check builds that
//! graph, and then spreads failures from each pair to the pairs that depend on it. No step
//! recurses.

use super::AvroSchema;
use super::model::{Field, Kind, Type, TypeId, Types};
use super::text::join_path;
use crate::Incompatibility;
use crate::cost::{MAX_OPERATION_UNITS, at_most};
use millrace_limits::WorkBudget;
use std::collections::{HashMap, HashSet, VecDeque};
use std::mem::discriminant;

const PAIR_UNITS: usize = 320;
const STEP_UNITS: usize = 12;
/// A dependency between two pairs also takes memory.
const DEPENDENCY_STEPS: usize = 4;
const MAX_REPORTED: usize = 50;

/// A reason for a pair to fail. The message is written only if it is reported.
#[derive(Clone, Copy)]
enum Problem<'a> {
    Type,
    Name,
    Size(usize, usize),
    Symbol(&'a str),
    Branch,
    NoDefault(&'a Field),
    AmbiguousAlias(&'a Field),
}

/// A type of the reader, and a type of the writer that it must be able to read.
struct TypePair<'a> {
    reader: TypeId,
    writer: TypeId,
    problems: Vec<Problem<'a>>,
    /// The pairs that this one depends on, each with the field that leads to it.
    children: Vec<(usize, Option<&'a str>)>,
    parents: Vec<usize>,
    /// The number of children that must still fail for this pair to fail. A reader's union fails
    /// when all its children do, and any other type when one does.
    failures_left: usize,
}

struct PairGraph<'a> {
    reader: &'a Types,
    writer: &'a Types,
    pairs: Vec<TypePair<'a>>,
    indexes: HashMap<(TypeId, TypeId), usize>,
    /// The steps that have not been charged to the budget yet.
    steps: usize,
}

pub fn check(
    reader: &AvroSchema,
    writer: &AvroSchema,
    budget: &WorkBudget,
) -> Vec<Incompatibility> {
    at_most(MAX_OPERATION_UNITS, budget, |budget| {
        compare(reader, writer, budget)
    })
}

fn compare(reader: &AvroSchema, writer: &AvroSchema, budget: &WorkBudget) -> Vec<Incompatibility> {
    let mut graph = PairGraph {
        reader: &reader.types,
        writer: &writer.types,
        pairs: Vec::new(),
        indexes: HashMap::new(),
        steps: 0,
    };
    let mut next = graph.index(reader.root, writer.root);
    while next < graph.pairs.len() {
        let known_pairs = graph.pairs.len();
        graph.expand(next);
        next += 1;
        let units = (graph.pairs.len() - known_pairs) * PAIR_UNITS
            + std::mem::take(&mut graph.steps) * STEP_UNITS;
        if budget.spend(units).is_err() {
            return vec![Incompatibility {
                rule: "SCHEMA_TOO_COMPLEX",
                path: reader.root_name().to_owned(),
                message: "the schemas have too many combinations of types to compare".to_owned(),
            }];
        }
    }
    graph.spread_failures();
    graph.report(reader.root_name())
}

/// Compares two types that are not unions, without their contents.
fn mismatch(reader: &Type, writer: &Type) -> Option<Problem<'static>> {
    match (&reader.kind, &writer.kind) {
        (Kind::Long, Kind::Int)
        | (Kind::Float, Kind::Int | Kind::Long)
        | (Kind::Double, Kind::Int | Kind::Long | Kind::Float)
        | (Kind::Bytes, Kind::String)
        | (Kind::String, Kind::Bytes) => None,
        (left, right) if discriminant(left) != discriminant(right) => Some(Problem::Type),
        _ => {
            let name = writer.name.as_ref()?;
            let is_match = reader.simple_name() == name.simple() || reader.aliases.contains(name);
            (!is_match).then_some(Problem::Name)
        }
    }
}

impl<'a> PairGraph<'a> {
    fn index(&mut self, reader: TypeId, writer: TypeId) -> usize {
        *self.indexes.entry((reader, writer)).or_insert_with(|| {
            self.pairs.push(TypePair {
                reader,
                writer,
                problems: Vec::new(),
                children: Vec::new(),
                parents: Vec::new(),
                failures_left: 1,
            });
            self.pairs.len() - 1
        })
    }

    fn depend(&mut self, parent: usize, reader: TypeId, writer: TypeId, field: Option<&'a str>) {
        self.steps += DEPENDENCY_STEPS;
        let child = self.index(reader, writer);
        self.pairs[parent].children.push((child, field));
        self.pairs[child].parents.push(parent);
    }

    fn expand(&mut self, index: usize) {
        let reader_id = self.pairs[index].reader;
        let writer_id = self.pairs[index].writer;
        let reader = &self.reader[reader_id];
        let writer = &self.writer[writer_id];
        let mut problems = Vec::new();
        self.steps += reader.aliases.len();

        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => {
                for branch in branches {
                    self.depend(index, reader_id, *branch, None);
                }
            }
            (Kind::Union(branches), _) => {
                for branch in branches {
                    self.steps += 1 + self.reader[*branch].aliases.len();
                    if mismatch(&self.reader[*branch], writer).is_none() {
                        self.depend(index, *branch, writer_id, None);
                    }
                }
                let pair = &mut self.pairs[index];
                pair.failures_left = pair.children.len();
                problems.extend(pair.children.is_empty().then_some(Problem::Branch));
            }
            _ if mismatch(reader, writer).is_some() => problems.extend(mismatch(reader, writer)),
            (Kind::Array(left), Kind::Array(right)) | (Kind::Map(left), Kind::Map(right)) => {
                self.depend(index, *left, *right, None);
            }
            (Kind::Fixed(left), Kind::Fixed(right)) if left != right => {
                problems.push(Problem::Size(*left, *right));
            }
            (Kind::Enum { default: None, .. }, Kind::Enum { symbols, .. }) => {
                self.steps += symbols.len();
                let missing = symbols
                    .iter()
                    .filter(|symbol| !reader.positions.contains_key(*symbol));
                problems.extend(missing.map(|symbol| Problem::Symbol(symbol)));
            }
            (Kind::Record { fields, .. }, _) => {
                for field in fields {
                    problems.extend(self.expand_field(index, field, writer));
                }
            }
            _ => {}
        }

        problems.truncate(MAX_REPORTED);
        problems.shrink_to_fit();
        self.pairs[index].problems = problems;
    }

    fn expand_field(
        &mut self,
        index: usize,
        field: &'a Field,
        writer: &Type,
    ) -> Option<Problem<'a>> {
        self.steps += 1 + field.aliases.len();
        let aliases = field.aliases.iter().filter(|alias| **alias != field.name);
        let names = std::iter::once(&field.name).chain(aliases);
        let mut written = names.filter_map(|name| writer.field(name));
        match (written.next(), written.next()) {
            (None, _) => field.default.is_none().then_some(Problem::NoDefault(field)),
            (Some(written), None) => {
                self.depend(index, field.type_id, written.type_id, Some(&field.name));
                None
            }
            (Some(_), Some(_)) => Some(Problem::AmbiguousAlias(field)),
        }
    }

    fn spread_failures(&mut self) {
        let has_problems = |index: &usize| !self.pairs[*index].problems.is_empty();
        let mut failed: Vec<usize> = (0..self.pairs.len()).filter(has_problems).collect();
        for index in &failed {
            self.pairs[*index].failures_left = 0;
        }
        while let Some(index) = failed.pop() {
            for parent in std::mem::take(&mut self.pairs[index].parents) {
                let left = &mut self.pairs[parent].failures_left;
                failed.extend((*left == 1).then_some(parent));
                *left = left.saturating_sub(1);
            }
        }
    }

    /// Reports each problem that makes the root fail, at its shortest path.
    fn report(&self, root_name: &'a str) -> Vec<Incompatibility> {
        let mut reached_from = HashMap::new();
        let mut queue = VecDeque::from([0]);
        let mut seen = HashSet::from([0]);
        let mut report = Vec::new();
        while let Some(index) = queue.pop_front() {
            let pair = &self.pairs[index];
            if pair.failures_left > 0 {
                continue;
            }
            for problem in pair.problems.iter().take(MAX_REPORTED - report.len()) {
                let mut path = Vec::new();
                let mut current = index;
                while let Some((parent, field)) = reached_from.get(&current) {
                    path.extend(*field);
                    current = *parent;
                }
                path.push(root_name);
                path.reverse();
                report.push(self.explain(pair, *problem, path));
            }
            for (child, field) in pair
                .children
                .iter()
                .filter(|(child, _)| seen.insert(*child))
            {
                reached_from.insert(*child, (index, *field));
                queue.push_back(*child);
            }
        }
        report
    }

    fn explain(
        &self,
        pair: &TypePair,
        problem: Problem<'a>,
        mut path: Vec<&'a str>,
    ) -> Incompatibility {
        let reader = self.reader.describe(pair.reader);
        let writer = self.writer.describe(pair.writer);
        if let Problem::NoDefault(field) | Problem::AmbiguousAlias(field) = problem {
            path.push(&field.name);
        }

        let (rule, message) = match problem {
            Problem::Type => (
                "TYPE_MISMATCH",
                format!("the reader's {reader} cannot read the writer's {writer}"),
            ),
            Problem::Name => (
                "NAME_MISMATCH",
                format!("the reader's {reader} has no alias for the writer's {writer}"),
            ),
            Problem::Size(left, right) => (
                "FIXED_SIZE_MISMATCH",
                format!("the reader's {reader} has {left} bytes, but the writer's has {right}"),
            ),
            Problem::Symbol(symbol) => (
                "MISSING_ENUM_SYMBOLS",
                format!("the reader's {reader} has neither the symbol {symbol} nor a default"),
            ),
            Problem::Branch => (
                "MISSING_UNION_BRANCH",
                format!("no branch of the reader's {reader} can read the writer's {writer}"),
            ),
            Problem::NoDefault(_) => (
                "READER_FIELD_MISSING_DEFAULT_VALUE",
                "the writer lacks this field, and the reader has no default for it".to_owned(),
            ),
            Problem::AmbiguousAlias(_) => (
                "AMBIGUOUS_FIELD_ALIAS",
                "the field's name and aliases match several of the writer's fields".to_owned(),
            ),
        };
        Incompatibility {
            rule,
            path: join_path(&path),
            message,
        }
    }
}

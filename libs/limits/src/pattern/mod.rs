//! Regular expressions from untrusted sources.
//!
//! The `regex` crate limits the size of a compiled pattern, but not the time to compile it, and a
//! match cannot be interrupted. Each stage therefore has its own bound here:
//!
//! 1. `rewrite` converts the pattern to that crate's syntax, in linear time.
//! 2. `cost` computes from the syntax tree what compiling would cost, before that cost is incurred.
//! 3. `search` charges each step of a match to a [`WorkBudget`], and keeps no cache.
//!
//! The most expensive valid pattern still takes tens of milliseconds to compile, so a server does
//! that in its [`crate::WorkPool`].

mod cost;
mod rewrite;
mod search;
#[cfg(test)]
mod tests;

use crate::{BudgetExhausted, WorkBudget};
use regex_automata::nfa::thompson::{NFA, WhichCaptures};
use regex_syntax::hir::{Hir, Look, translate::Translator};
use rewrite::Lookaround;
use std::fmt;
use std::sync::Arc;

/// The longest pattern, which is also the longest string of the Kafka protocol.
const MAX_SOURCE_BYTES: usize = 32 << 10;
/// The limit on the memory of one automaton, which fits a list of a thousand topic names.
const MAX_COMPILED_BYTES: usize = 4 << 20;
/// The most steps that compiling one pattern may take.
const MAX_COMPILE_STEPS: usize = 8_000_000;

/// The dialect of a pattern. In all of them, `\w`, `\d` and `\b` refer to ASCII.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// RE2/J, as in Kafka's subscriptions. The whole text must match.
    Re2,
    /// `java.util.regex`, which also has nested classes. The whole text must match.
    Java,
    /// ECMA-262, as in JSON Schema. Any part of the text may match.
    Ecma,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error("{0}")]
    Invalid(String),
    #[error("the pattern has {0} bytes, and the limit is {MAX_SOURCE_BYTES}")]
    TooLong(usize),
    #[error("the pattern is too complex; use fewer repetitions or smaller character classes")]
    TooComplex,
}

impl From<BudgetExhausted> for PatternError {
    fn from(_: BudgetExhausted) -> PatternError {
        PatternError::TooComplex
    }
}

/// A compiled pattern. Clones share the automaton.
#[derive(Clone)]
pub struct Pattern {
    nfa: NFA,
    rewritten: Arc<str>,
    syntax: Syntax,
}

impl Pattern {
    /// A budget for matching one pattern against all the names in a cluster.
    pub const SCAN_STEPS: usize = 100_000_000;

    pub fn new(source: &str, syntax: Syntax) -> Result<Pattern, PatternError> {
        Pattern::with_budget(source, syntax, &WorkBudget::new(usize::MAX))
    }

    /// Compiles one of several patterns that share a budget. Each byte of the automaton costs a
    /// step, so the budget also bounds the memory of all of them.
    pub fn with_budget(
        source: &str,
        syntax: Syntax,
        budget: &WorkBudget,
    ) -> Result<Pattern, PatternError> {
        budget.spend(source.len())?;
        let rewritten = rewrite::rewrite(source, syntax, Lookaround::Reject)?;
        Pattern::compile(rewritten, syntax, budget)
    }

    /// Checks the cost of compiling an ECMA-262 pattern that may have lookaround or backreferences,
    /// and returns the source to pass to a backtracking engine. The caller must bound the matching.
    pub fn checked_source(source: &str, budget: &WorkBudget) -> Result<String, PatternError> {
        budget.spend(source.len())?;
        let outline = rewrite::rewrite(source, Syntax::Ecma, Lookaround::AsGroup)?;
        Pattern::compile(outline, Syntax::Ecma, budget)?;
        rewrite::rewrite(source, Syntax::Ecma, Lookaround::Keep)
    }

    fn compile(
        rewritten: String,
        syntax: Syntax,
        budget: &WorkBudget,
    ) -> Result<Pattern, PatternError> {
        let ast = cost::parse(&rewritten, syntax, budget)?;
        let mut hir = Translator::new()
            .translate(&rewritten, &ast)
            .map_err(|error| PatternError::Invalid(error.kind().to_string()))?;
        if syntax != Syntax::Ecma {
            hir = Hir::concat(vec![Hir::look(Look::Start), hir, Hir::look(Look::End)]);
        }
        let config = NFA::config()
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(MAX_COMPILED_BYTES.min(budget.remaining())));
        let built = NFA::compiler().configure(config).build_from_hir(&hir);
        budget.spend(built.as_ref().map_or(MAX_COMPILED_BYTES, NFA::memory_usage))?;
        Ok(Pattern {
            nfa: built.or(Err(PatternError::TooComplex))?,
            rewritten: rewritten.into(),
            syntax,
        })
    }

    /// Returns whether `text` matches. An ordinary pattern takes a few steps for each byte.
    pub fn matches(&self, text: &str, budget: &WorkBudget) -> Result<bool, BudgetExhausted> {
        search::is_match(&self.nfa, text.as_bytes(), budget)
    }

    /// Returns the memory that the pattern retains. Matching does not add to it.
    pub fn memory_bytes(&self) -> usize {
        self.nfa.memory_usage() + self.rewritten.len()
    }

    /// Returns an equivalent `Regex`, which has capture groups. Its matches have no budget, so it
    /// is only for short texts, such as topic names.
    pub fn to_regex(&self) -> Result<regex::Regex, PatternError> {
        let source = match self.syntax {
            Syntax::Ecma => self.rewritten.to_string(),
            Syntax::Re2 | Syntax::Java => format!(r"\A(?:{})\z", self.rewritten),
        };
        let mut builder = regex::RegexBuilder::new(&source);
        let built = builder.size_limit(MAX_COMPILED_BYTES).build().ok();
        // A search stores the position of each group for each state.
        let states = self.nfa.states().len();
        let is_small = |groups: usize| groups * (states + 2 * groups) * 16 <= MAX_COMPILED_BYTES;
        built
            .filter(|regex| is_small(regex.captures_len()))
            .ok_or(PatternError::TooComplex)
    }
}

impl fmt::Debug for Pattern {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Pattern({:?})", self.rewritten)
    }
}

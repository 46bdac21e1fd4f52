//! Parses a pattern and charges an upper bound on the cost of compiling it.
//!
//! Three costs do not show in the size of the automaton, so its limit does not bound them:
//!
//! - Case folding visits every code point of a class, once for each pair of brackets around it,
//!   even if the class is then repeated zero times.
//! - Merging two classes sorts the ranges of both, which is quadratic for many classes.
//! - A repetition compiles its operand once for each count, even if little remains of the operand.

use super::{MAX_COMPILE_STEPS, PatternError, Syntax};
use crate::{BudgetExhausted, WorkBudget};
use regex_syntax::ast::parse::ParserBuilder;
use regex_syntax::ast::{
    Ast, ClassBracketed, ClassSet, ClassSetItem, ClassUnicode, Flag, Flags, RepetitionKind,
    RepetitionRange,
};
use regex_syntax::hir::{Class, HirKind, translate::Translator};

/// Bounds the recursion here and in the compiler.
const MAX_NESTING: u32 = 100;
const ALL_CODE_POINTS: usize = 0x11_0000;
/// The cost of parsing one byte, and of compiling one node of the syntax tree.
const NODE_STEPS: usize = 32;
/// The cost of looking up a Unicode property, and the number of ranges in a large one.
const PROPERTY_STEPS: usize = 20_000;
const PROPERTY_RANGES: usize = 800;

struct Estimator<'a> {
    /// The limit for one pattern, and the caller's budget.
    budgets: [&'a WorkBudget; 2],
    syntax: Syntax,
    /// Set from the first `(?i)` on, whatever the flag's scope.
    folds_case: bool,
    /// The ranges in all classes so far.
    ranges: usize,
}

pub fn parse(source: &str, syntax: Syntax, budget: &WorkBudget) -> Result<Ast, PatternError> {
    let mut estimator = Estimator {
        budgets: [&WorkBudget::new(MAX_COMPILE_STEPS), budget],
        syntax,
        folds_case: false,
        ranges: 0,
    };
    estimator.spend(source.len() * NODE_STEPS)?;
    let parsed = ParserBuilder::new()
        .nest_limit(MAX_NESTING)
        .build()
        .parse(source);
    let ast = parsed.map_err(|error| PatternError::Invalid(error.kind().to_string()))?;
    estimator.node(&ast, 1)?;
    Ok(ast)
}

impl Estimator<'_> {
    fn spend(&self, steps: usize) -> Result<(), BudgetExhausted> {
        self.budgets
            .iter()
            .try_for_each(|budget| budget.spend(steps))
    }

    /// Charges a node that the enclosing repetitions compile `copies` times.
    fn node(&mut self, ast: &Ast, copies: usize) -> Result<(), PatternError> {
        self.spend(copies.saturating_mul(NODE_STEPS))?;
        match ast {
            Ast::Empty(_) | Ast::Literal(_) | Ast::Assertion(_) => {}
            Ast::Flags(set) => self.flags(&set.flags)?,
            Ast::Dot(_) => _ = self.class(0, false)?,
            Ast::ClassPerl(_) => _ = self.property(None)?,
            Ast::ClassUnicode(class) => _ = self.property(Some(class))?,
            Ast::ClassBracketed(class) => _ = self.bracketed(class)?,
            Ast::Repetition(repetition) => {
                use RepetitionRange::{AtLeast, Bounded, Exactly};
                let count = match repetition.op.kind {
                    RepetitionKind::Range(Exactly(count) | AtLeast(count) | Bounded(_, count)) => {
                        count.max(1) as usize
                    }
                    _ => 1,
                };
                self.node(&repetition.ast, copies.saturating_mul(count))?;
            }
            Ast::Group(group) => {
                group.flags().map_or(Ok(()), |flags| self.flags(flags))?;
                self.node(&group.ast, copies)?;
            }
            Ast::Alternation(alternation) => {
                let ranges_before = self.ranges;
                self.nodes(&alternation.asts, copies)?;
                // A folded letter is a class too, and is merged with the other alternatives.
                if self.folds_case {
                    self.spend(alternation.asts.len() * (self.ranges - ranges_before) / 2)?;
                }
            }
            Ast::Concat(concat) => self.nodes(&concat.asts, copies)?,
        }
        Ok(())
    }

    fn nodes(&mut self, asts: &[Ast], copies: usize) -> Result<(), PatternError> {
        asts.iter().try_for_each(|ast| self.node(ast, copies))
    }

    fn flags(&mut self, flags: &Flags) -> Result<(), PatternError> {
        // A backtracking engine could compile text that this parser skips as a comment.
        if self.syntax == Syntax::Ecma && flags.flag_state(Flag::IgnoreWhitespace).is_some() {
            return Err(PatternError::Invalid("the flag x is not supported".into()));
        }
        self.folds_case |= flags.flag_state(Flag::CaseInsensitive) == Some(true);
        Ok(())
    }

    /// Charges the folding and merging of a class. Like the functions below, it returns an upper
    /// bound on the number of code points in the result.
    fn class(&mut self, code_points: usize, is_negated: bool) -> Result<usize, BudgetExhausted> {
        let code_points = code_points.min(ALL_CODE_POINTS);
        self.spend(self.ranges / 2 + if self.folds_case { code_points } else { 0 })?;
        Ok(if is_negated {
            ALL_CODE_POINTS
        } else {
            code_points
        })
    }

    fn property(&mut self, class: Option<&ClassUnicode>) -> Result<usize, BudgetExhausted> {
        self.spend(PROPERTY_STEPS)?;
        self.ranges += PROPERTY_RANGES;
        let class = class.filter(|class| self.folds_case && !class.negated && !class.is_negated());
        self.class(
            class.and_then(code_points).unwrap_or(ALL_CODE_POINTS),
            false,
        )
    }

    fn bracketed(&mut self, class: &ClassBracketed) -> Result<usize, BudgetExhausted> {
        let code_points = self.set(&class.kind)?;
        self.class(code_points, class.negated)
    }

    fn set(&mut self, set: &ClassSet) -> Result<usize, BudgetExhausted> {
        match set {
            ClassSet::Item(item) => self.item(item),
            ClassSet::BinaryOp(operation) => {
                let left = self.set(&operation.lhs)?;
                let right = self.set(&operation.rhs)?;
                Ok(self.class(left, false)? + self.class(right, false)?)
            }
        }
    }

    fn item(&mut self, item: &ClassSetItem) -> Result<usize, BudgetExhausted> {
        self.ranges += 1;
        match item {
            ClassSetItem::Empty(_) | ClassSetItem::Literal(_) => Ok(1),
            ClassSetItem::Range(range) => Ok((range.start.c..=range.end.c).size_hint().0),
            ClassSetItem::Ascii(class) => self.class(128, class.negated),
            ClassSetItem::Perl(_) => self.property(None),
            ClassSetItem::Unicode(class) => self.property(Some(class)),
            ClassSetItem::Bracketed(class) => self.bracketed(class),
            ClassSetItem::Union(union) => union.items.iter().map(|item| self.item(item)).sum(),
        }
    }
}

fn code_points(class: &ClassUnicode) -> Option<usize> {
    let ast = Ast::class_unicode(class.clone());
    match Translator::new().translate("", &ast).ok()?.kind() {
        HirKind::Class(Class::Unicode(class)) => Some(class.iter().map(|range| range.len()).sum()),
        _ => None,
    }
}

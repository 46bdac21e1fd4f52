use super::*;

fn budget() -> WorkBudget {
    WorkBudget::new(Pattern::SCAN_STEPS)
}

#[test]
fn patterns_keep_the_meaning_of_their_dialect() {
    use Syntax::{Ecma, Java, Re2};
    for (syntax, source, matching, other) in [
        (Re2, r"^orders-\w{8}", "orders-abc_1234", "orders-äbc_1234"),
        (Re2, r"[\w-.]{1,249}", "a-b.c", "a/b"),
        (Re2, r"\d\s\D\S\W", "1 abä", "١ abä"),
        (Re2, r"a\b.", "aä", "ab"),
        (Re2, r"\Qa.\E+|\Q(", "a..", "ab"),
        (Re2, "a|ab", "ab", "abc"),
        (Re2, "", "", "a"),
        (Re2, r"(?i)logs[\s\S]*[^.]\pL", "LOGS-1ä", "logs.a"),
        (Re2, r"\<a{,2}{b}\>", "<a{,2}{b}>", "a"),
        (Re2, "[][a&&b~~]+[+--][[:digit:]]", "][&~,1", "c,1"),
        (Re2, r"\101\x{42}\p{^Greek}", "ABc", "ABγ"),
        (Java, "[a-z&&[^b]]", "a", "b"),
        (Ecma, r"b\s\cJ", "ab\u{a0}\nc", "ab\n"),
        (Ecma, r"^[.-\w]+$", "a-.", "a/"),
        (Ecma, "a.", "a\u{2027}", "a\u{2028}a\u{2029}a\ra\n"),
        (Ecma, "^(?s:(.).).$", "\n\u{2028}a", "aa\u{2028}"),
        (Ecma, "^(?is).(?i-s:.).$", "\na\n", "a\u{2029}a"),
    ] {
        let pattern = Pattern::new(source, syntax).expect(source);
        let regex = pattern.to_regex().expect(source);
        for (text, expected) in [(matching, true), (other, false)] {
            assert_eq!(pattern.matches(text, &budget()), Ok(expected), "{source}");
            assert_eq!(regex.is_match(text), expected, "{source}");
        }
    }
}

#[test]
fn long_list_of_names_is_accepted() {
    let names = Vec::from_iter((0..1000).map(|index| format!("team-{index}.orders.created.v1")));
    let pattern = Pattern::new(&names.join("|"), Syntax::Re2).expect("an ordinary pattern");
    let budget = budget();
    for name in &names {
        assert_eq!(pattern.matches(name, &budget), Ok(true));
    }
}

#[test]
fn expensive_patterns_are_rejected() {
    let scattered = String::from_iter(('\u{4E00}'..).step_by(2).take(5000));
    for source in [
        format!("(?i)[{scattered}]{}", "|k".repeat(8000)),
        format!("(?i){}", r"[\s\S]{0}".repeat(3600)),
        format!("(?i:{})", r"[\x00-\x{10FFFF}]{0}".repeat(20)),
        format!("(?i){}", r"\P{Any}\p{Any}".repeat(5)),
        format!("(?i){}[^b]{}", "[a".repeat(20), "]".repeat(20)),
        r"\pL{0}".repeat(5000),
        format!("({}ab){{1000}}", "ab|".repeat(5000)),
        "(((){1000}){1000}){1000}".to_owned(),
        r"\pL{1000}".to_owned(),
    ] {
        let error = Pattern::new(&source, Syntax::Java).err();
        assert_eq!(error, Some(PatternError::TooComplex), "{source:.40}");
    }
}

#[test]
fn malformed_patterns_are_rejected() {
    let deep = "(".repeat(9000) + &")".repeat(9000);
    let long = "a".repeat(40_000);
    for source in [
        "(", "a)(b", "*", r"\", "[a", "(?=a)", r"(a)\1", &deep, &long,
    ] {
        assert!(Pattern::new(source, Syntax::Re2).is_err(), "{source:.40}");
    }
}

#[test]
fn match_stops_when_the_budget_is_exhausted() {
    let pattern = Pattern::new("(.*a){1000}b", Syntax::Re2).expect("valid");
    let result = pattern.matches(&"a".repeat(1 << 20), &WorkBudget::new(100_000));
    assert_eq!(result, Err(BudgetExhausted));
}

#[test]
fn lookaround_is_checked_and_kept_for_a_backtracking_engine() {
    let checked = Pattern::checked_source(r"(?!\d)(a)\1\b", &budget());
    assert_eq!(checked.as_deref(), Ok(r"(?![0-9])(a)\1\b"));
    let hidden = format!("(?=(?i){})", r"[a\S]".repeat(20));
    let checked = Pattern::checked_source(&hidden, &budget());
    assert_eq!(checked, Err(PatternError::TooComplex));
}

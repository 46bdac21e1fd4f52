//! The performance test tools. Their output matches Kafka's, because scripts parse it.

pub mod consumer;
pub mod end_to_end;
pub mod producer;
mod records;
mod stats;
mod transactions;

const MIB: f64 = 1024.0 * 1024.0;

/// Rewrites `--name a b` as `--name a --name b` for the multi-valued options in `names`.
fn expand_multi_values(args: &[String], names: &[&str]) -> Vec<String> {
    let mut expanded = Vec::new();
    let mut current: Option<&String> = None;
    let mut values = 0;
    for arg in args {
        if arg.starts_with("--") {
            current = names
                .iter()
                .any(|name| arg.strip_prefix("--") == Some(name))
                .then_some(arg);
            values = 0;
            expanded.push(arg.clone());
            continue;
        }
        if let Some(name) = current.filter(|_| values > 0) {
            expanded.push(name.clone());
        }
        values += 1;
        expanded.push(arg.clone());
    }
    expanded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_with_many_values_are_repeated() {
        let words = |line: &str| {
            line.split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        let expanded = expand_multi_values(&words("--a 1 --props x=1 y=2 z=3 --b 2"), &["props"]);
        assert_eq!(
            expanded,
            words("--a 1 --props x=1 --props y=2 --props z=3 --b 2")
        );
    }
}

//! Formats the help text as two columns, options and descriptions, within 80 characters.

use super::{Arity, Opt, ToolSpec};

const OPTION_WIDTH: usize = 39;
const DESCRIPTION_WIDTH: usize = 39;

impl ToolSpec {
    pub fn help(&self) -> String {
        let mut options: Vec<&Opt> = self.all().collect();
        options.sort_by_key(|option| option.name);
        let mut text = row("Option", "Description");
        text.push_str(&row("------", "-----------"));
        for option in options {
            let left = match option.arity {
                Arity::Flag => format!("--{}", option.name),
                Arity::Value(placeholder) => format!("--{} <{placeholder}>", option.name),
                Arity::OptionalValue(placeholder) => format!("--{} [{placeholder}]", option.name),
            };
            let left = wrap(&left, OPTION_WIDTH);
            let right = wrap(option.about, DESCRIPTION_WIDTH);
            for line in 0..left.len().max(right.len()) {
                let cell = |lines: &[String]| lines.get(line).cloned().unwrap_or_default();
                text.push_str(&row(&cell(&left), &cell(&right)));
            }
        }
        text.truncate(text.trim_end().len());
        text
    }
}

fn row(left: &str, right: &str) -> String {
    format!("{left:OPTION_WIDTH$}  {right}")
        .trim_end()
        .to_owned()
        + "\n"
}

/// Wraps text at spaces, indenting continuation lines by two.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for paragraph in text.split('\n') {
        let mut line = String::new();
        for word in paragraph.split(' ') {
            if !line.trim().is_empty() && line.len() + 1 + word.len() > width {
                lines.push(std::mem::replace(&mut line, "  ".to_owned()));
                line.push_str(word);
                continue;
            }
            if !line.is_empty() && !line.ends_with(' ') {
                line.push(' ');
            }
            line.push_str(word);
        }
        lines.push(line);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::super::{flag, value};
    use super::*;
    use expect_test::expect;

    #[test]
    fn help_is_sorted_and_stays_within_eighty_columns() {
        const SPEC: ToolSpec = ToolSpec {
            about: "",
            options: &[
                value(
                    "topic",
                    "String: a name that is rather long",
                    "A description that does not fit on a single line.",
                ),
                flag("list", "List all."),
            ],
        };
        let help = SPEC.help();
        assert!(help.lines().all(|line| line.len() <= 80), "{help}");
        expect![[r#"
            Option                                   Description
            ------                                   -----------
            --help                                   Show this help.
            --list                                   List all.
            --topic <String: a name that is rather   A description that does not fit on a
              long>                                    single line.
            --version                                Show the version of these tools."#]]
        .assert_eq(&help);
    }
}

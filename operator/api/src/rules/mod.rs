//! Validation rules, written in CEL and embedded in the schemas so that `kubectl apply` rejects
//! invalid objects immediately.
//!
//! All validation is defined here. `validation.rs` evaluates the same rules inside the operator,
//! for objects that were stored under an older schema.
//!
//! **Invariant:** each message says what is wrong and what would be right.

pub mod cluster;
pub mod connect;
pub mod gateway;
pub mod listener;
pub mod mirror;
pub mod object_metadata;
pub mod schema;
mod settings;
pub mod stream;
pub mod tiered_storage;
pub mod topic;
pub mod user;

use serde_json::{Value, json};

/// An entry of `x-kubernetes-validations`.
pub struct Rule {
    expression: String,
    message: Message,
    reason: &'static str,
    field_path: Option<&'static str>,
}

enum Message {
    Text(String),
    /// A CEL message expression that lists the offending values, and the fallback text that is
    /// shown if it fails to evaluate.
    Expression(String, String),
}

impl Rule {
    /// Creates a rule that rejects an invalid value.
    fn invalid(expression: impl Into<String>, message: impl Into<String>) -> Rule {
        Rule {
            expression: expression.into(),
            message: Message::Text(message.into()),
            reason: "FieldValueInvalid",
            field_path: None,
        }
    }

    /// Creates a rule that rejects a field or a change that is not allowed.
    fn forbidden(expression: impl Into<String>, message: impl Into<String>) -> Rule {
        Rule {
            reason: "FieldValueForbidden",
            ..Rule::invalid(expression, message)
        }
    }

    /// Sets the field that the error refers to, relative to the field that has the rule.
    fn at(mut self, field_path: &'static str) -> Rule {
        self.field_path = Some(field_path);
        self
    }

    /// Prefixes the message with the list to which the CEL expression `found` evaluates. The API
    /// server must be able to bound a message's length in advance, which for a list it can do only
    /// with `format`.
    fn listing(mut self, found: &str) -> Rule {
        if let Message::Text(text) = self.message {
            let template = quoted(&format!("%s: {}", text.replace('%', "%%")));
            self.message = Message::Expression(format!("{template}.format([{found}])"), text);
        }
        self
    }

    fn into_json(self) -> Value {
        let mut entry = json!({ "rule": self.expression, "reason": self.reason });
        match self.message {
            Message::Text(text) => entry["message"] = text.into(),
            Message::Expression(expression, text) => {
                entry["messageExpression"] = expression.into();
                entry["message"] = text.into();
            }
        }
        if let Some(path) = self.field_path {
            entry["fieldPath"] = path.into();
        }
        entry
    }
}

fn rule_set(rules: impl IntoIterator<Item = Rule>) -> Value {
    rules.into_iter().map(Rule::into_json).collect()
}

/// Returns the rule for the name of a resource with pods. The limit leaves room for suffixes.
fn workload_name() -> Rule {
    Rule::invalid(
        "self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')",
        "metadata.name must start with a letter and have at most 40 letters, digits and dashes",
    )
}

/// Formats a CEL list of strings.
fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let quoted: Vec<String> = names.into_iter().map(quoted).collect();
    format!("[{}]", quoted.join(","))
}

/// Formats a CEL string literal.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

/// Returns a CEL test for whether an int-or-string value is a number. Avoids `type()`, which the
/// operator's CEL implementation does not support.
fn is_number(value: &str) -> String {
    format!("{value} != string({value})")
}

/// Returns a CEL test for whether a setting's value is an integer, written as a number or a string.
fn is_integer(value: &str) -> String {
    let is_number = is_number(value);
    format!("({is_number} || {value}.matches('^(-?[0-9]{{1,18}}|9223372036854775807)$'))")
}

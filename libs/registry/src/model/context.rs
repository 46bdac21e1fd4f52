//! Contexts, which divide the registry into parts with their own subjects, ids and settings.
//!
//! A context's name starts with a dot. The subject `orders` of the context `.test` has the
//! *qualified* name `:.test:orders`, under which it is stored. Subjects of the default context are
//! stored without a qualifier. `:.test:` stands for the context itself, and holds its settings.

use crate::error::{ErrorKind, Result};

pub const DEFAULT: &str = ".";

/// The subject whose settings apply in every context that has none. Its context has no schemas.
pub const GLOBAL_SUBJECT: &str = ":.__GLOBAL:";

const MAX_CONTEXT_BYTES: usize = 255;
const MAX_SUBJECT_BYTES: usize = 1024;

/// Returns the context that a subject names, if any, and the rest of the subject.
pub fn split(subject: &str) -> (Option<&str>, &str) {
    match subject.strip_prefix(':') {
        Some(rest) if rest.starts_with('.') => {
            let (context, name) = rest.split_once(':').unwrap_or((rest, ""));
            (Some(context), name)
        }
        _ => (None, subject),
    }
}

/// Returns the context of a stored subject.
pub fn of(subject: &str) -> &str {
    split(subject).0.unwrap_or(DEFAULT)
}

/// Returns the name under which a subject is stored. `context` applies unless it names its own.
pub fn qualify(context: &str, subject: &str) -> String {
    let (own, name) = split(subject);
    match own.unwrap_or(context) {
        DEFAULT => name.to_owned(),
        context => format!(":{context}:{name}"),
    }
}

/// Returns the subject that holds a context's settings. That of the default context is `None`.
pub(crate) fn settings_subject(context: &str) -> Option<String> {
    (context != DEFAULT).then(|| qualify(context, ""))
}

/// Whether the settings of `scope` can apply to a subject.
pub fn contains(scope: Option<&str>, subject: &str) -> bool {
    let context = settings_subject(of(subject));
    [Some(subject), context.as_deref(), Some(GLOBAL_SUBJECT)].contains(&scope)
}

pub fn check_context(context: &str) -> Result<()> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if context.len() <= MAX_CONTEXT_BYTES && context.bytes().all(is_legal) {
        return Ok(());
    }
    Err(ErrorKind::InvalidSubject.error(format!(
        "context: expected at most {MAX_CONTEXT_BYTES} letters, digits, dots, hyphens and \
         underscores"
    )))
}

/// Checks a subject that is about to be stored, with versions or else with settings.
pub(crate) fn check_subject(subject: &str, has_versions: bool) -> Result<()> {
    let context = of(subject);
    let name = split(subject).1;
    check_context(context)?;
    let rule = if subject.len() > MAX_SUBJECT_BYTES || subject.contains(char::is_control) {
        format!("at most {MAX_SUBJECT_BYTES} bytes, without control characters")
    } else if qualify(DEFAULT, subject) != subject || subject.starts_with(":*:") {
        "a name, or :.context:name with one context".to_owned()
    } else if has_versions && name.is_empty() {
        "a name after the context".to_owned()
    } else if subject.starts_with(GLOBAL_SUBJECT) && !name.is_empty() {
        format!("another context, because {context} holds only settings")
    } else {
        return Ok(());
    };
    Err(ErrorKind::InvalidSubject.error(format!("subject: expected {rule}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_subject_has_one_stored_name() {
        for (context, subject, stored) in [
            (".", "a", "a"),
            (".", ":a:b", ":a:b"),
            (".", ":.x:a:b", ":.x:a:b"),
            (".", ":.x", ":.x:"),
            (".x", "a", ":.x:a"),
            (".x", ":.y:a", ":.y:a"),
            (".x", ":.:a", "a"),
        ] {
            assert_eq!(qualify(context, subject), stored);
        }
    }

    #[test]
    fn only_a_named_subject_of_a_real_context_has_versions() {
        assert!(check_subject(":.x:a", true).is_ok());
        assert!(check_subject(GLOBAL_SUBJECT, false).is_ok());
        for subject in ["", ":.x:", ":.:a", ":*:a", ":.x y:a", ":.__GLOBAL:a"] {
            assert!(check_subject(subject, true).is_err(), "{subject}");
        }
    }
}

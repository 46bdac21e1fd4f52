//! Reads the JAAS file that `KAFKA_OPTS` names. The section `KafkaServer` becomes
//! `sasl.jaas.config`, and `<listener>.KafkaServer` becomes that listener's value. Other sections
//! configure clients.

use crate::image::{read_text, variable_problem};
use crate::java_options::VARIABLE;
use crate::sources::ParsedSources;
use crate::{ConfigOrigin, ConfigSources};
use std::mem::take;
use std::path::Path;

const SETTING: &str = "sasl.jaas.config";

impl ParsedSources {
    /// Call this after adding the user's settings. `root` is the root of the file system, which
    /// tests replace.
    pub fn add_jaas_file(&mut self, sources: &ConfigSources, root: &Path) {
        let Some(location) = sources.java_property("java.security.auth.login.config") else {
            return;
        };
        let path = Path::new(location.trim_start_matches('=').trim_start_matches("file:"));
        let path = match path.strip_prefix("/") {
            Ok(below_root) => root.join(below_root),
            Err(_) => path.to_owned(),
        };

        if let Err(message) = self.add_jaas_sections(&path) {
            self.errors.push(variable_problem(VARIABLE, message));
        }
    }

    fn add_jaas_sections(&mut self, path: &Path) -> Result<(), String> {
        let file = path.display();
        let sections = split_sections(&read_text(path)?)
            .ok_or_else(|| format!("{file} is malformed; expected KafkaServer {{ ... }};"))?;
        let has_general_setting = self.static_values.contains_key(SETTING)
            || self
                .listener_values
                .keys()
                .any(|key| key.setting == SETTING && key.mechanism.is_none());

        for (section, body) in sections {
            let name = match section.strip_suffix(".KafkaServer") {
                Some(listener) => format!("listener.name.{listener}.{SETTING}"),
                None if section == "KafkaServer" => SETTING.to_owned(),
                None => continue,
            };
            // Kafka ignores such a setting, so it may be a leftover with old passwords.
            if has_general_setting {
                return Err(format!(
                    "section {section} of {file} conflicts with a {SETTING} that has no mechanism \
                     in its name; remove that setting"
                ));
            }
            // Java would expand the reference. Here, its text would become the password.
            if body.contains("${") {
                return Err(format!(
                    "section {section} of {file} refers to a Java property with ${{...}}; write \
                     the value instead"
                ));
            }
            self.add_by_name(&name, &body, ConfigOrigin::Environment(VARIABLE.to_owned()));
        }
        Ok(())
    }
}

/// Returns the name and body of each `name { body };`, without comments.
fn split_sections(text: &str) -> Option<Vec<(String, String)>> {
    let mut sections = Vec::new();
    let mut name: Option<String> = None;
    let mut pending = String::new();
    let mut quote: Option<char> = None;
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        let rest = letters.as_str();
        match letter {
            '\\' if quote.is_some() => pending.extend([letter, letters.next()?]),
            _ if quote.is_some() => {
                quote = quote.filter(|opening| *opening != letter);
                pending.push(letter);
            }
            '"' | '\'' => {
                quote = Some(letter);
                pending.push(letter);
            }
            '/' if rest.starts_with('/') => {
                letters = rest.split_once('\n').unwrap_or_default().1.chars();
                pending.push(' ');
            }
            '/' if rest.starts_with('*') => {
                letters = rest.split_once("*/")?.1.chars();
                pending.push(' ');
            }
            '{' if name.is_none() => name = Some(take(&mut pending).trim().to_owned()),
            '}' => sections.push((name.take()?, take(&mut pending))),
            ';' if name.is_none() => {}
            _ => pending.push(letter),
        }
    }
    (name.is_none() && pending.trim().is_empty()).then_some(sections)
}

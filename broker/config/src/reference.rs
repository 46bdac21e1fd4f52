//! Generates `docs/reference/settings.md` from the settings tables.

use super::setting::{Importance, Scope, Setting, Support};
use super::table;
use std::fmt::Write as _;

const INTRODUCTION: &str = "\
# Settings

This page is generated from the tables in `libs/settings/src/table/`. To change it, edit them and run
`make generate`.

A broker reads each setting from, in order of precedence: `--override name=value`, an environment variable, the
settings file, and the default. `--override-from name=path` reads a value from a file, waiting for the file if needed. The variable for `num.partitions` is `MILLRACE_NUM_PARTITIONS`, and the one for
`millrace.memory.bytes` is `MILLRACE_MEMORY_BYTES`. A name that is not listed here is rejected.

Each setting is **supported**, *ignored* (accepted with a warning, but without effect) or *rejected*. For a rejected setting, any
value other than the default stops the broker from starting (or fails the topic change), because Millrace does not provide
the guarantee that it asks for.

*Dynamic* settings can be changed at runtime with `kafka-configs`. A *cluster-wide* setting can be set for one broker or for all brokers,
and a *per broker* setting only for one.
";

/// Renders the whole page.
pub fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for (area, rows) in table::BROKER {
        section(&mut page, area, rows, false);
    }
    section(&mut page, "Topics", table::TOPIC, true);
    section(&mut page, "Per-group settings", table::GROUP, true);
    page
}

fn section(page: &mut String, area: &str, rows: &[Setting], has_broker_fallback: bool) {
    let fallback_or_dynamic = if has_broker_fallback {
        " Broker fallback |"
    } else {
        " Dynamic |"
    };
    let rule = "|---|---|---|---|---|---|---|";
    write!(
        page,
        "\n## {area}\n\n| Name | Description | Type | Default | Valid values | Importance \
         |{fallback_or_dynamic} Support |\n{rule}---|\n"
    )
    .expect("writing to a String cannot fail");

    for row in rows {
        let fallback_or_dynamic = if has_broker_fallback {
            let names: Vec<String> = row
                .synonyms
                .iter()
                .map(|s| format!("`{}`", s.name))
                .collect();
            names.join(", ")
        } else {
            dynamic(row.scope).to_owned()
        };
        let name = row.name;
        let doc = row.doc;
        let kind = row.kind.name().to_lowercase();
        let default = match row.default {
            None => "none".to_owned(),
            Some("") => "empty".to_owned(),
            Some(text) => format!("`{text}`"),
        };
        let valid = row.valid.to_string();
        let importance = importance(row.importance);
        let support = support(row.support);
        writeln!(
            page,
            "| `{name}` | {doc} | {kind} | {default} | {valid} | {importance} | \
             {fallback_or_dynamic} | {support} |"
        )
        .expect("writing to a String cannot fail");
    }
}

fn dynamic(scope: Scope) -> &'static str {
    match scope {
        Scope::ReadOnly | Scope::Internal | Scope::Topic(_) | Scope::Group(_) => "no",
        Scope::PerBroker => "per broker",
        Scope::ClusterWide => "cluster-wide",
        Scope::DynamicOnly => "runtime only",
    }
}

fn importance(importance: Importance) -> &'static str {
    match importance {
        Importance::High => "high",
        Importance::Medium => "medium",
        Importance::Low => "low",
    }
}

fn support(support: Support) -> String {
    match support {
        Support::Supported => "**supported**".to_owned(),
        Support::Ignored(reason) => format!("*ignored*: {reason}"),
        Support::Rejected(reason) => format!("*rejected*: {reason}"),
    }
}

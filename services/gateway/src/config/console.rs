//! The name and the color that tell a console apart, and its links to the consoles of other
//! clusters. The gateway never contacts those consoles.

use anyhow::{Context as _, ensure};
use millrace_settings::service::Config;
use reqwest::Url;
use schemars::JsonSchema;
use serde::Serialize;

/// The settings `console.name`, `console.color` and `console.links`.
pub(crate) struct ConsoleIdentity {
    pub name: Option<String>,
    pub color: Option<String>,
    pub links: Vec<ConsoleLink>,
}

/// The console of another cluster.
#[derive(Clone, Serialize, JsonSchema)]
pub(crate) struct ConsoleLink {
    name: String,
    url: String,
}

impl ConsoleIdentity {
    pub(super) fn new(values: &Config) -> anyhow::Result<ConsoleIdentity> {
        let color = values.optional("console.color");
        if let Some(color) = color {
            let digits = color.strip_prefix('#').unwrap_or_default();
            ensure!(
                digits.len() == 6 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()),
                "console.color={color}: expected a hexadecimal color such as #d9480f"
            );
        }

        // The error does not quote the entry, which may contain a password.
        let mut links = Vec::new();
        for (number, entry) in (1..).zip(values.list("console.links")) {
            links.push(parse_link(&entry).with_context(|| {
                format!(
                    "console.links: entry {number}: expected a name and a URL without a login, \
                     query or fragment, such as Staging=https://staging.example.com"
                )
            })?);
        }

        Ok(ConsoleIdentity {
            name: values.optional("console.name").map(str::to_owned),
            color: color.map(str::to_owned),
            links,
        })
    }
}

fn parse_link(entry: &str) -> Option<ConsoleLink> {
    let (name, url) = entry.split_once('=')?;
    let url = Url::parse(url).ok()?;
    let is_plain = matches!(url.scheme(), "http" | "https")
        && !url.authority().contains('@')
        && url.query().is_none()
        && url.fragment().is_none();
    (is_plain && !name.is_empty()).then(|| ConsoleLink {
        name: name.trim().to_owned(),
        url: url.into(),
    })
}

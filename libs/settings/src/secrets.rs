//! Hides secrets in connectors' settings, and in the traces and error messages that may quote them.
//!
//! Connect does not say which settings are secret, so they are recognized by name and value.
//! In a message, the values of those settings are masked. So is any text that has the form of a
//! credential, because a value from a config provider does not appear in the settings.

use regex::Regex;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::LazyLock;

pub const MASK: &str = "********";

/// A setting is hidden if its name or value contains one of these.
const SECRET_WORDS: [&str; 19] = [
    "password",
    "passwd",
    "pwd=",
    "secret",
    "token",
    "credential",
    "jaas",
    "user.info",
    "key=",
    "passphrase",
    "authorization",
    ".pass=",
    "_pass=",
    "keyfile",
    "private.key",
    "sig=",
    "-key:",
    "cookie",
    "webhook",
];

/// The endings of the settings that name topics or tables, such as `topics=password-resets`.
const NAME_LISTS: [&str; 10] = [
    "topic",
    "topics",
    "topic.name",
    "topic.prefix",
    "topics.regex",
    "tables",
    "table.whitelist",
    "table.blacklist",
    ".include.list",
    ".exclude.list",
];

/// The value with which a client asks an Iceberg catalog for credentials. It contains none itself.
const VENDED_CREDENTIALS: &str = "vended-credentials";

/// Limits the time for masking. A longer message is cut, and one for more secrets is hidden whole.
const MAX_MESSAGE_BYTES: usize = 32 * 1024;
const MAX_SECRETS: usize = 256;

/// Shorter values are masked only as whole words.
const MIN_EMBEDDED_BYTES: usize = 4;

/// The forms of credentials in free text. In each match, one group captures the secret.
static CREDENTIAL: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?xi)
        ://[^\s/:@]*:(\S+)@ | ://([^\s/:@]+)@
        | (?:authorization["']?\s*[=:]\s*["'\[]?[a-z]+|bearer)\ ([a-z0-9._~+/=-]{8,})
        | (?:password|passwd|pwd|passphrase|secret|token|credentials?|user\.info|signature
            |(?:api|access|account|private|secret)[._-]?key)
          \\?["']?\ *[=:]\ *
          (?:\\?"((?:[^"\\]|\\.)+)|'([^']+)|([^\s&;]+))
        | PRIVATE\ KEY-----([^-]+)-----END"#;
    Regex::new(pattern).expect("a valid pattern")
});

fn is_secret(name: &str, value: &str) -> bool {
    // Lists of connectors show both, and an edit needs them.
    if matches!(name, "name" | "connector.class") {
        return false;
    }

    let is_name_list =
        NAME_LISTS.iter().any(|ending| name.ends_with(ending)) && !value.contains(['=', ':', '/']);
    let is_harmless = is_name_list || value == VENDED_CREDENTIALS;
    let searched = if is_harmless { "" } else { value };
    let setting = format!("{name}={searched}").to_ascii_lowercase();

    let has_user_info =
        (value.contains("://") || value.starts_with("jdbc:")) && value.contains('@');
    let is_login = name.ends_with(".auth") && !name.ends_with("ssl.client.auth");
    is_login
        || has_user_info
        || CREDENTIAL.is_match(value)
        || SECRET_WORDS.iter().any(|word| setting.contains(word))
}

/// Returns the value of a setting, or [`MASK`] if it may be a secret.
pub fn hide_setting<'a>(name: &str, value: &'a str) -> &'a str {
    if is_secret(name, value) { MASK } else { value }
}

fn credentials(text: &str) -> impl Iterator<Item = regex::Match<'_>> {
    let matches = CREDENTIAL.captures_iter(text);
    matches.filter_map(|groups| groups.iter().skip(1).flatten().next())
}

/// The secret values of one connector, and the passwords within them.
#[derive(Clone, Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// Collects the secrets from a JSON object of settings.
    pub fn of(config: &Value) -> Secrets {
        let settings = config
            .as_object()
            .into_iter()
            .flatten()
            .filter_map(|(name, value)| Some((name.as_str(), value.as_str()?.trim())))
            .filter(|(name, value)| is_secret(name, value));
        Secrets::from_secret_settings(settings)
    }

    /// Collects the secrets from settings whose values are all secret, whatever their names are.
    pub fn from_secret_settings<'a>(settings: impl Iterator<Item = (&'a str, &'a str)>) -> Secrets {
        let parts = settings.flat_map(|(name, value)| {
            let login = value
                .split_once(':')
                .filter(|_| name.ends_with("user.info"));
            let embedded = credentials(value).map(|found| found.as_str());
            embedded
                .chain([value])
                .chain(login.map(|(_, password)| password))
        });
        let secrets = parts.filter(|part| !part.is_empty()).flat_map(|part| {
            let decoded = percent_encoding::percent_decode_str(part).decode_utf8_lossy();
            let encoded = form_urlencoded::byte_serialize(part.as_bytes()).collect();
            let quoted = Value::from(part).to_string();
            let escaped = quoted[1..quoted.len() - 1].to_owned();
            BTreeSet::from([part.to_owned(), decoded.into_owned(), encoded, escaped])
        });
        Secrets(secrets.take(MAX_SECRETS).collect())
    }

    /// Returns `message` with each secret replaced by [`MASK`].
    pub fn hide(&self, message: &str) -> String {
        if self.0.len() == MAX_SECRETS {
            return MASK.to_owned();
        }
        // The search continues beyond the cut, which may divide a secret.
        let message = &message[..message.floor_char_boundary(2 * MAX_MESSAGE_BYTES)];
        let mut is_hidden = vec![false; message.len()];
        credentials(message).for_each(|found| is_hidden[found.range()].fill(true));
        let secrets = self.0.iter().filter(|secret| secret.len() <= message.len());
        for (start, secret) in secrets.flat_map(|secret| message.match_indices(secret.as_str())) {
            let end = start + secret.len();
            let is_embedded = message[..start].ends_with(char::is_alphanumeric)
                || message[end..].starts_with(char::is_alphanumeric);
            if secret.len() >= MIN_EMBEDDED_BYTES || !is_embedded {
                is_hidden[start..end].fill(true);
            }
        }
        let mut shown = String::new();
        for (at, character) in message
            .char_indices()
            .take_while(|(at, _)| *at < MAX_MESSAGE_BYTES)
        {
            if !is_hidden[at] {
                shown.push(character);
            } else if at == 0 || !is_hidden[at - 1] {
                shown.push_str(MASK);
            }
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_recognized_by_name_or_value() {
        assert!(is_secret("connection.Password", "x"));
        assert!(is_secret("ssl.keystore.key", "x"));
        assert!(is_secret(
            "connection.url",
            "jdbc:postgresql://db/a?password=x"
        ));
        assert!(is_secret("url", "amqp://user:x@broker"));
        for (name, value) in [
            ("url", "jdbc:oracle:thin:scott/x@db"),
            ("url", "https://host/?a=b&sig=x"),
            ("headers", "X-API-Key: x"),
            ("gcs.keyfile", "{}"),
            ("db.pass", "x"),
            ("redis.auth", "x"),
            ("headers", "Cookie: session=x"),
            ("aws.private.key.base64", "x"),
        ] {
            assert!(is_secret(name, value), "{name}={value}");
        }
        assert!(!is_secret(
            "key.converter",
            "org.apache.kafka.connect.json.JsonConverter"
        ));
    }

    #[test]
    fn names_of_topics_and_tables_are_not_secret() {
        assert!(!is_secret("topics", "orders,password-resets"));
        assert!(!is_secret("table.include.list", "public.tokens"));
        assert!(is_secret("topic", "https://host/webhook/x"));
        assert!(is_secret("secret.topic", "x"));
    }

    #[test]
    fn request_for_vended_credentials_is_not_secret() {
        let header = "iceberg.catalog.header.X-Iceberg-Access-Delegation";
        assert!(!is_secret(header, VENDED_CREDENTIALS));
        assert!(is_secret("password", VENDED_CREDENTIALS));
    }

    #[test]
    fn messages_keep_their_cause_and_lose_their_secrets() {
        let config = serde_json::json!({"password": "hunter2", "url": "amqp://a:p%40ss@mq"});
        for (message, expected) in [
            ("hunter2 and p@ss are wrong", "# and # are wrong"),
            (
                "no driver for db/a?password=b&ssl=1",
                "no driver for db/a?password=#&ssl=1",
            ),
            ("https://a:b@host/ is down", "https://a:#@host/ is down"),
            (r#"required password="a b";"#, r##"required password="#";"##),
            (
                "Authorization: Basic YWRtaW46YQ==",
                "Authorization: Basic #",
            ),
            (
                "password authentication failed",
                "password authentication failed",
            ),
        ] {
            assert_eq!(
                Secrets::of(&config).hide(message).replace(MASK, "#"),
                expected
            );
        }
    }
}

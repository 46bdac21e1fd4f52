//! The settings of each listener. `listener.name.<listener>.<mechanism>.<setting>` takes precedence
//! over `listener.name.<listener>.<setting>`, which takes precedence over `<setting>`.

use super::derived::SettingsReader;
use super::layers::StaticValue;
use super::listeners::Listener;
use super::sasl::{self, SaslSettings};
use super::setting::Setting;
use super::value::Value;
use super::{ConfigProblem, table, tls};
use millrace_sasl::Mechanism;
use millrace_tls::{ClientAuth, PrincipalMappingRules, TlsSettings};

const PREFIX: &str = "listener.name.";
pub(super) const SUPER_USERS: &str = "super.users";

/// The security settings and connection limits of one client listener.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListenerSettings {
    pub tls: Option<TlsSettings>,
    pub principal_mapping_rules: PrincipalMappingRules,
    pub sasl: Option<SaslSettings>,
    /// The principals that ACLs do not apply to. Unlike in Kafka, each listener can have its own,
    /// so that one listener's CA or token issuer cannot name another listener's super user.
    pub super_users: Vec<String>,
    /// The listener's own limits, which apply in addition to those of the broker.
    pub max_connections: Option<usize>,
    pub max_connection_creation_rate: Option<i32>,
    /// Whether this is the controller listener, which serves only administration (KIP-919).
    pub is_controller: bool,
}

impl ListenerSettings {
    /// Returns true if every client must log in, with SASL or with a certificate.
    pub fn requires_login(&self) -> bool {
        let client_auth = self.tls.as_ref().map(|tls| tls.client_auth);
        self.sasl.is_some() || client_auth == Some(ClientAuth::Required)
    }
}

/// Identifies a per-listener value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ListenerKey {
    /// In upper case.
    pub listener: String,
    /// In lower case.
    pub mechanism: Option<String>,
    pub setting: &'static str,
}

impl ListenerKey {
    /// Parses a name such as `listener.name.internal.plain.sasl.jaas.config`.
    pub fn parse(name: &str) -> Option<(ListenerKey, &'static Setting)> {
        let (listener, rest) = name.strip_prefix(PREFIX)?.split_once('.')?;
        let (mechanism, row) = match table::broker_setting(rest) {
            Some(row) => (None, row),
            None => {
                let (mechanism, rest) = rest.split_once('.')?;
                (Some(mechanism.to_lowercase()), table::broker_setting(rest)?)
            }
        };
        let key = ListenerKey {
            listener: listener.to_uppercase(),
            mechanism,
            setting: row.name,
        };
        Some((key, row))
    }

    /// Returns the setting's name for an environment variable such as
    /// `MILLRACE_LISTENER_NAME_INTERNAL_PLAIN_SASL_JAAS_CONFIG`.
    pub fn name_of_variable(variable: &str) -> Option<String> {
        let as_suffix = |name: &str| format!("_{}", name.replace(['.', '-'], "_").to_uppercase());
        let rest = variable.strip_prefix("MILLRACE_LISTENER_NAME_")?;
        let rows = table::broker_settings()
            .filter(|row| is_per_listener(row.name))
            .filter_map(|row| Some((rest.strip_suffix(&as_suffix(row.name))?, row.name)));
        let (scope, setting) = rows.max_by_key(|(_, setting)| setting.len())?;
        let mechanism = Mechanism::ALL
            .iter()
            .filter(|_| is_per_mechanism(setting))
            .find_map(|it| {
                Some((
                    scope.strip_suffix(&as_suffix(it.name()))?,
                    it.name().to_lowercase(),
                ))
            });
        let (listener, mechanism) =
            mechanism.map_or((scope, None), |(scope, it)| (scope, Some(it)));
        Some(
            ListenerKey {
                listener: listener.to_owned(),
                mechanism,
                setting,
            }
            .name(),
        )
    }

    pub fn name(&self) -> String {
        let mechanism = self
            .mechanism
            .as_ref()
            .map_or_else(String::new, |it| format!("{it}."));
        format!(
            "{PREFIX}{}.{mechanism}{}",
            self.listener.to_lowercase(),
            self.setting
        )
    }

    /// Returns true if the setting can have a value for this listener and mechanism.
    pub fn is_valid(&self) -> bool {
        match self.mechanism {
            Some(_) => is_per_mechanism(self.setting),
            None => is_per_listener(self.setting),
        }
    }
}

fn is_per_listener(setting: &str) -> bool {
    let others = [
        "max.connections",
        "max.connection.creation.rate",
        "num.network.threads",
        "principal.builder.class",
        SUPER_USERS,
    ];
    area(setting) == "ssl" || is_per_mechanism(setting) || others.contains(&setting)
}

fn is_per_mechanism(setting: &str) -> bool {
    area(setting) == "sasl" || setting == "connections.max.reauth.ms"
}

/// Returns the first word of a setting's name, after the prefix of Millrace's own settings.
fn area(setting: &str) -> &str {
    let name = setting.trim_prefix("millrace.");
    name.split('.').next().unwrap_or_default()
}

/// Reads settings as they apply to one listener, and optionally to one of its SASL mechanisms.
pub(super) struct ListenerReader<'a, 'b> {
    pub reader: &'a mut SettingsReader<'b>,
    pub listener: &'a str,
    pub mechanism: Option<Mechanism>,
}

impl<'b> ListenerReader<'_, 'b> {
    /// Returns the value that is set for this listener in particular.
    pub fn own(&self, setting: &'static str) -> Option<(&'b ListenerKey, &'b StaticValue)> {
        let mechanism = self.mechanism.map(|it| it.name().to_lowercase());
        [mechanism, None].into_iter().find_map(|mechanism| {
            let key = ListenerKey {
                listener: self.listener.to_owned(),
                mechanism,
                setting,
            };
            self.reader.listener_values().get_key_value(&key)
        })
    }

    fn value(&self, setting: &'static str) -> Option<Value> {
        let own = self.own(setting).map(|(_, given)| given.value.clone());
        own.or_else(|| self.reader.value(setting))
    }

    /// Returns `None` if the setting is unset and has no default.
    pub fn text(&self, setting: &'static str) -> Option<String> {
        self.value(setting).map(|value| value.to_string())
    }

    pub fn items(&self, setting: &'static str) -> Vec<String> {
        match self.value(setting) {
            Some(Value::List(items)) => items,
            _ => Vec::new(),
        }
    }

    /// Returns the value of a numeric setting, or 0 if it is negative.
    pub fn number(&self, setting: &'static str) -> u64 {
        match self.value(setting) {
            Some(Value::Number(number)) => u64::try_from(number).unwrap_or(0),
            _ => 0,
        }
    }

    pub fn report_invalid(&mut self, setting: &'static str, message: String) {
        match self.own(setting) {
            None => self.reader.report_invalid(setting, message),
            Some((key, given)) => self.reader.report(ConfigProblem {
                origin: Some(given.origin.clone()),
                setting: key.name(),
                message,
            }),
        }
    }

    pub fn report_missing(&mut self, setting: &'static str, message: &str) {
        let mechanism = self.mechanism.map(|it| it.name().to_lowercase());
        let key = ListenerKey {
            listener: self.listener.to_owned(),
            mechanism,
            setting,
        };
        self.reader.report(ConfigProblem {
            origin: None,
            setting: key.name(),
            message: format!("missing; {message}"),
        });
    }
}

/// Derives the settings of a client listener.
pub(super) fn derive(reader: &mut SettingsReader<'_>, listener: &Listener) -> ListenerSettings {
    let mut reader = ListenerReader {
        reader,
        listener: &listener.name,
        mechanism: None,
    };
    let limit = |setting| reader.own(setting).map(|_| reader.number(setting));
    let mut settings = ListenerSettings {
        max_connections: limit("max.connections").map(|max| max as usize),
        max_connection_creation_rate: limit("max.connection.creation.rate").map(|max| max as i32),
        super_users: super_users(&mut reader),
        ..ListenerSettings::default()
    };
    if listener.protocol.uses_tls() {
        settings.tls = tls::for_clients(&mut reader, listener.protocol);
        settings.principal_mapping_rules = tls::principal_mapping_rules(&mut reader);
    }
    if listener.protocol.uses_sasl() {
        settings.sasl = Some(sasl::derive(&mut reader));
    }
    settings
}

/// Derives the settings with which the controller listener serves clients, if it may do so. Its
/// logins are read only on request, because the brokers need none.
pub(super) fn derive_for_controller(
    reader: &mut SettingsReader<'_>,
    listener: &Listener,
) -> Option<ListenerSettings> {
    let may_serve = match reader.value("millrace.controller.admin.enabled") {
        Some(Value::Boolean(is_enabled)) => is_enabled,
        _ => listener.protocol == crate::SecurityProtocol::Plaintext,
    };
    may_serve.then(|| ListenerSettings {
        is_controller: true,
        ..derive(reader, listener)
    })
}

fn super_users(reader: &mut ListenerReader<'_, '_>) -> Vec<String> {
    let text = reader.text(SUPER_USERS).unwrap_or_default();
    let users: Vec<String> = text
        .split(';')
        .map(str::trim)
        .filter(|user| !user.is_empty())
        .map(str::to_owned)
        .collect();
    if let Some(invalid) = users.iter().find(|user| !user.contains(':')) {
        let message = format!("{invalid:?} has no principal type; write User:{invalid}");
        reader.report_invalid(SUPER_USERS, message);
    }
    if let Some(group) = users.iter().find(|user| user.starts_with("Group:")) {
        let message = format!("{group:?} is a group, which cannot be a super user; give it ACLs");
        reader.report_invalid(SUPER_USERS, message);
    }
    users
}

/// Warns about security settings that no listener uses.
pub(super) fn warn_about_unused(reader: &mut SettingsReader<'_>, listeners: &[Listener]) {
    let is_used = |setting: &str, only: Option<&str>| {
        let mut listeners = listeners
            .iter()
            .filter(|it| only.is_none_or(|name| it.name == name));
        listeners.any(|it| match area(setting) {
            "ssl" => it.protocol.uses_tls(),
            "sasl" => it.protocol.uses_sasl(),
            _ => true,
        })
    };
    let is_supported = |setting: &str| {
        table::broker_setting(setting).is_some_and(|row| row.support == super::Support::Supported)
    };
    for row in
        table::broker_settings().filter(|row| is_supported(row.name) && !is_used(row.name, None))
    {
        if let Some(given) = reader.static_value(row.name) {
            reader.warn(
                given,
                row.name,
                "no listener has a security protocol that uses it",
            );
        }
    }
    for (key, given) in reader.listener_values() {
        if is_supported(key.setting) && !is_used(key.setting, Some(&key.listener)) {
            let reason =
                "its listener does not exist, or has a security protocol that does not use it";
            reader.warn(given, key.setting, reason);
        }
    }
}

//! What a KafkaCluster allows the resources of other namespaces to do.

use super::rules;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Access to the cluster for the KafkaTopics and KafkaUsers of another namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    /// Name of the namespace, or `*` for all namespaces.
    #[schemars(length(max = 63), extend("x-kubernetes-validations" = rules::cluster::allowed_namespace()))]
    pub namespace: String,
    /// Prefixes of the names that the namespace may use, such as `shop.`. They apply to topics, to
    /// users, and to the topics, groups and transactional IDs in ACLs. They are matched literally.
    /// The empty string matches every name.
    #[schemars(schema_with = "prefixes")]
    pub prefixes: Vec<String>,
    /// Whether the namespace may take over existing topics and users with these prefixes, and so
    /// reconfigure or delete them. Defaults to false.
    #[serde(default)]
    pub adopt_existing: bool,
}

impl Grant {
    /// Returns the grant that an entry of `allowedNamespaces` stands for.
    pub(crate) fn for_any_name(namespace: &str) -> Grant {
        Grant {
            namespace: namespace.to_owned(),
            prefixes: vec![String::new()],
            adopt_existing: false,
        }
    }

    fn matches_name(&self, name: &str) -> bool {
        self.prefixes.iter().any(|prefix| name.starts_with(prefix))
    }
}

/// What a namespace may do with one topic or user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Create it, and then manage it.
    Create,
    /// Also manage it if it already exists.
    Adopt,
}

/// Why a namespace may not use a name.
#[derive(Debug, PartialEq, Eq)]
pub enum Denial {
    NoGrant,
    /// The name starts with none of these granted prefixes.
    OutsidePrefixes(Vec<String>),
}

/// Like [`access`], without the cost of describing a denial.
pub fn is_granted(grants: &[Grant], namespace: &str, name: &str) -> bool {
    of_namespace(grants, namespace).any(|grant| grant.matches_name(name))
}

fn of_namespace<'a>(grants: &'a [Grant], namespace: &str) -> impl Iterator<Item = &'a Grant> {
    grants
        .iter()
        .filter(move |grant| grant.namespace == "*" || grant.namespace == namespace)
}

/// Returns the widest access to `name` that any of the grants gives `namespace`.
pub fn access(grants: &[Grant], namespace: &str, name: &str) -> Result<Access, Denial> {
    let granted = || of_namespace(grants, namespace);
    let matching = granted().filter(|grant| grant.matches_name(name));
    match matching.map(|grant| grant.adopt_existing).max() {
        Some(true) => Ok(Access::Adopt),
        Some(false) => Ok(Access::Create),
        None if granted().next().is_none() => Err(Denial::NoGrant),
        None => Err(Denial::OutsidePrefixes(
            granted().flat_map(|grant| grant.prefixes.clone()).collect(),
        )),
    }
}

fn prefixes(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "array",
        "minItems": 1,
        "maxItems": 20,
        "items": {
            "type": "string",
            "maxLength": 249,
            "x-kubernetes-validations": rules::cluster::name_prefix(),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn access_is_bounded_by_namespace_and_prefix() {
        let grants: Vec<Grant> = serde_json::from_value(json!([
            { "namespace": "shop", "prefixes": ["shop."] },
            { "namespace": "shop", "prefixes": ["shop.legacy."], "adoptExisting": true },
            { "namespace": "bank", "prefixes": ["bank."], "adoptExisting": true },
        ]))
        .expect("grants");
        assert_eq!(access(&grants, "shop", "shop.carts"), Ok(Access::Create));
        assert_eq!(access(&grants, "shop", "shop.legacy.a"), Ok(Access::Adopt));
        assert_eq!(access(&grants, "shops", "shop.carts"), Err(Denial::NoGrant));
        let prefixes = vec!["shop.".to_owned(), "shop.legacy.".to_owned()];
        assert_eq!(
            access(&grants, "shop", "bank.payments"),
            Err(Denial::OutsidePrefixes(prefixes))
        );
    }

    #[test]
    fn allowed_namespace_may_create_any_topic_but_adopt_none() {
        let grants = [Grant::for_any_name("*")];
        assert_eq!(access(&grants, "shop", "payments"), Ok(Access::Create));
    }
}

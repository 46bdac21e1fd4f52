//! Validation rules for KafkaCluster.

use super::{Rule, gateway, is_integer, is_number, list, rule_set, settings, tiered_storage};
use crate::cluster::{DEFAULT_NODE_POOL, DEFAULT_REPLICAS};
use crate::security::DEFAULT_VALIDITY_DAYS;
use millrace_settings::table;
use serde_json::Value;

/// Settings that the operator manages, each group with a message that says what to do instead.
const OPERATOR_MANAGED: &[(&[&str], &str)] = &[
    (
        &["node.id", "broker.id", "process.roles"],
        "the operator assigns broker IDs and roles; remove this setting",
    ),
    (
        &[
            "listeners",
            "advertised.listeners",
            "listener.security.protocol.map",
            "inter.broker.listener.name",
            "security.inter.broker.protocol",
            "controller.listener.names",
        ],
        "configure listeners in spec.listeners instead",
    ),
    (
        &["log.dirs", "log.dir", "metadata.log.dir"],
        "configure volumes in spec.storage instead",
    ),
    (&["broker.rack"], "configure racks in spec.rack instead"),
    (
        &[
            "controller.quorum.voters",
            "controller.quorum.bootstrap.servers",
            "millrace.peer.secret.files",
            "millrace.metrics.listener",
            "millrace.control.listener",
        ],
        "the operator configures the brokers' internal connections; remove this setting",
    ),
    (
        &["authorizer.class.name", "super.users"],
        "configure ACLs in spec.authorization instead",
    ),
    (
        &[
            "sasl.enabled.mechanisms",
            "ssl.client.auth",
            "ssl.keystore.location",
            "ssl.keystore.key",
            "ssl.keystore.certificate.chain",
            "ssl.truststore.location",
            "ssl.truststore.certificates",
        ],
        "configure TLS and authentication in spec.listeners instead",
    ),
    (
        &["delegation.token.secret.key"],
        "spec.config is not secret; set the variable MILLRACE_DELEGATION_TOKEN_SECRET_KEY from a \
         Secret in spec.template.podOverrides instead",
    ),
    (
        &["millrace.peer.allow.plaintext"],
        "use spec.interBroker.tls instead",
    ),
    (
        &[
            "remote.log.storage.system.enable",
            "millrace.remote.storage.url",
            "millrace.remote.storage.endpoint",
            "millrace.remote.storage.region",
            "millrace.remote.storage.restore.cluster",
            "millrace.remote.storage.restore.url",
            "millrace.remote.storage.restore.at",
            "millrace.remote.storage.restore.take.over",
        ],
        "configure the bucket in spec.tieredStorage instead",
    ),
];

/// Returns the rules for the whole object.
pub fn object() -> Value {
    let name = Rule::invalid(
        "self.metadata.name.size() <= 36 && \
         self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        "metadata.name must consist of at most 36 lowercase letters, digits and dashes, and start \
         with a letter, because Services and pods are named after it",
    );
    rule_set([name, storage_class_rule()])
}

/// Returns the CEL rule that checks a new storage class against the existing volumes, as the status
/// reports them. A class that the edit leaves unchanged always passes, because volumes can also be
/// restored by hand. A smaller size passes too, so that a commit that raised it can be reverted.
fn storage_class_rule() -> Rule {
    // Tests the storage of the node pool whose status is `s`. `if_default` is for an omitted
    // `storage`.
    let storage_is = |root: &str, test: &dyn Fn(&str) -> String, if_default: &str| {
        format!(
            "(has({root}.spec.pools) ? {root}.spec.pools.exists(p, p.name == s.name && {}) : \
             s.name == '{DEFAULT_NODE_POOL}' && (has({root}.spec.storage) ? {} : {if_default}))",
            test("p.storage"),
            test(&format!("{root}.spec.storage")),
        )
    };
    let has_other_class = |storage: &str| {
        format!(
            "(has({storage}.storageClass) && has(s.volumes.storageClass) && \
             {storage}.storageClass != s.volumes.storageClass)"
        )
    };

    let rule = format!(
        "!has(oldSelf.status) || !has(oldSelf.status.pools) || \
         oldSelf.status.pools.all(s, !has(s.volumes) || !{} || {} || !{})",
        storage_is("self", &has_other_class, "false"),
        storage_is("oldSelf", &has_other_class, "false"),
        // Restoring a removed node pool must always be possible, because that cancels its drain.
        storage_is("oldSelf", &|_| "true".to_owned(), "true"),
    );
    let message = "storageClass cannot be changed for existing volumes; restore the previous \
                   value, or add a pool with the new class";
    Rule::forbidden(rule, message).at(".spec")
}

pub fn spec() -> Value {
    let brokers =
        |root: &str| format!("(has({root}.replicas) ? {root}.replicas : {DEFAULT_REPLICAS})");
    let has_implicit_pool = |root: &str| {
        format!("{root}.pools.exists(p, p.name == '{DEFAULT_NODE_POOL}' && p.roles.size() == 2)")
    };
    let total = format!(
        "(has(self.pools) ? self.pools.map(p, 'broker' in p.roles ? p.replicas : 0).sum() : {})",
        brokers("self")
    );
    let replica_settings = list([
        "default.replication.factor",
        "min.insync.replicas",
        "offsets.topic.replication.factor",
        "transaction.state.log.min.isr",
        "transaction.state.log.replication.factor",
    ]);
    let factor = "self.config['default.replication.factor']";
    let in_sync = "self.config['min.insync.replicas']";

    let rules = [
        // The API server fills in the default before it evaluates the rules.
        Rule::forbidden(
            format!(
                "!has(self.pools) || {} == {DEFAULT_REPLICAS}",
                brokers("self")
            ),
            "cannot be set together with spec.pools; set spec.pools[].replicas instead",
        )
        .at(".replicas"),
        Rule::invalid(
            "!has(self.networkPolicy) || !has(self.networkPolicy.enabled) || \
             self.networkPolicy.enabled || !has(self.listeners) || \
             !self.listeners.exists(l, has(l.networkPolicyPeers))",
            "networkPolicyPeers has no effect without a NetworkPolicy; remove it, or set \
             networkPolicy.enabled to true",
        )
        .at(".listeners"),
        Rule::invalid(
            "!has(self.networkPolicy) || !has(self.networkPolicy.enabled) || \
             self.networkPolicy.enabled || !has(self.networkPolicy.metricsPeers)",
            "metricsPeers has no effect without a NetworkPolicy; remove it, or set enabled to true",
        )
        .at(".networkPolicy"),
        Rule::forbidden(
            "!has(self.pools) || !has(self.storage)",
            "cannot be set together with spec.pools; set spec.pools[].storage instead",
        )
        .at(".storage"),
        Rule::invalid(
            "!has(self.pools) || (self.pools.exists(p, 'broker' in p.roles) && \
             self.pools.exists(p, 'controller' in p.roles))",
            "must include a pool with the broker role and a pool with the controller role",
        )
        .at(".pools"),
        // In a switch to node pools, the implicit pool is either listed by name or removed.
        Rule::forbidden(
            format!(
                "!has(self.pools) || has(oldSelf.pools) || \
                 self.pools.all(p, p.name != '{DEFAULT_NODE_POOL}') || {}",
                has_implicit_pool("self")
            ),
            format!("the existing brokers form the pool `{DEFAULT_NODE_POOL}`; give it both roles"),
        )
        .at(".pools"),
        Rule::forbidden(
            format!(
                "!has(oldSelf.pools) || has(self.pools) || {}",
                has_implicit_pool("oldSelf")
            ),
            format!(
                "cannot be removed, because all brokers would be replaced; first add a pool \
                 `{DEFAULT_NODE_POOL}` with both roles"
            ),
        )
        .at(".pools"),
        Rule::invalid(
            format!(
                "!has(self.config) || {replica_settings}.all(n, !(n in self.config) || !{} || \
                 int(self.config[n]) <= {total})",
                is_integer("self.config[n]")
            ),
            "must not exceed the number of brokers",
        )
        .at(".config")
        .listing(&format!(
            "{replica_settings}.filter(n, n in self.config && {} && int(self.config[n]) > {total})",
            is_integer("self.config[n]")
        )),
        Rule::invalid(
            format!(
                "!has(self.config) || !('default.replication.factor' in self.config) || \
                 !('min.insync.replicas' in self.config) || !{} || !{} || int({in_sync}) <= \
                 int({factor})",
                is_integer(factor),
                is_integer(in_sync)
            ),
            "min.insync.replicas must be at most default.replication.factor, or topics will reject \
             writes",
        )
        .at(".config"),
        Rule::invalid(
            "has(self.kerberos) || !has(self.listeners) || !self.listeners.exists(l, \
             has(l.authentication) && l.authentication.type == 'kerberos')",
            "a kerberos listener needs a keytab; set spec.kerberos.secretName",
        )
        .at(".listeners"),
    ];

    let rules = rules.into_iter().chain(gateway::spec());
    rule_set(rules.chain(tiered_storage::spec()))
}

pub fn pool() -> Value {
    rule_set([
        Rule::forbidden(
            "self.roles == oldSelf.roles",
            "cannot be changed; add a pool with the new roles, and remove this one",
        )
        .at(".roles"),
        Rule::forbidden(
            "!has(self.storage) || !has(self.storage.maxSize) || 'broker' in self.roles",
            "only the volumes of brokers grow by themselves; remove maxSize from this pool",
        )
        .at(".storage"),
    ])
}

pub fn pool_name() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^[a-z][a-z0-9]*$')",
        "must consist of lowercase letters and digits and start with a letter, such as `large`",
    )])
}

pub fn storage() -> Value {
    rule_set([
        Rule::invalid(
            "isQuantity(self.size) && quantity(self.size).compareTo(quantity('100Mi')) >= 0",
            "must be a size of at least 100Mi, such as 100Gi",
        )
        .at(".size"),
        Rule::invalid(
            "!has(self.maxSize) || !isQuantity(self.size) || (isQuantity(self.maxSize) && \
             quantity(self.maxSize).compareTo(quantity(self.size)) >= 0)",
            "must be a size that is not below storage.size, such as 1Ti",
        )
        .at(".maxSize"),
    ])
}

pub fn super_users() -> Value {
    rule_set([Rule::invalid(
        "self.all(u, !u.startsWith('User:') && !u.contains(';'))",
        "must be user names without `User:` and without semicolons, such as admin or CN=admin",
    )])
}

pub fn authority() -> Value {
    rule_set([
        Rule::forbidden(
            "!has(self.secretName) || !(has(self.validityDays) || has(self.rotation) || \
             has(self.generateSecretOwnerReference))",
            "validityDays, rotation and generateSecretOwnerReference apply only to a generated CA; \
             remove them, and rotate your own CA by updating its Secret",
        )
        .at(".secretName"),
        Rule::invalid(
            format!(
                "!has(self.renewalDays) || self.renewalDays * 2 <= (has(self.validityDays) ? \
                 self.validityDays : {DEFAULT_VALIDITY_DAYS})"
            ),
            format!(
                "must be at most half of validityDays, which defaults to {DEFAULT_VALIDITY_DAYS}"
            ),
        )
        .at(".renewalDays"),
    ])
}

pub fn resources() -> Value {
    let is_quantity = |value: &str| format!("({} || isQuantity({value}))", is_number(value));
    let quantity = |value: &str| {
        let is_number = is_number(value);
        format!("({is_number} ? quantity('0').add({value}) : quantity({value}))")
    };
    let are_quantities = |root: &str| {
        let is_quantity = is_quantity(&format!("self.{root}[n]"));
        format!("!has(self.{root}) || self.{root}.all(n, {is_quantity})")
    };
    let message = r#"must be quantities, such as cpu: "2" and memory: 4Gi"#;
    let (request, limit) = ("self.requests[n]", "self.limits[n]");
    rule_set([
        Rule::invalid(are_quantities("requests"), message).at(".requests"),
        Rule::invalid(are_quantities("limits"), message).at(".limits"),
        Rule::invalid(
            format!(
                "!has(self.requests) || !has(self.limits) || self.requests.all(n, !(n in \
                 self.limits) || !{} || !{} || {}.compareTo({}) <= 0)",
                is_quantity(request),
                is_quantity(limit),
                quantity(request),
                quantity(limit)
            ),
            "must not exceed the limits, or the pods cannot start",
        )
        .at(".requests"),
    ])
}

pub fn topology_key() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^([a-z0-9.-]+/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')",
        "must be a node label key, such as topology.kubernetes.io/zone",
    )])
}

pub fn image() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^[^ ]+$')",
        "must be an image name, such as registry.example/millrace/broker:0.1.0; omit it to use the \
         operator's default",
    )])
}

pub fn allowed_namespace() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^([*]|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$')",
        r#"must be the name of a namespace, or "*" for all"#,
    )])
}

pub fn name_prefix() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^[a-zA-Z0-9._-]*$')",
        "must be the literal start of a name, without wildcards, such as shop.",
    )])
}

pub fn config() -> Value {
    let rows = || table::broker_settings().filter(|row| !is_operator_managed(row.name));
    // A common mistake is to use a topic setting's name for the cluster-wide default.
    let topic_aliases: Vec<_> = table::TOPIC
        .iter()
        .filter_map(|row| {
            let broker_name = row.synonyms.first()?.name;
            (table::broker_setting(row.name).is_none()).then_some((row.name, broker_name))
        })
        .collect();
    let alias_rules = topic_aliases.iter().map(|(name, broker_name)| {
        settings::forbid(
            [*name],
            &format!(
                "is a topic-level setting; use {broker_name} to set the default for all topics"
            ),
        )
    });
    let setting_names = table::broker_settings().map(|row| row.name);
    let mut known: Vec<&str> = setting_names
        .chain(topic_aliases.iter().map(|(name, _)| *name))
        .collect();
    known.sort_unstable();
    let managed_rules = OPERATOR_MANAGED
        .iter()
        .map(|(names, hint)| settings::forbid(names.iter().copied(), hint));
    rule_set(
        [settings::only_known(&known, "brokers")]
            .into_iter()
            .chain(managed_rules)
            .chain(alias_rules)
            .chain(startup_rules())
            .chain(settings::unsupported(rows()))
            .chain(settings::value_rules(rows())),
    )
}

/// Returns the checks of dynamic settings that a broker makes at startup. Such a setting restarts
/// no broker, so the mistake would otherwise show only when a pod is replaced.
fn startup_rules() -> [Rule; 2] {
    let is_set = |name: &str| {
        format!(
            "'{name}' in self && {}",
            is_integer(&format!("self['{name}']"))
        )
    };
    let retention = "log.retention.ms";
    let (min, max) = (
        "log.cleaner.min.compaction.lag.ms",
        "log.cleaner.max.compaction.lag.ms",
    );
    [
        Rule::invalid(
            format!("!({}) || int(self['{retention}']) != 0", is_set(retention)),
            format!("{retention} of 0 would retain no records; use 1 or more, or -1 for no limit"),
        ),
        Rule::invalid(
            format!(
                "!({} && {}) || int(self['{min}']) <= int(self['{max}'])",
                is_set(min),
                is_set(max)
            ),
            format!("{min} must not exceed {max}"),
        ),
    ]
}

fn is_operator_managed(name: &str) -> bool {
    OPERATOR_MANAGED
        .iter()
        .any(|(names, _)| names.contains(&name))
}

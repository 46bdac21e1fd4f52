//! SASL and authorizer settings.

use super::tls::rejected;
use super::{broker, try_load};
use expect_test::expect;
use millrace_sasl::Mechanism;
use millrace_sasl::kerberos::GssName;
use std::time::Duration;

const LISTENER: &str = "listeners=SASL_PLAINTEXT://:9092";

#[test]
fn value_for_a_mechanism_takes_precedence() {
    let config = broker(&[
        LISTENER,
        "listener.name.sasl_plaintext.sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
        "connections.max.reauth.ms=1000",
        "listener.name.sasl_plaintext.scram-sha-512.connections.max.reauth.ms=0",
    ]);
    let sasl = config.listener_settings["SASL_PLAINTEXT"]
        .sasl
        .clone()
        .expect("SASL is enabled");
    let expected = [
        (Mechanism::ScramSha256, Some(Duration::from_secs(1))),
        (Mechanism::ScramSha512, None),
    ];
    assert_eq!(sasl.mechanisms, expected.into());
}

#[test]
fn empty_list_of_super_users_overrides_another_list() {
    for empty in ["super.users=", "listener.name.plaintext.super.users="] {
        let loaded = try_load("super.users=User:admin", &[], &["node.id=1", empty]);
        let listeners = loaded.expect("valid settings").config.listener_settings;
        assert_eq!(listeners["PLAINTEXT"].super_users, [""; 0], "{empty}");
    }
}

#[test]
fn per_listener_settings_can_come_from_the_environment() {
    let environment = [
        (
            "MILLRACE_LISTENER_NAME_SASL_PLAINTEXT_SASL_ENABLED_MECHANISMS",
            "PLAIN",
        ),
        (
            "MILLRACE_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG",
            "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"b\";",
        ),
    ];
    let loaded = try_load("", &environment, &["node.id=1", LISTENER]).expect("valid settings");
    let sasl = loaded.config.listener_settings["SASL_PLAINTEXT"]
        .sasl
        .clone();
    assert!(!sasl.expect("SASL is enabled").plain_users.is_empty());
}

#[test]
fn default_mechanism_needs_a_principal() {
    rejected(
        &[LISTENER],
        expect![[r#"
            listener.name.sasl_plaintext.gssapi.sasl.jaas.config: missing; GSSAPI, the default of sasl.enabled.mechanisms, needs the broker's principal, as in com.sun.security.auth.module.Krb5LoginModule required keyTab="/etc/kafka.keytab" principal="kafka/host@REALM";
        "#]],
    );
}

fn load_jaas_file(text: &str) -> Result<crate::SaslSettings, String> {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, text).expect("it is writable");
    let option = format!(
        "-Djava.security.auth.login.config={}",
        file.path().display()
    );

    let settings = [
        "node.id=1",
        LISTENER,
        "sasl.enabled.mechanisms=PLAIN,GSSAPI",
    ];
    let loaded = try_load("", &[("KAFKA_OPTS", option.as_str())], &settings)
        .map_err(|errors| errors.to_string())?;
    let listener = &loaded.config.listener_settings["SASL_PLAINTEXT"];
    Ok(listener.sasl.clone().expect("SASL is enabled"))
}

#[test]
fn each_mechanism_takes_its_own_modules_from_the_listeners_section() {
    let text = r#"
        sasl_plaintext.KafkaServer {
            org.apache.kafka.common.security.scram.ScramLoginModule required user_eve="e";
            org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="a";
            com.sun.security.auth.module.Krb5LoginModule required keyTab="/k" principal="k/h@R";
            org.apache.kafka.common.security.plain.PlainLoginModule required user_bob="b";
        };
        KafkaServer {
            org.apache.kafka.common.security.plain.PlainLoginModule required user_tim="t";
        };"#;
    let sasl = load_jaas_file(text).expect("valid settings");
    assert_eq!(
        format!("{:?}", sasl.plain_users),
        r#"PlainUsers(["ann", "bob"])"#
    );

    let kerberos = sasl.kerberos.expect("GSSAPI is enabled");
    assert_eq!(kerberos.server, GssName::Principal("k/h@R".to_owned()));
    assert_eq!(kerberos.keytab.as_deref(), Some("/k"));
}

#[test]
fn leftover_setting_does_not_replace_the_jaas_file() {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, "KafkaServer { M required; };").expect("a writable file");
    let option = format!(
        "-Djava.security.auth.login.config={}",
        file.path().display()
    );

    let loaded = try_load(
        "",
        &[("KAFKA_OPTS", &option)],
        &["sasl.jaas.config=M required;"],
    );
    assert!(loaded.is_err_and(|errors| errors.to_string().contains("remove that setting")));
}

#[test]
fn jaas_file_that_needs_java_is_rejected_without_its_secrets() {
    for (text, expected) in [
        ("KafkaServer { a.Ldap required key=hunter2; };", "only Krb5"),
        (
            "KafkaServer { M required a='${hunter2}'; };",
            "Java property",
        ),
        ("KafkaServer { M required key=hunter2;", "malformed"),
    ] {
        let error = load_jaas_file(text).expect_err(text);
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn mechanism_without_a_source_of_credentials_is_rejected() {
    rejected(
        &[LISTENER, "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER"],
        expect![[r#"
            listener.name.sasl_plaintext.plain.sasl.jaas.config: missing; PLAIN needs its users, as in org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="password";
            listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.jwks.endpoint.url: missing; OAUTHBEARER needs the URL of the issuer's signing keys, because unsigned tokens are never accepted
        "#]],
    );
}

#[test]
fn oauth_needs_an_issuer_and_an_audience_unless_they_are_waived() {
    let mut settings = vec![
        LISTENER,
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url=https://example.com/keys",
    ];
    rejected(
        &settings,
        expect![[r#"
            listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.expected.issuer: missing; set it, or accept any value with sasl.oauthbearer.allow.unverified.issuer=true
            listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.expected.audience: missing; set it, or accept any value with sasl.oauthbearer.allow.unverified.audience=true
        "#]],
    );

    settings.push("sasl.oauthbearer.allow.unverified.issuer=true");
    settings.push("sasl.oauthbearer.allow.unverified.audience=true");
    broker(&settings);
}

#[test]
fn error_in_the_jaas_config_does_not_show_it() {
    rejected(
        &[
            LISTENER,
            "sasl.enabled.mechanisms=PLAIN",
            "sasl.jaas.config=Module required user_a=\"secret",
        ],
        expect![[r#"
            --override: sasl.jaas.config=[hidden]: a quoted value has no closing quote on the same line
        "#]],
    );
}

#[test]
fn foreign_authorizer_and_untyped_super_user_are_rejected() {
    rejected(
        &[
            "authorizer.class.name=com.example.Authorizer",
            "super.users=User:a; b",
        ],
        expect![[r#"
            --override: authorizer.class.name=com.example.Authorizer: expected one of , org.apache.kafka.metadata.authorizer.StandardAuthorizer, kafka.security.authorizer.AclAuthorizer, kafka.security.auth.SimpleAclAuthorizer; use a string
            --override: super.users=User:a; b: "b" has no principal type; write User:b
        "#]],
    );
}

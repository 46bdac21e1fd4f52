//! Tests of the principal rules, and of the exchange on a fake library.

use super::server::KerberosExchange;
use super::*;
use crate::client::SaslClient;
use crate::server::{SaslFailure, SaslStep};
use std::assert_matches;

/// A ticket is the client's principal, after `mutual:` if the server must prove its identity. A
/// signature is the prefix `signed:`.
struct FakeLibrary;

#[derive(Default)]
struct FakeContext {
    principal: String,
    is_established: bool,
}

impl GssLibrary for FakeLibrary {
    fn default_realm(&self) -> Result<String, GssError> {
        Ok("HOME".to_owned())
    }

    fn server_context(&self, _: &GssName) -> Result<Box<dyn GssContext>, GssError> {
        Ok(Box::<FakeContext>::default())
    }

    fn client_context(
        &self,
        _: Option<&GssName>,
        _: &GssName,
    ) -> Result<Box<dyn GssContext>, GssError> {
        Ok(Box::<FakeContext>::default())
    }
}

impl GssContext for FakeContext {
    fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, GssError> {
        let token = str::from_utf8(token).expect("text");
        self.principal = token.trim_start_matches("mutual:").to_owned();
        self.is_established = !token.is_empty();

        let response = match token {
            "" => "mutual:alice@HOME",
            _ if token.starts_with("mutual:") => "proof",
            _ => "",
        };
        Ok(response.into())
    }

    fn is_established(&self) -> bool {
        self.is_established
    }

    fn client_principal(&self) -> Result<String, GssError> {
        Ok(self.principal.clone())
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        Ok([b"signed:".as_slice(), message].concat())
    }

    fn verify(&mut self, token: &[u8]) -> Result<Vec<u8>, GssError> {
        let message = token.strip_prefix(b"signed:").map(<[u8]>::to_vec);
        message.ok_or_else(|| GssError::new("wrong signature"))
    }
}

fn parse(rules: &str) -> Result<PrincipalRules, String> {
    PrincipalRules::parse(rules.split(',').map(str::to_owned).collect())
}

async fn start(ticket: &[u8]) -> Result<(KerberosExchange, SaslStep), SaslFailure> {
    install(&FakeLibrary);
    let settings = KerberosSettings {
        server: GssName::Service("kafka".to_owned()),
        keytab: None,
        rules: parse("DEFAULT").expect("valid rules"),
    };
    let acceptor = KerberosAcceptor::new(settings).expect("a library is installed");
    KerberosExchange::start(ticket, Some(&acceptor)).await
}

#[tokio::test]
async fn client_and_server_authenticate_each_other() {
    install(&FakeLibrary);
    let login = KerberosLogin {
        service: "kafka".to_owned(),
        principal: None,
    };
    let (mut client, ticket) = SaslClient::kerberos(&login, "host")
        .await
        .expect("a ticket");

    let (mut server, mut step) = start(&ticket).await.expect("a valid ticket");
    while let SaslStep::Challenge(challenge) = &step {
        let message = client.step(challenge).expect("a valid challenge");
        step = server.step(&message.expect("a message")).expect("accepted");
    }

    assert_matches!(step, SaslStep::Complete { user, .. } if user == "alice");
    assert_eq!(client.step(&[]), Ok(None));
}

#[tokio::test]
async fn login_needs_a_signed_selection_and_ignores_the_authorization_id() {
    for (selection, is_accepted) in [
        ("signed:\x01\0\0\0admin", true),
        ("signed:\x04\0\0\0", false),
        ("signed:\x01", false),
        ("\x01\0\0\0", false),
        ("", false),
    ] {
        let (mut server, offer) = start(b"bob/host@HOME").await.expect("a valid ticket");
        assert_eq!(offer, SaslStep::Challenge(b"signed:\x01\0\0\0".to_vec()));

        match server.step(selection.as_bytes()) {
            Ok(SaslStep::Complete { user, .. }) => assert!(is_accepted && user == "bob"),
            other => assert!(!is_accepted && other.is_err(), "{selection:?}"),
        }
    }
}

#[tokio::test]
async fn incomplete_context_and_foreign_realm_are_rejected() {
    for (ticket, reason) in [("", "no usable ticket"), ("alice@OTHER", "no rule")] {
        let failure = start(ticket.as_bytes()).await.err().expect("a failure");
        assert!(failure.reason.contains(reason), "{failure:?}");
    }
}

#[test]
fn first_matching_rule_gives_the_user_name() {
    let sales = "RULE:[2:$1@$0](.*@SALES)s/@.*///L,DEFAULT";
    for (rules, principal, expected) in [
        (sales, "Web/host@SALES", Some("web")),
        (sales, "Web/host@HOME", Some("Web")),
        (sales, "Web@SALES", None),
        (sales, "Web/host@SALES.EVIL", None),
        ("RULE:[2:$2-$1]/U", "a/b@X", Some("B-A")),
        ("RULE:[1:$1]s/a/o/", "banana@X", Some("bonana")),
        ("RULE:[1:$1]s/a/o/g", "banana@X", Some("bonono")),
        (r"RULE:[1:$1]s/app\.(.*)/$1/L", "app.Pay@X", Some("pay")),
        ("RULE:[1:$1@$0],DEFAULT", "alice@HOME", None),
        ("RULE:[1:$1]s/.*//", "alice@HOME", None),
        ("RULE:[1:$1]", r"admin\@HOME@OTHER", None),
        ("DEFAULT", "a/b/c@HOME", None),
        ("DEFAULT", "alice", None),
        ("DEFAULT", "WELLKNOWN/ANONYMOUS@HOME", None),
    ] {
        let name = parse(rules).expect(rules).user_name(principal, "HOME");
        assert_eq!(name.ok().as_deref(), expected, "{rules} on {principal}");
    }
}

#[test]
fn malformed_rules_are_rejected() {
    for rule in [
        "default",
        "DEFAULT/L",
        "RULE:[1:$2]",
        "RULE:[:$1]",
        "RULE:[1:$1](a",
        "RULE:[1:$1]([)",
        "RULE:[1:$1]s/a/b",
        "RULE:[1:$1]/LU",
    ] {
        assert!(parse(rule).is_err(), "{rule}");
    }
}

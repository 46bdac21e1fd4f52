//! Fuzzes both sides of every SASL mechanism, and the JAAS parser. No message may cause a panic,
//! and no login may succeed without the password.
//!
//! The first byte selects the code under test, and the rest is the message. Later messages of SCRAM
//! depend on random nonces, so `$` in such a message is replaced with the expected nonce.

use millrace_sasl::client::SaslClient;
use millrace_sasl::plain::PlainUsers;
use millrace_sasl::scram::{MIN_ITERATIONS, ScramCredential, ScramMechanism};
use millrace_sasl::server::{SaslFailure, SaslServer, SaslStep};
use millrace_sasl::test_util::FixedCredentials;
use millrace_sasl::{Mechanism, jaas, oauth};
use std::sync::LazyLock;
use std::task::{Context, Poll, Waker};

static USERS: LazyLock<FixedCredentials> = LazyLock::new(|| {
    let module = jaas::parse("M required user_alice=secret;").expect("valid JAAS");
    let scram = ScramMechanism::ALL.map(|mechanism| {
        let credential = ScramCredential::from_password(mechanism, "secret", MIN_ITERATIONS);
        ((mechanism, "alice".to_owned()), credential)
    });
    FixedCredentials {
        plain: PlainUsers::from_jaas(&module),
        scram: scram.into(),
        validator: None,
    }
});

pub fn run(input: &[u8]) -> bool {
    let Some((selector, message)) = input.split_first() else {
        return false;
    };
    let scram = ScramMechanism::ALL[usize::from(selector >> 7)];
    match selector % 8 {
        0 => jaas_entry(message),
        1 => plain_login(message),
        2 => first_message(Mechanism::OAuthBearer, message),
        3 => first_message(scram.into(), message),
        4 => scram_final_message(scram, message),
        5 => scram_challenges(scram, message),
        6 => respond(SaslClient::plain("alice", "secret").0, message),
        _ => respond(
            SaslClient::oauth("token", &oauth::Extensions::default()).0,
            message,
        ),
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        "\x00a.B required /* c */ user=alice password=\"a\\\"\\101\" x='y'; // d",
        "\x01alice\0alice\0secret",
        "\x02n,a=alice,\x01auth=Bearer eyJhbGciOiJSUzI1NiJ9.e30.AA\x01a=b\x01\x01",
        "\x03n,a=a=2Cb,n=a=2Cb,r=nonce,tokenauth=false",
        "\x04c=biws,r=$,x=y,p=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
        "\x05r=$server,s=c2FsdA==,i=4096\nv=AAAA",
        "\x06",
        "\x07{\"status\":\"invalid_token\"}",
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

fn step(server: &mut SaslServer, message: &[u8]) -> Result<SaslStep, SaslFailure> {
    let future = std::pin::pin!(server.step(message, &*USERS));
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("a step waits only for a token validator"),
    }
}

/// Replaces `$` with the nonce of a SCRAM message.
fn with_nonce(template: &[u8], message: &[u8]) -> Vec<u8> {
    let mut fields = message.split(|&byte| byte == b',');
    let nonce = fields.find_map(|field| field.strip_prefix(b"r="));
    let parts: Vec<_> = template.splitn(3, |&byte| byte == b'$').collect();
    parts.join(nonce.expect("the message has a nonce"))
}

fn jaas_entry(text: &[u8]) -> bool {
    let Ok(module) = jaas::parse(&String::from_utf8_lossy(text)) else {
        return false;
    };
    let quote = |text: &str| {
        let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
        format!("\"{}\"", escaped.replace('\n', "\\n").replace('\r', "\\r"))
    };
    let mut text = format!("{} required", quote(&module.class));
    for (name, value) in &module.options {
        text += &format!(" {}={}", quote(name), quote(value));
    }
    assert_eq!(jaas::parse(&(text + ";")), Ok(module));
    true
}

fn plain_login(message: &[u8]) -> bool {
    let is_accepted = step(&mut SaslServer::new(Mechanism::Plain), message).is_ok();
    let is_valid = matches!(message, b"\0alice\0secret" | b"alice\0alice\0secret");
    assert_eq!(is_accepted, is_valid);
    is_accepted
}

fn first_message(mechanism: Mechanism, message: &[u8]) -> bool {
    let mut server = SaslServer::new(mechanism);
    let result = step(&mut server, message);
    assert!(!matches!(result, Ok(SaslStep::Complete { .. })));
    assert!(step(&mut server, message).is_err());
    result.is_ok()
}

/// Returns whether the message got as far as the check of the proof.
fn scram_final_message(mechanism: ScramMechanism, template: &[u8]) -> bool {
    let mut server = SaslServer::new(mechanism.into());
    let Ok(SaslStep::Challenge(challenge)) = step(&mut server, b"n,,n=alice,r=client") else {
        panic!("the first message is valid");
    };
    let result = step(&mut server, &with_nonce(template, &challenge));
    result.expect_err("the proof cannot be guessed").reason == "wrong password"
}

/// The input holds the server's two messages on separate lines.
fn scram_challenges(mechanism: ScramMechanism, input: &[u8]) -> bool {
    let (mut client, first) = SaslClient::scram(mechanism, "alice", "secret");
    let mut lines = input.splitn(2, |&byte| byte == b'\n');
    let result = client.step(&with_nonce(lines.next().unwrap_or_default(), &first));
    assert_ne!(result, Ok(None));
    assert!(client.step(lines.next().unwrap_or_default()).is_err());
    result.is_ok()
}

fn respond(mut client: SaslClient, response: &[u8]) -> bool {
    let result = client.step(response);
    assert_eq!(result == Ok(None), response.is_empty());
    assert!(client.step(response).is_err());
    result.is_ok()
}

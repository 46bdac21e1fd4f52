//! Delegation tokens under commands that are repeated, or that race with each other.

use super::*;

fn renew(id: &str, now_ms: i64) -> MetadataCommand {
    MetadataCommand::ChangeTokens(TokenCommand::SetExpiry {
        id: id.to_owned(),
        expiry_ms: now_ms + 100,
        now_ms,
    })
}

#[test]
fn renewal_restores_neither_an_expired_nor_a_revoked_token() {
    let mut controller = TestController::upgraded(1);
    controller.submit(by("a", create_token("t"))).unwrap();
    let rejection = controller.submit(renew("t", 100)).unwrap_err();
    assert_eq!(rejection, MetadataRejection::TokenExpired);

    let revoke = MetadataCommand::ChangeTokens(TokenCommand::Revoke("t".to_owned()));
    controller.propose(revoke).unwrap();
    let rejection = controller.propose(renew("t", 50)).unwrap_err();
    assert_eq!(rejection, MetadataRejection::UnknownToken);

    controller.commit();
    assert_eq!(controller.image().owners, Owners::default());
    assert_eq!(controller.image().usage.bytes(), 0);
}

#[test]
fn renewal_survives_a_repeated_creation_and_the_removal_of_expired_tokens() {
    let mut controller = TestController::upgraded(1);
    for command in [
        create_token("renewed"),
        create_token("expired"),
        renew("renewed", 50),
        create_token("renewed"),
        MetadataCommand::ChangeTokens(TokenCommand::RemoveExpired { now_ms: 100 }),
    ] {
        controller.submit(command).unwrap();
    }

    let restored = controller.restored();
    assert_eq!(restored.tokens.get("renewed").unwrap().expiry_ms, 150);
    assert_eq!(restored.tokens.get("expired"), None);
    assert_eq!(restored.usage, controller.image().usage);
}

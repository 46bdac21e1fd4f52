"""The SASL state machine, SASL/PLAIN, and session lifetimes (KIP-368)."""

import time

from ..cases import Case, closes_connections, differential
from ..errors import codes
from .conversation import (
    AUTHENTICATED,
    FAILED,
    ILLEGAL_STATE,
    UNSUPPORTED,
    Conversation,
    salted_password,
)
from .sandbox import Sandbox, plain_token
from .settings import SESSION_LIFETIME_S

ALICE = plain_token("alice")


@differential
def test_sasl_states(broker):
    Sandbox(broker)

    def new():
        return Conversation(broker)

    def versions(conversation, name="differential"):
        return conversation.request(
            "ApiVersions", 3, ClientSoftwareName=name, ClientSoftwareVersion="1"
        )

    def case(name, conversation, expected):
        return Case(f"SASL: {name}", conversation.finish(), expected)

    for version in broker.versions("SaslAuthenticate"):
        yield case(
            f"PLAIN with SaslAuthenticate v{version}", new().plain(version=version), AUTHENTICATED
        )
    yield case("a super user", new().plain("admin"), [])
    yield case("ApiVersions first", versions(new()).plain(), AUTHENTICATED)
    yield case("ApiVersions twice", versions(versions(new())).plain(), [])
    expected = codes("INVALID_REQUEST") + AUTHENTICATED
    yield case("ApiVersions after an invalid one", versions(versions(new(), "?")).plain(), expected)
    future = broker.protocol.header(18, 99, flexible=True) + b"\1\1\0"
    conversation = new().exchange(
        "ApiVersions", future, lambda data: broker.protocol.decode_response("ApiVersions", 0, data)
    )
    expected = codes("UNSUPPORTED_VERSION") + AUTHENTICATED
    yield case("ApiVersions after a future version", versions(conversation).plain(), expected)

    steps = {}
    for api in broker.protocol.keys:
        is_removed = broker.protocol.messages[api + "Request"]["validVersions"] == "none"
        if not is_removed and api not in ("ApiVersions", "SaslHandshake") and broker.versions(api):
            steps[api] = new().request(api, broker.versions(api)[-1]).finish()
    yield Case("SASL: every other API before the handshake", steps, [])
    yield case("a token without a handshake", new().raw(ALICE), [])

    for mechanism in ("NO-SUCH", "", "plain", "GSSAPI", "OAUTHBEARER"):
        yield case(f"mechanism '{mechanism}'", new().handshake(mechanism).plain(), UNSUPPORTED)
    yield case("an unknown mechanism in v0", new().handshake("NO-SUCH", 0), UNSUPPORTED)
    conversation = Conversation(broker, "EXPIRING").handshake("SCRAM-SHA-512")
    yield case("a mechanism of another listener", conversation, UNSUPPORTED)
    yield case("a second handshake", new().handshake().handshake(), ILLEGAL_STATE)
    yield case("ApiVersions after the handshake", versions(new().handshake()), ILLEGAL_STATE)
    conversation = new().handshake().request("ListGroups", 0)
    yield case("another API after the handshake", conversation, ILLEGAL_STATE)
    yield case("a raw token after handshake v1", new().handshake().raw(ALICE), [])

    yield case(
        "a raw token after handshake v0", new().handshake(version=0).raw(ALICE), AUTHENTICATED
    )
    yield case("a wrong raw token", new().handshake(version=0).raw(ALICE + b"x"), [])
    conversation = new().handshake(version=0).authenticate(ALICE)
    yield case("SaslAuthenticate after handshake v0", conversation, [])

    for name, token, expected in (
        ("the user as the authorization id", b"alice" + ALICE, AUTHENTICATED),
        ("another authorization id", b"admin" + ALICE, FAILED),
        ("a wrong password", b"\0alice\0bob-password", FAILED),
        ("a prefix of the password", ALICE[:-1], FAILED),
        ("an empty password", b"\0alice\0", FAILED),
        ("an unknown user", plain_token("mallory"), FAILED),
        ("a user name in another case", b"\0Alice\0alice-password", FAILED),
        ("an empty user", b"\0\0alice-password", FAILED),
        ("two fields", ALICE[1:], FAILED),
        ("four fields", ALICE + b"\0", FAILED),
        ("an empty token", b"", FAILED),
        ("invalid UTF-8", b"\0\xff\0\xff", FAILED),
    ):
        yield case(f"PLAIN with {name}", new().handshake().authenticate(token), expected)
    conversation = new().handshake().authenticate(b"").authenticate(ALICE)
    yield case("a second attempt after a failure", conversation, FAILED)
    yield case("a token of 1 MB", new().handshake().authenticate(bytes(2**20)), [])

    conversation = new().plain().plain("admin")
    yield case(
        "a second login without a session lifetime", conversation, ILLEGAL_STATE + AUTHENTICATED
    )
    conversation = Conversation(broker, "PLAINTEXT").plain()
    yield case("a login on a PLAINTEXT listener", conversation, ILLEGAL_STATE)


@closes_connections("authentication has failed|session has expired|during a SASL exchange")
@differential
def test_sasl_sessions(broker):
    sandbox = Sandbox(broker)
    salted = salted_password("SCRAM-SHA-256", "alice-password", b"salt", 4096)
    alice = {"Name": "alice", "Mechanism": 1}
    credential = {**alice, "Iterations": 4096, "Salt": b"salt", "SaltedPassword": salted}
    sandbox.prepare("AlterUserScramCredentials", 0, {"Upsertions": [credential]})
    sandbox.admin.wait_for_metadata()

    def new():
        return Conversation(broker, "EXPIRING")

    def case(name, conversation, expected):
        return Case(f"SASL, with a session lifetime: {name}", conversation.finish(), expected)

    yield case("a login", new().plain(), AUTHENTICATED)
    yield case("re-authentication", new().plain().plain(), AUTHENTICATED)
    yield case("re-authentication as another user", new().plain().plain("admin"), FAILED)
    conversation = new().plain().handshake().authenticate(ALICE + b"x")
    yield case("re-authentication with a wrong password", conversation, FAILED)
    conversation = new().plain().scram("SCRAM-SHA-256", "alice", "alice-password")
    yield case("re-authentication with another mechanism", conversation, [])
    sandbox.prepare("AlterUserScramCredentials", 0, {"Deletions": [alice]})
    conversation = new().plain().handshake("NO-SUCH")
    yield case("re-authentication with an unknown mechanism", conversation, [])
    conversation = new().plain().handshake().request("ListGroups", 0)
    yield case("another API during re-authentication", conversation, ILLEGAL_STATE)
    conversation = new().plain().authenticate(ALICE)
    yield case("SaslAuthenticate without a handshake", conversation, ILLEGAL_STATE + AUTHENTICATED)
    conversation = new().plain().plain().plain()
    yield case("two re-authentications in a second", conversation, ILLEGAL_STATE + AUTHENTICATED)

    current, old, raw = new().plain(), new().plain(version=0), new().handshake(version=0).raw(ALICE)
    renewed = new().plain()
    # The expiry cannot be polled for, because the first request after it closes the connection.
    time.sleep(SESSION_LIFETIME_S + 0.2)
    yield case("a request after the expiry", current, [])
    yield case("a request after the expiry, with SaslAuthenticate v0", old, [])
    yield case("a request after the expiry, with a raw token", raw, [])
    yield case("re-authentication after the expiry", renewed.plain(), AUTHENTICATED)

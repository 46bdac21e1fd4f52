"""The APIs for delegation tokens, and logins with the tokens that they issue."""

import base64
import hmac
import time

from ..cases import Case, cases_of, differential
from ..errors import codes, succeeded
from .acls import acl
from .conversation import AUTHENTICATED, FAILED, SCRAM_HASHES, Conversation
from .matrix import ANYONE, Matrix, covers
from .sandbox import Client, Sandbox
from .settings import TOKEN_KEY

CREATE, RENEW = "CreateDelegationToken", "RenewDelegationToken"
EXPIRE, DESCRIBE = "ExpireDelegationToken", "DescribeDelegationToken"
PERIODS = {RENEW: "RenewPeriodMs", EXPIRE: "ExpiryTimePeriodMs"}
HOUR_MS = 3_600_000


def users(*names, kind="User"):
    return [{"PrincipalType": kind, "PrincipalName": name} for name in names]


def owned_by(name):
    return {"OwnerPrincipalType": "User", "OwnerPrincipalName": name}


def portable(response):
    """Replaces times with hours from now, and a token's ID and secret with their properties."""
    fields = dict(response)
    for name, value in response.items():
        if "Timestamp" in name and value > 0:
            fields[name] = f"in {round((value - time.time() * 1000) / HOUR_MS)} hours"
    if token_id := response.get("TokenId"):
        expected = hmac.digest(TOKEN_KEY.encode(), token_id.encode(), "sha512")
        fields |= {"TokenId": len(token_id), "Hmac": response["Hmac"] == expected}
    if "Tokens" in response:
        fields["Tokens"] = [portable(token) for token in response["Tokens"]]
    return fields


def issue(sandbox, owner, *renewers):
    token = sandbox.prepare(CREATE, 3, owned_by(owner) | {"Renewers": users(*renewers)})
    sandbox.admin.wait_for_metadata()
    return token


@differential
@covers(CREATE, RENEW, EXPIRE, DESCRIBE)
def test_token_rights(broker):
    matrix = Matrix(broker)
    owner = matrix.name("owner")
    token = issue(matrix, owner)

    yield from matrix.cases(
        DESCRIBE,
        "another user's token",
        {"Owners": users(owner)},
        "User:DescribeTokens",
        view=portable,
        allowed=lambda response: response["Tokens"],
    )

    def own_token(_version, _client):
        # Kafka derives the SCRAM credentials of each token after its response, and falls behind.
        matrix.admin.wait_for_metadata()
        return {}

    options = {"view": portable, "allowed": succeeded}
    yield from matrix.cases(CREATE, "for the caller", own_token, ANYONE, **options)
    yield from matrix.cases(
        CREATE, "for another user", owned_by(owner), "User:CreateTokens", only=[3], **options
    )
    for api, period in PERIODS.items():
        body = {"Hmac": token["Hmac"], period: HOUR_MS}
        for case in matrix.cases(api, "another user's token", body, None, **options):
            # Not even the super user who has requested the token is allowed.
            yield case._replace(expected=[])


@differential
def test_token_acls(broker):
    sandbox, alice = Sandbox(broker), Client(broker, "alice")
    owner, renewer = sandbox.name("owner"), sandbox.name("renewer")
    token = issue(sandbox, owner, renewer)

    for grant, resource in (
        ("DelegationToken:Describe", token["TokenId"]),
        ("User:DescribeTokens", f"User:{owner}"),
        ("User:CreateTokens", f"User:{owner}"),
    ):
        sandbox.set_acls([acl(grant, resource)])
        may_create = grant == "User:CreateTokens"

        listed = sandbox.compared(alice, DESCRIBE, 3, {"Owners": users(renewer)})
        assert bool(listed["Tokens"]) != may_create
        yield Case(f"{DESCRIBE} v3: with {grant}", portable(listed), [])

        created = sandbox.compared(alice, CREATE, 3, owned_by(owner))
        expected = [] if may_create else codes("DELEGATION_TOKEN_AUTHORIZATION_FAILED")
        yield Case(f"{CREATE} v3: with {grant}", portable(created), expected)


@differential
def test_token_lifetimes(broker):
    sandbox, bob = Sandbox(broker), Client(broker, "bob")
    secret = {"Hmac": issue(sandbox, "alice", "bob")["Hmac"]}

    def case(api, name, body, *errors, client=bob):
        response = portable(sandbox.compared(client, api, 2, body))
        sandbox.admin.wait_for_metadata()
        return cases_of(f"{api} v2")(name, response, *errors)

    for hours in (-1, 0, 2, 48, 1000):
        yield case(CREATE, f"{hours} hours", {"MaxLifetimeMs": hours * HOUR_MS})
        yield case(RENEW, f"{hours} hours", secret | {PERIODS[RENEW]: hours * HOUR_MS})
    for hours in (2, 48, 1000, 0):
        yield case(EXPIRE, f"{hours} hours", secret | {PERIODS[EXPIRE]: hours * HOUR_MS})

    for api in PERIODS:
        yield case(api, "an expired token", secret, "DELEGATION_TOKEN_EXPIRED")
    yield case(EXPIRE, "revoking an expired token", secret | {PERIODS[EXPIRE]: -1})
    for api in PERIODS:
        yield case(api, "a revoked token", secret, "DELEGATION_TOKEN_NOT_FOUND")

    group = users("bob", kind="Group")
    yield case(CREATE, "a group as renewer", {"Renewers": group}, "INVALID_PRINCIPAL_TYPE")
    yield case(DESCRIBE, "a group as owner", {"Owners": group})
    yield case(DESCRIBE, "an empty list", {"Owners": []})
    for api, body in ((CREATE, {}), (RENEW, secret), (EXPIRE, secret), (DESCRIBE, {})):
        yield case(api, "no login", body, "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", client=broker)


@differential
def test_token_logins(broker):
    sandbox = Sandbox(broker)
    token = issue(sandbox, "alice", "admin")

    def login(name, expected, token=token, mechanism="SCRAM-SHA-256", api=None):
        password = base64.b64encode(token["Hmac"]).decode()
        conversation = Conversation(broker)
        conversation.scram(mechanism, token["TokenId"], password, extensions=",tokenauth=true")
        if api:
            conversation.request(api, 2)

        steps = conversation.finish()
        for step in steps.values():
            if isinstance(step, dict) and "SessionLifetimeMs" in step:
                step["SessionLifetimeHours"] = round(step.pop("SessionLifetimeMs") / HOUR_MS)
        return Case(f"{mechanism}: {name}", steps, expected)

    for mechanism in SCRAM_HASHES:
        yield login("a token", AUTHENTICATED, mechanism=mechanism)
    yield login("a super user's token", [], issue(sandbox, "admin"))
    yield login("a wrong secret", FAILED, token | {"Hmac": b"wrong"})
    for api in (CREATE, RENEW, EXPIRE, DESCRIBE):
        expected = codes("DELEGATION_TOKEN_REQUEST_NOT_ALLOWED") + AUTHENTICATED
        yield login(f"{api} with a token", expected, api=api)

    sandbox.prepare(EXPIRE, 2, {"Hmac": token["Hmac"], PERIODS[EXPIRE]: -1})
    sandbox.admin.wait_for_metadata()
    yield login("a revoked token", FAILED)

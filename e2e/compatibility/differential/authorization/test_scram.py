"""The SCRAM credential APIs, and logins with the credentials that they store."""

from ..cases import Case, differential
from ..errors import codes
from .conversation import (
    AUTHENTICATED,
    FAILED,
    SCRAM_HASHES,
    UNSUPPORTED,
    Conversation,
    salted_password,
)
from .matrix import Matrix, covers
from .sandbox import Sandbox

ALTER, DESCRIBE = "AlterUserScramCredentials", "DescribeUserScramCredentials"
SHA256, SHA512 = 1, 2
MECHANISMS = dict(zip((SHA256, SHA512), SCRAM_HASHES))
UNACCEPTABLE, DUPLICATE = codes("UNACCEPTABLE_CREDENTIAL"), codes("DUPLICATE_RESOURCE")
NOT_FOUND = codes("RESOURCE_NOT_FOUND")


def upsertion(user, mechanism=SHA256, password="password", iterations=4096):
    salted = salted_password(MECHANISMS[mechanism], password, b"salt", iterations)
    fields = {"Iterations": iterations, "Salt": b"salt", "SaltedPassword": salted}
    return {"Name": user, "Mechanism": mechanism, **fields}


def deletion(user, mechanism=SHA256):
    return {"Name": user, "Mechanism": mechanism}


def users(*names):
    return {"Users": [{"Name": name} for name in names]}


@differential
@covers("AlterUserScramCredentials", "DescribeUserScramCredentials")
def test_scram_rights(broker):
    matrix = Matrix(broker)
    matrix.prepare(ALTER, 0, {"Upsertions": [upsertion(matrix.name("existing"))]})

    def alter(_, client):
        new = upsertion(matrix.name(f"user{client.index}"))
        return {"Upsertions": [new], "Deletions": [deletion(matrix.name("missing"))]}

    yield from matrix.cases(ALTER, "an upsertion and a deletion", alter, "Cluster:Alter")
    matrix.admin.wait_for_metadata()
    body = users(matrix.name("existing"), matrix.name("missing"))
    yield from matrix.cases(DESCRIBE, "an existing and a missing user", body, "Cluster:Describe")
    yield from matrix.cases(DESCRIBE, "all users", users(), "Cluster:Describe")


@differential
def test_scram_credentials(broker):
    sandbox = Sandbox(broker)
    user, other, escaped = sandbox.name("user"), sandbox.name("other"), sandbox.name("a=b,c")
    valid, both = upsertion(user), sandbox.name("both")

    for name, upsertions, deletions, expected in (
        ("an empty request", [], [], []),
        ("an empty name", [upsertion("")], [], UNACCEPTABLE),
        ("mechanism 0", [valid | {"Mechanism": 0}], [], UNSUPPORTED),
        ("mechanism 3", [valid | {"Mechanism": 3}], [], UNSUPPORTED),
        ("an empty name and mechanism 0", [valid | {"Name": "", "Mechanism": 0}], [], UNACCEPTABLE),
        *(
            (f"{n} iterations", [valid | {"Iterations": n}], [], UNACCEPTABLE)
            for n in (-1, 4095, 16385)
        ),
        ("an empty salted password", [valid | {"SaltedPassword": b""}], [], None),
        ("the same upsertion twice", [valid, valid], [], DUPLICATE),
        ("two mechanisms for one user", [upsertion(both), upsertion(both, SHA512)], [], DUPLICATE),
        ("an invalid and a valid upsertion", [valid | {"Iterations": 1}, valid], [], UNACCEPTABLE),
        ("the deletion of a missing user", [], [deletion(user)], NOT_FOUND),
        ("a deletion with an empty name", [], [deletion("")], UNACCEPTABLE),
        ("a deletion with mechanism 0", [], [deletion(user, 0)], UNSUPPORTED),
        ("a failed deletion and an upsertion", [valid], [deletion(user)], NOT_FOUND),
        ("a valid and an invalid user", [valid, upsertion(other, iterations=1)], [], UNACCEPTABLE),
        ("16384 iterations", [upsertion(user, iterations=16384)], [], []),
        ("the deletion of a missing mechanism", [], [deletion(user, SHA512)], NOT_FOUND),
        ("the same deletion twice", [], [deletion(user)] * 2, DUPLICATE),
        ("a deletion and an upsertion", [upsertion(user, SHA512)], [deletion(user)], DUPLICATE),
        ("a second mechanism", [upsertion(user, SHA512), upsertion(escaped)], [], []),
        ("an empty salt", [upsertion(other) | {"Salt": b""}], [], []),
        ("a short salted password", [upsertion(other) | {"SaltedPassword": b"x"}], [], []),
    ):
        body = {"Upsertions": upsertions, "Deletions": deletions}
        yield Case(f"{ALTER} v0: {name}", sandbox.compared(sandbox.admin, ALTER, 0, body), expected)
        yield sandbox.state(f"{ALTER} v0: {name}, the user afterwards", DESCRIBE, 0, users(user))

    sandbox.send(sandbox.admin, ALTER, 0, {"Deletions": [deletion(both)]})
    sandbox.send(sandbox.admin, ALTER, 0, {"Deletions": [deletion(both, SHA512)]})
    sandbox.prepare(ALTER, 0, {"Upsertions": [upsertion(other)]})
    sandbox.admin.wait_for_metadata()
    for name, body, expected in (
        ("a null list", {"Users": None}, []),
        ("a duplicate", users(user, user, other), DUPLICATE),
        ("an empty name", users(""), NOT_FOUND),
    ):
        yield Case(
            f"{DESCRIBE} v0: {name}", sandbox.compared(sandbox.admin, DESCRIBE, 0, body), expected
        )

    def login(name, expected, mechanism=SHA256, user=user, password="password", **options):
        conversation = Conversation(broker)
        conversation.scram(MECHANISMS[mechanism], user, password, **options)
        return Case(f"{MECHANISMS[mechanism]}: {name}", conversation.finish(), expected)

    for mechanism in MECHANISMS:
        yield login("a login", AUTHENTICATED, mechanism)
        yield login("a wrong password", FAILED, mechanism, password="wrong")
    yield login("raw tokens", AUTHENTICATED, raw=True)
    yield login("a name with escaped characters", AUTHENTICATED, user=escaped)
    yield login("another nonce", FAILED, nonce="clientnonceother")
    yield login("an unknown user", FAILED, user=sandbox.name("missing"))
    yield login("a user of another mechanism", FAILED, SHA512, other)
    sandbox.prepare(
        ALTER, 0, {"Upsertions": [upsertion(user, password="new")], "Deletions": [deletion(other)]}
    )
    sandbox.admin.wait_for_metadata()
    yield login("a changed password", AUTHENTICATED, password="new")
    yield login("the previous password", FAILED)
    yield login("an unknown user, after its deletion", FAILED, user=other)

"""Sends a request as each of many principals, whose names list their grants.

A principal such as `Group:Read+Topic:Describe` has these rights on all resources whose label starts
with `granted`. Only the super user has rights on the `hidden` ones.
"""

import functools

from ..cases import ByPrincipal, Case
from ..errors import codes, error_codes
from .acls import CLUSTER_NAME, LITERAL, OPERATIONS, PREFIXED, acl
from .sandbox import Client, Sandbox

SUPER_USER, NO_RIGHTS = "super user", "no rights"
TYPES = ("Topic", "Group", "TransactionalId", "Cluster")
EVERYTHING = "+".join(f"{resource_type}:All" for resource_type in TYPES)
PRINCIPALS = (
    SUPER_USER,
    NO_RIGHTS,
    *(f"{t}:{operation}" for t in TYPES for operation in list(OPERATIONS)[1:12]),
    "Topic:Create+Topic:Describe",
    "Topic:Create+Topic:DescribeConfigs",
    "Cluster:Create+Topic:Describe",
    "Cluster:Create+Topic:DescribeConfigs",
    "Group:Describe+Topic:Describe",
    "Group:Read+Topic:Describe",
    "Group:Read+Topic:Read",
    "Group:Delete+Topic:Describe",
    "Group:Delete+Topic:Read",
    "TransactionalId:Describe+Topic:Describe",
    "TransactionalId:Write+Topic:Describe",
    "TransactionalId:Write+Topic:Write",
    "TransactionalId:Write+Group:Describe",
    "TransactionalId:Write+Group:Read",
    "TransactionalId:Write+Group:Read+Topic:Describe",
    "TransactionalId:Write+Group:Read+Topic:Read",
    "Topic:All+Group:All+!Topic:Describe",
    "Topic:All+Group:All+!Topic:Read+!Topic:Write",
    "Topic:All+Group:All+Cluster:All+!Group:Describe+!Cluster:Describe",
    EVERYTHING,
)
IMPLIED_BY = {
    "Describe": ("Read", "Write", "Delete", "Alter"),
    "DescribeConfigs": ("AlterConfigs",),
}
DENIALS = codes(
    "TOPIC_AUTHORIZATION_FAILED",
    "GROUP_AUTHORIZATION_FAILED",
    "CLUSTER_AUTHORIZATION_FAILED",
    "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
)
ANYONE = ""
ONE = ("granted",)
MIXED = ("hidden", "granted", "hidden-missing", "granted-missing")


def has_right(principal, right):
    resource_type, operation = right.split(":")
    grants = principal.split("+")
    allowing = (operation, "All", *IMPLIED_BY.get(operation, ()))
    return f"!{right}" not in grants and any(f"{resource_type}:{o}" in grants for o in allowing)


def satisfies(principal, needs):
    """Evaluates a rule such as `Cluster:Create|Topic:Create`, in which `+` binds before `|`."""
    if principal == SUPER_USER or needs == ANYONE:
        return True
    return any(all(has_right(principal, r) for r in rule.split("+")) for rule in needs.split("|"))


def denials(response):
    """A view for responses whose other content is specific to a broker."""
    if isinstance(response, str):
        return response
    return [{"ErrorCode": code} for code in error_codes(response) if code in DENIALS]


def is_not_denied(response):
    return not denials(response)


class Matrix(Sandbox):
    def __init__(self, broker, prefix=None):
        """With `prefix`, the principals have their rights on the real names that start with it."""
        super().__init__(broker)
        self.clients, acls = {}, []
        for index, principal in enumerate(PRINCIPALS):
            user = "admin" if principal == SUPER_USER else f"user{index}"
            self.clients[principal] = Client(broker, user, index)
            for grant in principal.split("+") if ":" in principal else ():
                pattern = (prefix or self.name("granted"), PREFIXED)
                if "Cluster:" in grant:
                    pattern = (CLUSTER_NAME, LITERAL)
                acls.append(acl(grant, *pattern, principal=f"User:{user}"))
        self.set_acls(acls)

    def cases(self, api, name, body, needs, also=(), only=None, view=None, allowed=is_not_denied):
        """Yields a case for the oldest and newest version and for `also`, or else for `only`.

        `body` is a request, or a function that builds one from the version and the client. `view`
        reduces a response to the part that is compared. Kafka must allow exactly the principals
        that satisfy `needs`, unless that is None. `allowed` reads that decision from a response.
        """
        versions = self.broker.versions(api)
        for version in only or sorted({versions[0], versions[-1], *also}):
            responses = {}
            for principal, client in self.clients.items():
                request = body(version, client) if callable(body) else body
                response = self.compared(client, api, version, request)
                responses[principal] = view(response) if view and is_decoded(response) else response
            yield self.case(f"{api} v{version}: {name}", responses, needs, allowed)

    def one_and_mixed(self, api, body, needs, name="", **options):
        """Yields the cases for ONE and MIXED. `body` takes the labels and the client."""
        for description, labels, rule in (("one resource", ONE, needs), ("mixed", MIXED, None)):
            yield from self.cases(
                api,
                f"{name}, {description}" if name else description,
                lambda _, client, labels=labels: body(labels, client),
                rule,
                **options,
            )

    @staticmethod
    def case(name, responses, needs, allowed=is_not_denied):
        actual = [
            p for p, response in responses.items() if is_decoded(response) and allowed(response)
        ]
        expected = None if needs is None else [p for p in responses if satisfies(p, needs)]
        return Case(name, ByPrincipal(responses, actual), expected)


def is_decoded(response):
    return not isinstance(response, str)


def covers(*apis):
    """Declares and checks that a test sends these APIs as every principal. See test_coverage.py."""

    def decorate(generate_cases):
        @functools.wraps(generate_cases)
        def checked(broker):
            missing = set(apis)
            for case in generate_cases(broker):
                if set(case.response) == set(PRINCIPALS):
                    missing.discard(case.name.split()[0])
                yield case
            assert not missing, f"the test did not send {sorted(missing)} as every principal"

        checked.covered_apis = apis
        return checked

    return decorate

"""A new API needs a test that sends it as every principal, and that names it in `@covers`."""

import pytest

from ..cases import find_tests


@pytest.mark.millrace_only("Kafka also serves APIs that Millrace does not implement")
def test_every_advertised_api_has_a_case(brokers):
    _, millrace = brokers
    advertised = {api["ApiKey"] for api in millrace.request("ApiVersions", 0, {})["ApiKeys"]}
    covered = [api for test in find_tests(__package__) for api in getattr(test, "covered_apis", ())]
    assert advertised <= {millrace.protocol.keys[api] for api in covered}

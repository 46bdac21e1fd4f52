"""A registry whose topic is a mirror of another registry's topic."""

from harness import wait_until
from harness.mirror import Copier

from .subjects import numbered, register, snapshot, submit


def test_mirrored_registry_is_read_only_until_it_is_promoted(
    start_cluster, start_gateway, tmp_path
):
    clusters = [start_cluster(), start_cluster()]
    source, target = (start_gateway(cluster, registry=True).registry for cluster in clusters)
    assert [register(source, "orders", numbered(number)) for number in (1, 2)] == [1, 2]

    configs = [cluster.client_config() for cluster in clusters]
    with Copier(tmp_path / "copier", *configs, topics="_schemas") as copier:
        wait_until(
            "the schemas arrive", lambda: target.request("GET", "/schemas/ids/2").status == 200
        )
        assert snapshot(target) == snapshot(source)
        # Serializers register their schemas at every start.
        assert register(target, "orders", numbered(2)) == 2
        submit(target, "orders", numbered(3)).assert_error(422, 42205, "is a mirror")
        copier.promote()

    assert register(target, "orders", numbered(3)) == 3

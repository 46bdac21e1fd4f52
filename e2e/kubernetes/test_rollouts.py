"""Rollouts that fail or are undone, under a checked producer and consumer."""

from pathlib import Path

import pytest
from harness import assert_stays
from harness.faults import BROKER_DOWN
from harness.systems import Millrace

from .support.commands import CommandError, docker, run
from .support.images import NodeImage, image_name
from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.load import under_load_with_consumer
from .support.namespace import condition
from .support.wait import wait_for_value

pytestmark = pytest.mark.timeout(600)

CRASH_SOURCE = Path(__file__).parent / "support" / "crash.c"


@pytest.fixture(scope="module")
def kafka(module_namespace):
    return KafkaCluster(module_namespace, "events").create(config=NO_REBALANCE_DELAY)


@pytest.fixture(scope="session")
def crashing_image(kind, operator, tmp_path_factory):
    """The name of a broker image that works for 20 seconds after each start."""
    name, base = image_name("crashing-broker"), image_name("broker")
    image = NodeImage(kind, name, [CRASH_SOURCE, docker("images", "--quiet", base)])
    if not image.is_current():
        context = tmp_path_factory.mktemp("image")
        run("cc", "-std=gnu23", "-shared", "-fPIC", CRASH_SOURCE, "-o", context / "crash.so")
        (context / "crash.so").chmod(0o755)
        steps = f"FROM {base}\nCOPY crash.so /\nENV LD_PRELOAD=/crash.so\n"
        (context / "Dockerfile").write_text(steps)
        docker("build", "--quiet", "--tag", name, context)
        image.load()
    return name


@pytest.fixture(scope="session")
def next_image(kind, operator):
    """The name of a broker image that supports one more feature level."""
    if Millrace().programs.name in ("release", "dist"):
        pytest.skip("the test level needs a build with debug assertions")
    name, base = image_name("next-broker"), image_name("broker")
    steps = f"FROM {base}\nENV MILLRACE_TEST_LEVEL=1\n"
    image = NodeImage(kind, name, [steps, docker("images", "--quiet", base)])
    if not image.is_current():
        docker("build", "--quiet", "--tag", name, "-", stdin=steps)
        image.load()
    return name


@pytest.mark.expect_warnings(*BROKER_DOWN, "injected crash")
def test_image_that_crashes_after_20_s_reaches_only_one_broker(kafka, crashing_image):
    before = kafka.incarnations()
    original_image = kafka.spec().get("image")

    def has_reached_one_broker():
        return len(kafka.restarted_since(before)) == 1

    with under_load_with_consumer(kafka, "crashed"):
        kafka.change(image=crashing_image, rollout={"soakSeconds": 40})
        try:
            kafka.wait_until_not_ready("Soaking")
            kafka.wait_until_not_ready("RolloutFailed", mentions="exited with code 70")
            assert condition(kafka.status(), "Stalled")["reason"] == "RolloutFailed"

            # The broker is ready between its crashes, for longer than the suites' short soak.
            kafka.change(rollout=None)
            assert_stays("one broker has the image", has_reached_one_broker, 20)
        finally:
            kafka.change(image=original_image, rollout=None)
        kafka.wait_until_recovered()

    assert has_reached_one_broker()
    images = {pod["spec"]["containers"][0]["image"] for pod in kafka.pods().values()}
    assert crashing_image not in images


# This test comes last, because the cluster accepts only `next_image` afterwards.
@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_upgrade_is_rolled_back_repeated_and_finalized(kafka, next_image):
    def upgrade_status():
        return kafka.status()["upgrade"]

    old_image, old_level = upgrade_status()["image"], upgrade_status()["featureLevel"]
    next_level = old_level + 1
    upgraded = {"image": next_image, "supportedFeatureLevel": next_level}
    held = upgraded | {"featureLevel": old_level, "rollbackImage": old_image}
    reverted = {"image": old_image, "featureLevel": old_level, "supportedFeatureLevel": old_level}

    with under_load_with_consumer(kafka, "upgraded") as load:
        for image, expected in ((next_image, held), (None, reverted), (next_image, held)):
            before = kafka.incarnations()
            kafka.change(image=image)
            assert kafka.wait_for_rolling_restart(before) == 1
            wait_for_value("status.upgrade", upgrade_status, expected)
            load.wait_for_progress()
        assert "a rollback is possible" in condition(kafka.status(), "Ready")["message"]
        with pytest.raises(CommandError, match=f"needs millrace.version level {next_level}"):
            kafka.create_topic("requires-test-level")

        with kafka.no_restarts():
            kafka.change(upgrade={"featureLevel": next_level})
            finalized = upgraded | {"featureLevel": next_level}
            wait_for_value("status.upgrade", upgrade_status, finalized)
            kafka.create_topic("requires-test-level")

            # Reverting the spec now changes no pod, and not the template of future pods either.
            before = kafka.namespace.get("statefulsets", "events-broker")["spec"]
            kafka.change(image=None, upgrade=None)
            kafka.wait_until_not_ready("ImageRefused", mentions=f"feature level {next_level}")
            checks = "app.kubernetes.io/component=image-check"
            wait_for_value("the checks' pods", lambda: kafka.namespace.uids("pods", checks), {})
            load.wait_for_progress()
            assert kafka.namespace.get("statefulsets", "events-broker")["spec"] == before

            kafka.change(image=next_image)
            kafka.wait_until_ready()

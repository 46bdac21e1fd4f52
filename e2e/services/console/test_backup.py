"""The overview says how recent the newest restore point is."""

import pytest
from broker.tiered.support import DirectoryBucket
from harness.clients import create_topic
from harness.security import SecuredCluster
from playwright.sync_api import expect


@pytest.mark.expect_warnings("tiered storage:")
def test_overview_shows_the_restore_point_and_why_there_is_no_newer_one(
    start_cluster, start_gateway, open_console, tmp_path
):
    bucket = DirectoryBucket(tmp_path / "bucket")
    settings = bucket.broker_settings | {
        "millrace.remote.storage.backup.topics": "*",
        "millrace.remote.storage.backup.interval.ms": 500,
    }
    cluster = start_cluster(SecuredCluster, settings=settings)
    create_topic(cluster, "orders")
    console = open_console(start_gateway(cluster))
    page = console.page
    expect(page.get_by_text("The newest complete restore point is")).to_be_visible()
    expect(page.get_by_text("The newest point has 1 topic")).to_be_visible()

    # A file in the place of the directory makes every request fail.
    (directory,) = bucket.directory.iterdir()
    directory.rename(tmp_path / "moved")
    directory.touch()
    expect(page.get_by_text("Behind", exact=True)).to_be_visible(timeout=120_000)
    expect(page.get_by_text(str(directory))).to_be_visible()

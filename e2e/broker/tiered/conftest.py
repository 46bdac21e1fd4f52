"""A bucket in a directory, and clusters that use it."""

import pytest

from .support import DirectoryBucket, cluster_options


@pytest.fixture
def bucket(tmp_path):
    return DirectoryBucket(tmp_path / "bucket")


@pytest.fixture
def start_tiered(start_cluster, bucket):
    """Like `start_cluster`, with tiered storage in `bucket`."""

    def start(settings=None, environment=None, **options):
        return start_cluster(**cluster_options(bucket, settings, environment), **options)

    return start

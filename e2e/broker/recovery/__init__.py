"""Recovery from a disaster keeps every record that survived, and repairs what depends on them."""

import pytest

pytest.register_assert_rewrite("broker.recovery.disasters")

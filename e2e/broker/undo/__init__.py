"""A deleted topic and a wrong reset can be undone, and kept topics never get in the way."""

import pytest

pytest.register_assert_rewrite("broker.undo.support")

"""Change the settings of running engines of every kind. No message is lost, and views change only for joins and leaves.

The engines are reconfigured one after the other while all managers send messages.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from .changes_cases import (  # noqa: F401 - collected here
    TRIO,
    test_a_link_comes_or_goes,
    test_a_node_is_added,
    test_a_node_is_removed,
    test_all_addresses_of_a_link_change,
    test_running_engines_take_a_changed_token,
    test_settings_of_the_past_or_without_this_node_change_nothing,
)
from .driver import CHANGING, ChangingDriver


@pytest.fixture(params=sorted(CHANGING))
def driver(request: pytest.FixtureRequest) -> Iterator[ChangingDriver]:
    driver = CHANGING[request.param](len(TRIO))
    yield driver
    driver.close()

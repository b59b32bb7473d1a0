"""Check the contract of model/engine/group.py on every engine, with the same suite in virtual time and on real sockets.

The suite asserts only what the interface promises, with times in token timeouts, so engines may differ within it.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from .driver import DRIVERS, EngineDriver
from .engine_contract_cases import (  # noqa: F401 - collected here
    NODES,
    TOKEN_MS,
    choose_real_token_ms,
    test_a_dead_manager_is_no_dead_node,
    test_a_killed_node_is_lost_after_about_the_token,
    test_a_message_too_long_is_the_submitters_error,
    test_a_paused_node_returns_and_accuses_nobody,
    test_an_orderly_stop_is_seen_at_once,
    test_every_submission_has_one_fate_when_the_nodes_part,
    test_everyone_gets_the_same_messages_in_the_same_order,
    test_leaving_takes_its_place_in_the_order_and_answers_what_is_open,
    test_messages_of_all_sizes,
    test_only_managers_that_joined_get_messages,
    test_room_is_told_and_kept,
    test_the_status_tells_view_and_links,
    test_views_grow_hold_the_node_itself_and_are_the_same_everywhere,
    trio,
)


@pytest.fixture(params=sorted(DRIVERS))
def driver(request: pytest.FixtureRequest) -> Iterator[EngineDriver]:
    token_ms = TOKEN_MS if "simulated" in request.param else choose_real_token_ms(request.function)
    driver = DRIVERS[request.param](NODES, token_ms)
    yield driver
    driver.close()

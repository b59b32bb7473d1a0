"""Change the settings of real Corosync: the cases common to all engines, and a change that it refuses."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
import pytest

from quorate.model.engine import group
from tests.waiting import PATIENCE_SECONDS

from . import real_corosync
from .changes_cases import (  # noqa: F401 - collected here too, with this module's driver
    TRIO,
    Talk,
    answers,
    test_a_link_comes_or_goes,
    test_a_node_is_added,
    test_a_node_is_removed,
    test_all_addresses_of_a_link_change,
    test_running_engines_take_a_changed_token,
    test_settings_of_the_past_or_without_this_node_change_nothing,
)
from .real_corosync import CorosyncChanges

_MISSING = real_corosync.missing()
pytestmark = pytest.mark.skipif(bool(_MISSING), reason=_MISSING or "-")


@pytest.fixture
def driver() -> Iterator[CorosyncChanges]:
    driver = CorosyncChanges(len(TRIO))
    yield driver
    driver.close()


def test_the_only_link_keeps_its_addresses_until_corosync_starts_again(driver: CorosyncChanges) -> None:
    talk = Talk(driver, driver.settings(TRIO, (0,), driver.token_ms))
    moved = msgspec.structs.replace(driver.settings(TRIO, (0,), driver.token_ms, moved=True), epoch=1)
    for node in TRIO:
        driver.request(node, group.ReconfigureRequest(settings=moved))
    assert driver.wait(lambda: all(answers(driver, node) for node in TRIO), PATIENCE_SECONDS)
    assert "cannot give link link0 other addresses" in answers(driver, 1)[0].problem
    assert "10.20.0.1" in driver.node(1).conf.with_name("corosync.conf.next").read_text()
    talk.go_on(1)
    talk.check()

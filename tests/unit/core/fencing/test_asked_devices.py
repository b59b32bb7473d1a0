"""Tests for fence devices that are asked which nodes they can fence, by the `list` or the `status` action."""

from __future__ import annotations

import pytest

from tests.build import device
from tests.messages import has_message
from tests.unit.core.controller.rig import ControllerRig, cib_with

from .fencer_helpers import DEVICE, lost, results, rig_with, want


def test_a_device_with_a_dynamic_list_is_asked_first() -> None:
    rig = rig_with(device("f", pcmk_reboot_retries="1"))
    lost(rig)
    want(rig)
    assert rig.agents()[-1].action == "list"
    rig.agent_exits(rc=0, output="n1,\nn3,alias\n")
    assert rig.agents()[-1].action == "reboot"


def test_the_list_is_cached_for_a_while() -> None:
    rig = rig_with(device("f", pcmk_reboot_retries="1"))
    lost(rig)
    want(rig)
    rig.agent_exits(rc=0, output="n2\nn3\n")
    rig.agent_exits(rc=0)
    lost(rig, "n2")
    want(rig, target="n2")
    assert rig.agents()[-1].action == "reboot"


def test_a_device_that_does_not_know_the_target_is_skipped() -> None:
    rig = rig_with(device("f") + device("g"))
    lost(rig)
    want(rig)
    rig.agent_exits(rc=0, output="n1\n")
    assert rig.agents()[-1].action == "list"
    for action in ("list", "list", "status", "status"):
        assert rig.agents()[-1].action == action
        rig.agent_exits(rc=1, errors="no connection")
    assert (
        has_message(results(rig)[0].reason, "reasons.not-on-list", node="n3")
        and "no connection" in results(rig)[0].reason
    )


def test_a_list_that_fails_is_replaced_by_the_last_one() -> None:
    rig = rig_with(device("f", pcmk_list_retries="1", pcmk_host_check="dynamic-list"))
    lost(rig)
    want(rig)
    rig.agent_exits(rc=0, output="n2\nn3\n")
    rig.agent_exits(rc=0)
    rig.wait(100_000)  # the cached list has expired
    lost(rig, "n2")
    want(rig, target="n2")
    assert rig.agents()[-1].action == "list"
    rig.agent_exits(rc=1, errors="busy")
    assert rig.agents()[-1].action == "reboot"


def test_a_device_that_never_gave_a_list_is_asked_for_the_status() -> None:
    rig = rig_with(device("f", pcmk_list_retries="1"))
    lost(rig)
    want(rig)
    rig.agent_exits(rc=1, errors="not allowed")
    assert rig.agents()[-1].action == "status"
    rig.agent_exits(rc=2)
    assert rig.agents()[-1].action == "reboot"
    rig.agent_exits(rc=0)
    lost(rig, "n2")
    want(rig, target="n2")
    assert rig.agents()[-1].action == "status"


def test_a_device_set_to_the_list_check_gets_no_other_query() -> None:
    rig = rig_with(device("f", pcmk_list_retries="1", pcmk_host_check="dynamic-list"))
    lost(rig)
    want(rig)
    rig.agent_exits(rc=1, errors="not allowed")
    assert "not allowed" in results(rig)[0].reason


@pytest.mark.parametrize(("rc", "action"), [(0, "reboot"), (2, "reboot"), (1, "status")])
def test_status_tells_whether_a_device_knows_the_target(rc: int, action: str) -> None:
    rig = rig_with(device("f", pcmk_host_check="status"))
    lost(rig)
    want(rig)
    assert rig.agents()[-1].action == "status"
    rig.agent_exits(rc=rc)
    assert rig.agents()[-1].action == action


def test_without_metadata_the_agent_gets_off_as_in_pacemaker() -> None:
    rig = ControllerRig(cib_with(resources=DEVICE))
    rig.metadata = None
    rig.all_online()
    lost(rig)
    want(rig)
    assert rig.agents() == []
    rig.wait(10_000)
    assert rig.agents()[-1].action == "off"

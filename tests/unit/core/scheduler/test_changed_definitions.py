"""Tests that a resource running with outdated parameters is restarted, whatever its last operation was."""

from __future__ import annotations

import re

import pytest

from quorate.model.cib.digests import parameters_digest
from tests.build import history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import actions

PARAMETER = '<instance_attributes id="i"><nvpair id="p" name="state" value="new"/></instance_attributes>'
PROMOTABLE = '<clone id="ms"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/></meta_attributes>{}</clone>'
BEST = '<rsc_location id="best" rsc="ms" role="Promoted" node="n1" score="10"/>'
ABSENT = history("s", ("monitor", 0, 7))


def formerly(*operations: tuple[str, int, int]) -> str:
    """Return a history whose operations had other parameters."""
    return re.sub("operation=", 'op-digest="of-before" operation=', history("s", *operations))


@pytest.mark.parametrize("last", ["start", "migrate_from"])
def test_a_changed_plain_resource_is_restarted(last: str) -> None:
    root = live_cib(primitive("s", PARAMETER), status={1: formerly((last, 0, 0)), 2: ABSENT, 3: ABSENT})
    assert actions(root) == {("s_stop_0", "n1"), ("s_start_0", "n1")}


@pytest.mark.parametrize("last", ["start", "demote"])
def test_a_changed_promoted_instance_and_its_replicas_are_restarted(last: str) -> None:
    replica = formerly((last, 0, 0))
    root = live_cib(
        PROMOTABLE.format(primitive("s", PARAMETER)),
        BEST,
        status={1: formerly(("promote", 0, 0)), 2: replica, 3: replica},
    )
    operations = {(key.replace("s:", "s_").split("_")[-2], node) for key, node in actions(root) if node}
    everywhere = {(task, f"n{number}") for task in ("stop", "start") for number in (1, 2, 3)}
    assert operations == everywhere | {("demote", "n1"), ("promote", "n1")}


@pytest.mark.parametrize(("started_with", "is_restarted"), [("own", False), ("new", False), ("other", True)])
def test_a_parameter_that_the_start_overrides_is_no_change(started_with: str, is_restarted: bool) -> None:
    """The agent gets the operation's value. Releases up to 0.3.0 gave it the resource's."""
    own = '<instance_attributes id="j"><nvpair id="q" name="state" value="own"/></instance_attributes>'
    resource = primitive("s", f'{PARAMETER}<operations><op id="o" name="start" interval="0">{own}</op></operations>')
    started = formerly(("start", 0, 0)).replace("of-before", parameters_digest({"state": started_with}))
    assert bool(actions(live_cib(resource, status={1: started, 2: ABSENT, 3: ABSENT}))) is is_restarted

"""The stories of the fence race hold, and their checks find the faults of release 0.3.0."""

from __future__ import annotations

import random
from unittest import mock

import pytest

from quorate.core.fencing import execution, host_checks
from quorate.core.fencing.execution import FenceExecution
from quorate.model.fencing import machines, trust

from .pair_race import NODES
from .race_sites import device_stories, release, stories
from .race_sites.campaign import STORIES, run_story
from .race_sites.devices import draw_layout
from .race_sites.site import Site
from .regressions import assert_catches

needs_release = pytest.mark.usefixtures("unpacked_release")


@pytest.fixture
def unpacked_release():
    if not release.unpack_release():
        pytest.skip(release.MISSING)


@pytest.mark.parametrize("story", STORIES)
def test_a_story_holds(story):
    assert run_story(story, 1)[1] is None


@needs_release
@pytest.mark.parametrize("name", NODES)
def test_the_active_node_wins_beside_the_last_release(name):
    site, violation = run_story(stories.lasting_split, 1, (name,))
    assert type(site.nodes[name]).__module__.startswith(release.PACKAGE)
    assert violation is None and site.agents.victims == [site.standby]


@needs_release
@pytest.mark.parametrize(
    ("story", "schedule", "code"),
    [
        (stories.hiccup, 5, "fenced-for-hiccup"),
        (stories.lasting_split, 2, "both-off"),
        (stories.pause, 15, "healthy-node-fenced"),
        (stories.cut_after_resume, 16, "both-off"),
        (stories.power_cut_in_wait, 4, "off-unnoticed"),
        (stories.dead_board, 2, "no-service"),
        (stories.survivor_reboot, 1, "running-peer-fenced"),
    ],
)
def test_a_schedule_holds_and_the_last_release_fails_it(story, schedule, code):
    assert run_story(story, schedule)[1] is None
    assert run_story(story, schedule, NODES)[1].code == code


def test_the_bmc_of_a_replaced_machine_makes_no_second_owner():
    def scenario():
        layout = draw_layout(random.Random(1), "bmc")
        layout.uses_library, layout.devices["bmc-n1"].query_s = True, 0.05
        site = Site(layout, seed=1, token_ms=6_500, active="n1")
        layout.devices["bmc-n1"].nodes = ()
        site.boot(gap_s=0)
        site.split()
        site.settle()

    assert_catches(mock.patch.object(FenceExecution, "_has_target", lambda *_: True), scenario, "two-owners")


@pytest.mark.parametrize(
    ("story", "mutant", "code"),
    [
        (device_stories.suspension, mock.patch.object(trust, "switches_physical_power", lambda *_: True), "two-owners"),
        (
            device_stories.suspension,
            mock.patch.object(machines, "machine_kind_of", lambda *_: "physical"),
            "two-owners",
        ),
        (device_stories.suspension, mock.patch.object(execution, "resumption_notice_ms", lambda *_: 0), "two-owners"),
        (
            device_stories.split_after_migration,
            mock.patch.object(host_checks, "must_locate_guest", lambda *_: False),
            "two-owners",
        ),
        (device_stories.switch_returns, mock.patch.object(execution, "is_unwanted", lambda *_: False), "late-command"),
    ],
)
def test_a_story_about_devices_catches_its_mutant(story, mutant, code):
    def scenario():
        violations = (run_story(story, seed)[1] for seed in range(6))
        return " ".join(violation.code for violation in violations if violation)

    assert_catches(mutant, scenario, code)

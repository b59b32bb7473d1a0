"""Each way to cable a pair, against pulled cables, a dead switch and a dead peer."""

import random
from unittest import mock

import msgspec
import pytest

from quorate.core.arbitration.own_carrier import OwnCarrier
from quorate.core.fencing import request_delays
from quorate.tools.monitor.overview import format_status
from tests.unit.tools.served_cluster import status

from .pair_race import NODES
from .race_sites.cabling import CABLINGS, pull_cables, pulled_cables, show_nics
from .race_sites.campaign import run_story
from .race_sites.devices import draw_layout
from .race_sites.site import Site
from .race_sites.stories import SLACK_S
from .regressions import assert_catches

all_cablings = pytest.mark.parametrize("cabling", CABLINGS.values(), ids=CABLINGS)


def boot_site(layout="bmc"):
    site = Site(draw_layout(random.Random(1), layout), seed=1, token_ms=1_000, active="n1")
    site.boot(gap_s=0)
    return site


@all_cablings
def test_the_active_node_loses_if_its_cables_are_pulled(cabling):
    site = boot_site()
    pull_cables(site, "n1", cabling)
    site.settle()
    assert site.agents.victims == ["n1" if cabling.is_pull_noticed and not cabling.is_dead_peer_late else "n2"]


@all_cablings
def test_the_active_node_wins_if_the_switch_dies(cabling):
    site = boot_site()
    for name in NODES:
        show_nics(site, name, cabling, "lan")
    site.split()
    site.settle()
    assert site.agents.victims == ["n2"]


@all_cablings
def test_a_dead_peer_costs_no_extra_turn(cabling):
    """Its BMC has lost power too, so nothing reports it as off."""
    site = boot_site("bmc-and-pdu")
    due_at = site.now + site.token_s + status(site.cluster).fence_race.second_after_ms / 1_000 + SLACK_S
    site.agents.dead_supplies.add("n1")
    site.nodes["n1"].is_unplugged = True
    site.nodes["n1"].power_off()
    show_nics(site, "n2", cabling, "direct")
    site.settle()
    assert (site.agents.commands[0].at > due_at) == cabling.is_dead_peer_late


def test_the_status_names_the_nics_without_a_carrier():
    site = boot_site()
    for dead_nics, is_shown in ((("direct",), False), (("lan", "direct"), True), ((), False)):
        for name in NODES:
            show_nics(site, name, CABLINGS["two links"], *dead_nics)
        assert ("Carrier:  none on lan, direct;" in format_status(status(site.cluster))) == is_shown


def run_stories():
    for seed in range(8):
        if violation := run_story(pulled_cables, seed)[1]:
            raise violation


def test_the_campaign_catches_a_node_that_only_knows_its_virtual_ips():
    mutant = mock.patch.object(OwnCarrier, "is_unplugged", lambda carrier, now: carrier.has_client_carrier is False)
    assert_catches(mutant, run_stories, "wrong-winner")


def test_the_campaign_catches_an_unplugged_node_that_takes_the_turns_of_its_peer():
    begin_turns = request_delays.begin_turns

    def skip_one_turn(*arguments, **options):
        turns = begin_turns(*arguments, **options)
        return msgspec.structs.replace(turns, first_turn=turns.first_turn - (turns.first_turn >= 2))

    assert_catches(mock.patch.object(request_delays, "begin_turns", skip_one_turn), run_stories, "both-off")

"""Counts the seeds of each campaign that have the settings of `quorate init`. No seed is run."""

from functools import partial
from unittest import mock

import pytest

from quorate.model.ids import MILLISECOND
from quorate.model.settings.options import TOKEN_MS_DEFAULT, TOKEN_MS_VIRTUAL_IP
from quorate.simulation.cluster import SimulatedCluster
from tests.campaigns.addresses import campaign as addresses
from tests.campaigns.addresses.plan import DATABASE
from tests.campaigns.crossed import campaign as crossed
from tests.campaigns.crossed.plan import draw_plan
from tests.campaigns.daily import campaign as daily
from tests.campaigns.disks import campaign as disks
from tests.campaigns.life import campaign as life
from tests.campaigns.random_faults import campaign as random_faults
from tests.campaigns.random_faults import pairs, self_fencing
from tests.campaigns.shell import run_crm
from tests.campaigns.storage.run import ControllerPair
from tests.campaigns.store.run import StorePair
from tests.campaigns.watching import campaign as watching
from tests.simulation.fence_races import simulate_split

SEEDS = range(1, 201)
CAMPAIGNS = {
    "random-faults": random_faults.run_seed,
    "self-fencing": partial(random_faults.run_seed, kinds=self_fencing.KINDS, is_self_fencing=True),
    "daily": partial(daily.run_seed, shell=run_crm),
    "crossed": partial(crossed.run_seed, shell=run_crm),
    "disks": partial(disks.run_seed, shell=run_crm),
    "life": life.run_seed,
    "services": watching.run_seed,
    "fence-races": simulate_split,
}


class Drawn(BaseException):
    """Ends a run before its cluster is built. A campaign would report an `Exception` as a violation."""


def draw_cluster(run, seed):
    """Return the first node's configuration and the CIB with which a campaign builds its cluster."""
    with mock.patch.object(SimulatedCluster, "__init__", side_effect=Drawn) as build, pytest.raises(Drawn):
        run(seed)
    _, configurations, cib, *_ = build.call_args.args
    return configurations[0], cib


def is_shipped(configuration, token_ms=TOKEN_MS_DEFAULT):
    return configuration.token_ms == token_ms and configuration.wait_for_all == configuration.two_node


def share_of(answers):
    return sum(answers) / len(answers)


@pytest.mark.parametrize("name", CAMPAIGNS)
def test_a_third_of_the_seeds_have_the_shipped_settings(name):
    assert share_of([is_shipped(draw_cluster(CAMPAIGNS[name], seed)[0]) for seed in SEEDS]) >= 1 / 3


def test_a_third_of_the_pairs_of_faults_have_the_shipped_settings():
    scripts = list(pairs.generate_scripts())[::5]
    assert share_of([is_shipped(draw_cluster(pairs.run_script, script)[0]) for script in scripts]) >= 1 / 3


def test_the_shipped_token_of_an_address_depends_on_whether_a_database_runs_beside_it():
    clusters = [draw_cluster(addresses.run_seed, seed) for seed in SEEDS]
    database = f'id="{DATABASE}"'.encode()
    assert share_of([is_shipped(node, TOKEN_MS_VIRTUAL_IP) for node, cib in clusters if database not in cib]) >= 1 / 3
    assert share_of([is_shipped(node) for node, cib in clusters if database in cib]) >= 1 / 3


def test_a_third_of_the_seeds_of_store_and_storage_have_the_shipped_settings():
    token_ns = TOKEN_MS_DEFAULT * MILLISECOND
    assert share_of([pair.group.token_ns == token_ns and pair.waits_for_all for pair in map(StorePair, SEEDS)]) >= 1 / 3
    assert share_of([pair.scheduler.token_ns == token_ns for pair in map(ControllerPair, SEEDS)]) >= 1 / 3


def test_a_quarter_of_the_crossed_seeds_run_the_real_heartbeat_engine():
    assert share_of([draw_plan(seed).engine == "heartbeat" for seed in range(1, 2_001)]) >= 1 / 4

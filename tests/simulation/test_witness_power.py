"""The witness never has all nodes powered off, and gives no answer that an unfinished write or command could refute."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from quorate.arbiter_servers.core import witness
from quorate.arbiter_servers.core.witness import Witness
from quorate.arbiter_servers.lock_service.store import StoreError
from quorate.arbiter_servers.witness import api

from .regressions import assert_catches
from .witness_site import LEASE_S, TIMEOUT_S, Site


def run_seeds(seeds=range(40)):
    for seed in seeds:
        site = Site(seed, ("n1", "n2", "n3")[: 2 + (seed % 4 == 3)], cut=seed % 3 > 0)
        site.run(site.inject_faults)


MUTANTS = {
    "a victim is granted": (Witness, "is_being_fenced", lambda *_: False, "victim|all nodes"),
    "a failed command is harmless": (Witness, "_begin_doubt", lambda *_: None, "victim|all nodes"),
    "a restart forgets the command": (Witness, "on_restarted", lambda *_: None, "victim|all nodes"),
    "a dead node's request counts": (witness, "RECENT_POWER_OFF_NS", 0, "all nodes"),
    "the doubt never ends": (Witness, "_begin_doubt", lambda w, node, _: w._powering_off.add(node), "locked out"),
}


@pytest.mark.parametrize("name", MUTANTS)
def test_one_node_stays_on_and_each_mutant_is_caught(name):
    *patch, failure = MUTANTS[name]
    assert_catches(mock.patch.object(*patch), run_seeds, failure)


def test_a_request_that_outlives_a_late_command_powers_off_nobody():
    assert_catches(mock.patch.object(api, "LATE_REQUEST_MS", 0), lambda: run_seeds([852]), "all nodes")


@pytest.mark.soak
def test_one_node_stays_on_in_many_seeds():
    run_seeds(range(2000))


@pytest.mark.parametrize("is_restarted", [False, True])
def test_the_victim_of_a_failed_command_waits_for_one_timeout(is_restarted):
    site = Site()
    site.draw_command = lambda: (1, False, None)

    async def scenario():
        await site.report("n2", "n2")
        assert await site.ask("n1") == "granted"
        await asyncio.sleep(1)
        if is_restarted:
            await site.restart_witness()
        assert await site.ask("n1", "n2", operation="renew") == "granted"
        await asyncio.sleep(TIMEOUT_S + api.LATE_REQUEST_MS / 1000 - 1)
        assert await site.ask("n2") == "held"
        await asyncio.sleep(1.1)
        assert await site.ask("n2") == "granted"
        await site.restart_witness()
        assert await site.ask("n2", operation="renew") == "granted"

    site.run(scenario)


def test_a_rebooted_node_is_granted_at_once_also_after_a_restart():
    site = Site(cut=False)

    async def scenario():
        for is_restarted in (False, True):
            await site.report("n2", "n1", "n2")
            await site.report("n1", "n1", "n2")
            assert await site.power("n1", "reboot", "n2")
            if is_restarted:
                await site.restart_witness()
            site.boot("n2")
            await site.report("n2", "n2")
            assert await site.ask("n2") == "granted"
            assert await site.ask("n2", operation="release") == "released"

    site.run(scenario)


@pytest.mark.parametrize(("operation", "holder"), [("acquire", ""), ("release", "n1")])
def test_the_status_shows_no_change_whose_write_fails(operation, holder):
    site = Site()

    async def scenario():
        if operation == "release":
            await site.ask("n1")
        site.disk_s, site.disk.error = 1, StoreError("full", is_fatal=False)
        change = asyncio.create_task(site.ask("n1", operation=operation))
        await asyncio.sleep(0.5)
        assert await site.holder() == holder
        assert await change is None

    site.run(scenario)


def test_a_grant_that_expired_during_its_write_powers_off_nobody():
    site = Site()

    async def scenario():
        await site.report("n2", "n2")
        site.disk_s = LEASE_S + 1
        await site.ask("n1")
        await asyncio.sleep(TIMEOUT_S)
        assert not site.actions

    site.run(scenario)


def test_off_is_not_confirmed_before_an_earlier_on_has_ended():
    site = Site(cut=False)
    site.draw_command = iter([(3, True, None), (0.1, True, 0.1)]).__next__

    async def scenario():
        await site.ask("n1")
        powering_on = asyncio.create_task(site.power("n1", "on", "n2"))
        await asyncio.sleep(0.1)
        assert await site.power("n1", "off", "n2") and powering_on.done()

    site.run(scenario)


@pytest.mark.parametrize("is_fatal", [False, True])
def test_a_failed_write_prevents_a_fencing_only_if_the_witness_exits(is_fatal):
    site = Site(cut=False)

    async def scenario():
        await site.ask("n1")
        site.disk.error = StoreError("failed", is_fatal=is_fatal)
        assert await site.power("n1", "off", "n2") != is_fatal
        assert bool(site.actions) != is_fatal

    site.run(scenario)

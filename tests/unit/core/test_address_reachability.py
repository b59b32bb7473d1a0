"""Tests of the evidence by which a node finds that it is cut off from a network."""

from __future__ import annotations

import pytest

from quorate.core.addresses.interface import AskNeighbour, ClusterNodes, NeighbourHeard, Network
from quorate.core.addresses.reachability import NetworkWatch
from quorate.model.addresses.reports import Contact, ProbeReport
from quorate.model.ids import SECOND

NETWORK = Network(nic="eth0", ip_version=4)
GATEWAY = "192.0.2.254"


def report(watch, token_ms=1000, **fields):
    """Pass the watch of n1 a report of n2, which holds the address."""
    nodes = ClusterNodes(own_name="n1", ids={"n1": 1, "n2": 2}, token_ms=token_ms)
    watch.learn({"n2": ProbeReport(ip="192.0.2.100", own_ip="192.0.2.2", **fields)}, ["n2"], "192.0.2.1", nodes)


def run_until(watch, seconds):
    """Let nobody answer, and return the addresses that were asked."""
    effects = []
    while watch.deadline <= seconds * SECOND:
        effects += watch.on_tick(watch.deadline)
    return {effect.ip for effect in effects if isinstance(effect, AskNeighbour)}


def silent_watch():
    watch = NetworkWatch(NETWORK, 0)
    report(watch)
    run_until(watch, 1)
    return watch


@pytest.mark.parametrize(("token_ms", "early_s", "late_s"), [(1000, 2.3, 2.4), (15_000, 13.5, 15)])
def test_the_patience_follows_the_token_timeout(token_ms, early_s, late_s):
    watch = silent_watch()
    report(watch, token_ms, contacts={"n1": Contact(silence_id=watch.silence_id, ip=GATEWAY)})
    assert GATEWAY in run_until(watch, early_s) and not watch.is_unreachable
    run_until(watch, late_s)
    assert watch.is_unreachable


def test_a_contact_from_another_silence_does_not_count():
    watch = silent_watch()
    report(watch, contacts={"n1": Contact(silence_id=watch.silence_id - 1, ip=GATEWAY)})
    run_until(watch, 30)
    assert not watch.is_unreachable


def test_a_pause_is_no_silence():
    watch = silent_watch()
    report(watch, contacts={"n1": Contact(silence_id=watch.silence_id, ip=GATEWAY)})
    watch.on_tick(30 * SECOND)
    assert not watch.is_unreachable


def test_a_neighbour_that_only_the_standby_knows_does_not_speak_against_the_holder():
    watch = silent_watch()
    watch.on_neighbours_listed(("192.0.2.7",))
    report(watch, silence_id=5, neighbours=(GATEWAY,))
    for ip in ("192.0.2.7", GATEWAY):
        watch.on_neighbour_heard(NeighbourHeard(network=NETWORK, ip=ip, is_answer=True), SECOND)
    assert watch.contacts == {"n2": Contact(silence_id=5, ip=GATEWAY)}


def test_invalid_addresses_in_a_report_are_not_asked():
    watch = silent_watch()
    report(watch, silence_id=5, neighbours=("x", "2001:db8::1", "224.0.0.1", "0.0.0.0"))
    assert run_until(watch, 5) == {"192.0.2.2"}

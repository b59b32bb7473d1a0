"""Mutants (deliberate bugs) of the rules for harmless services and their addresses.

`python -m tests.campaigns --addresses` must catch each of them. A decorator gives the description, and the faults that expose
the bug.
"""

from __future__ import annotations

import functools
from typing import Any
from unittest import mock

import msgspec

from quorate.core.addresses.address import VirtualAddress
from quorate.core.addresses.evidence import ProbeEvidence
from quorate.core.addresses.fitness import FitnessJudge
from quorate.core.addresses.hangs import HangDetector
from quorate.core.addresses.interface import ClusterNodes, ConfiguredAddress
from quorate.core.addresses.reachability import NetworkWatch
from quorate.core.addresses.rivalry import Rivalry
from quorate.core.scheduler.state import overlaps
from quorate.model.cib import overlap
from tests.campaigns.runner import ScenarioMutant, register_mutant

BUGS: dict[str, ScenarioMutant] = {}
bug = functools.partial(register_mutant, BUGS)


@bug("a start does not probe", "heartbeat-cut")
def no_probe() -> list[Any]:
    return [mock.patch.object(VirtualAddress, "_must_probe_before_start", False)]


@bug("one harmless service makes all services harmless", "partition heartbeat-cut")
def database_freed() -> list[Any]:
    return [mock.patch.object(overlap, "_is_declared_harmless", lambda *_: True)]


@bug("the reply of a hung holder's kernel holds up the failover", "hang")
def kernel_believed() -> list[Any]:
    return [mock.patch.object(VirtualAddress, "_may_hang", lambda *_: False)]


@bug("every absent holder is taken for hung", "heartbeat-cut")
def software_unheard() -> list[Any]:
    return [mock.patch.object(HangDetector, "is_hung", lambda *_: True)]


@bug("a holder that yields removes the address before its dependents have stopped", "heartbeat-cut hang")
def early_removal() -> list[Any]:
    original = VirtualAddress._yield_to

    def yield_to(self: VirtualAddress, node: str, mac: str, now: int) -> None:
        original(self, node, mac, now)
        self._remove(self.state)

    return [mock.patch.object(VirtualAddress, "_yield_to", yield_to)]


@bug("of two holders that cannot talk, neither yields", "heartbeat-cut pause-with-clock")
def nobody_yields() -> list[Any]:
    return [mock.patch.object(VirtualAddress, "_yield_to", lambda *_: None)]


@bug("both copies are stopped when a split heals", "partition")
def both_restarted() -> list[Any]:
    return [mock.patch.object(overlaps, "set_surplus_aside", lambda *_: False)]


@bug("the copy that stays is not announced after the other has gone", "heartbeat-cut")
def no_reannouncement() -> list[Any]:
    original = VirtualAddress.on_plan

    def on_plan(self: VirtualAddress, address: ConfiguredAddress, nodes: ClusterNodes, now: int) -> None:
        original(self, msgspec.structs.replace(address, releases=frozenset()), nodes, now)

    return [mock.patch.object(VirtualAddress, "on_plan", on_plan)]


@bug("a missing carrier is not noticed", "nic-down")
def carrier_ignored() -> list[Any]:
    return [mock.patch.object(FitnessJudge, "is_carrier_lost", False)]


@bug("the answers of a switch count as the holder's", "power-cut")
def proxy_believed() -> list[Any]:
    return [
        mock.patch.object(ProbeEvidence, "is_proxied", False),
        mock.patch.object(VirtualAddress, "_may_hang", lambda *_: False),
    ]


@bug("a carrier is taken for reachability", "dead-port")
def silence_ignored() -> list[Any]:
    return [mock.patch.object(NetworkWatch, "_learn_contacts", lambda *_: None)]


@bug("a node counts as unreachable although no other node gets an answer", "dead-switch")
def silence_believed() -> list[Any]:
    original = NetworkWatch._count_silence

    def count_silence(self: NetworkWatch) -> None:
        original(self)
        self.is_unreachable = self.is_silent

    return [mock.patch.object(NetworkWatch, "_count_silence", count_silence)]


@bug("after a split, the node that took the address last keeps it", "partition")
def last_taker_kept() -> list[Any]:
    return [mock.patch.object(overlaps, "_do_all_report", lambda *_: False)]


@bug("nobody notices which holder serves during a split, and which is cut off", "partition")
def service_unnoticed() -> list[Any]:
    return [
        mock.patch.object(Rivalry, "on_split", lambda *_: None),
        mock.patch.object(overlaps, "address_verdict", lambda *_: None),
    ]

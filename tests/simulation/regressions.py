"""Mutants that each undo one fix, and the assertion that a regression test notices its mutant.

Random runs rarely expose these bugs, so they are not among the mutants of `python -m tests.campaigns --mutants`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any
from unittest import mock

import msgspec
import pytest

from quorate.core.addresses import address
from quorate.core.addresses.address import VirtualAddress
from quorate.core.addresses.evidence import ProbeEvidence
from quorate.core.addresses.probing import Purpose
from quorate.core.arbitration.machine import Arbitration
from quorate.core.lost_nodes import waits
from quorate.core.lost_nodes.engine_restarts import EngineRestarts
from quorate.core.lost_nodes.manager_grace import ManagerGrace
from quorate.core.lost_nodes.outlook import HOLD_RULES, Actor, HoldReason
from quorate.core.lost_nodes.rejoin import RejoinWait
from quorate.core.manager import waiting_for
from quorate.core.manager.waiting_for import WaitReporter
from quorate.core.membership.neighbourhood import Neighbourhood
from quorate.core.messaging import forwarding
from quorate.core.messaging.rounds import ViewChangeProtocol
from quorate.core.replication import notices
from quorate.core.scheduler.revisions import futility
from quorate.core.scheduler.state import overlaps
from quorate.model.cib import node_names
from quorate.simulation.node import SimulatedNode
from quorate.simulation.world import Violation, World
from tests.campaigns import shipped
from tests.campaigns.daily import checkers
from tests.campaigns.group.cluster import GroupCluster
from tests.campaigns.random_faults.promise_checkers import ResetChecker

Mutant = AbstractContextManager[object]


def without_shipped_settings(test: Callable[..., None]) -> Callable[..., None]:
    """Decorate a test whose seeds expose their mutants with the short token timeouts."""
    return mock.patch.object(shipped, "SHIPPED_REMAINDERS", ())(test)


def without_forwarding(test: Callable[..., None]) -> Callable[..., None]:
    """Decorate a test in which a broken path must separate its ends, as it does beside an older release."""
    return mock.patch.object(forwarding.Forwarder, "list_unreachable_peers", lambda *_: None)(test)


def assert_catches(mutant: Mutant, scenario: Callable[[], str | None], failure: str) -> None:
    """Assert that a scenario passes, and that with the mutant it fails with a message that matches `failure`.

    A scenario fails by an assertion, or by raising or returning a violation.
    """

    def run() -> None:
        if violation := scenario():
            raise Violation(violation)

    run()
    with mutant, pytest.raises(AssertionError, match=failure):
        run()


def _wrap(owner: object, name: str, wrapper: Callable[..., object]) -> Mutant:
    """Replace a function with `wrapper`, which gets the original as its first argument."""
    original = getattr(owner, name)
    return mock.patch.object(owner, name, lambda *args, **kwargs: wrapper(original, *args, **kwargs))


def _patch_during(owner: object, name: str, patch: Mutant) -> Mutant:
    """Apply a patch only while a certain function runs."""

    def call(original: Any, *args: object, **kwargs: object) -> object:
        with patch:
            return original(*args, **kwargs)

    return _wrap(owner, name, call)


def ban_no_futile_placement() -> Mutant:
    """Keep planning an instance of a clone on a node where it can never start."""
    return mock.patch.object(futility, "_ban_stuck", lambda *_: set())


def keep_fault_steps() -> Mutant:
    """Let the later steps of a simulated fault run after all faults have ended."""
    return mock.patch.object(World, "drop_fault_steps", lambda _: None)


def accept_any_view_after_a_pause() -> Mutant:
    """Let a node that was paused accept a view without former members that it still hears."""
    patch = mock.patch.object(ViewChangeProtocol, "_wrongly_dropped_members", lambda *_: ())
    return _patch_during(ViewChangeProtocol, "on_propose", patch)


def readmit_nobody() -> Mutant:
    """Keep a resumed node shunned although another resumed node refuses every view without it."""
    return mock.patch.object(Neighbourhood, "readmit", lambda *_: False)


def shun_one_candidate_at_a_time() -> Mutant:
    """Shun only the last of the candidates that have failed to propose a view."""

    def check(original: Any, protocol: ViewChangeProtocol, now: int) -> None:
        protocol._idle_candidates.clear()
        original(protocol, now)

    return _wrap(ViewChangeProtocol, "check_view_change", check)


def converge_despite_a_lost_peer() -> Mutant:
    """Let the simulator call a group converged although a node has just lost a peer."""
    return mock.patch.object(GroupCluster, "_is_fully_connected", lambda _: True)


def ignore_a_returned_node() -> Mutant:
    """Do not probe for an address on a fenced node that is heard on the LAN again."""
    return mock.patch.object(address, "_with_unproven", lambda nodes, _: nodes)


def yield_behind_a_proxy() -> Mutant:
    """Give up an address for a rival's announcement although a switch answers the probes."""

    def on_rival_heard(original: Any, held: VirtualAddress, node: str, packet: Any, now: int) -> None:
        with mock.patch.object(ProbeEvidence, "is_proxied", False):
            original(held, node, packet, now)

    return _wrap(VirtualAddress, "_on_rival_heard", on_rival_heard)


def announce_once_behind_a_proxy() -> Mutant:
    """Do not repeat the announcements for a switch that answers ARP."""

    def finish_round(original: Any, held: VirtualAddress, probes: Any, now: int) -> None:
        announce = mock.Mock() if probes.purpose is Purpose.HOLDER_TEST else held._announce
        with mock.patch.object(held, "_announce", announce):
            original(held, probes, now)

    return _wrap(VirtualAddress, "_finish_round", finish_round)


def blame_the_surviving_copy() -> Mutant:
    """Count the failure of a surplus copy of a harmless service against the copy that stays."""

    def keep_only(original: Any, cluster: Any, tallies: Any, member: Any, survivor: Any) -> None:
        tally = tallies.resources[member.index]
        failure = tally.failures
        original(cluster, tallies, member, survivor)
        tally.failures = failure

    return _wrap(overlaps, "_keep_only", keep_only)


def expect_a_frozen_feeder_to_feed() -> Mutant:
    """Let the checker of resets forget that a feeder was paused while its watchdog ran."""

    def on_self_fenced(original: Any, checker: ResetChecker, node: str, cause: str) -> None:
        checker._paused_at.clear()
        original(checker, node, cause)

    return _wrap(ResetChecker, "on_self_fenced", on_self_fenced)


def ignore_the_arbiters_epoch() -> Mutant:
    """Take the epoch of a term from the node's own log, even if the arbiter knows a later one."""
    return mock.patch.object(Arbitration, "recorded_epoch", 0)


def hide_an_unarmed_watchdog() -> Mutant:
    """Do not let a simulated node report that its watchdog is not armed."""
    return mock.patch.object(SimulatedNode, "report_unarmed", lambda _: None)


def forget_the_engine_change() -> Mutant:
    """Let a restarted manager forget that the other nodes are changing their engine."""
    return mock.patch.object(EngineRestarts, "engine_change_deadlines", lambda _: ())


def forget_the_former_name() -> Mutant:
    """Do not map the new name of a renamed node to the outlet that its fence device knows."""
    return mock.patch.object(node_names, "_map_new_name_to_old", lambda *_: None)


def freeze_a_node_in_standby() -> Mutant:
    """Let the checker of no-quorum-policy=freeze object to the stops on a node in standby."""
    return mock.patch.object(checkers, "is_in_standby", lambda *_: False)


def hide_who_stays_promoted() -> Mutant:
    """Send no notification about the instance that stays promoted when another one is demoted."""

    def listed_instances(original: Any, request: Any, state: str) -> Any:
        return set() if state == "promoted" else original(request, state)

    return _wrap(notices, "_listed_instances", listed_instances)


def _edit_shown_holds(edit: Callable[[Any], Any]) -> Mutant:
    """Pass each hold through `edit` while the status is built. The result None hides it."""

    def edit_holds(holds: Any) -> tuple[Any, ...]:
        return tuple(edited for hold in holds if (edited := edit(hold)) is not None)

    def outlook_of(original: Any, *args: object) -> Any:
        outlook = original(*args)
        return msgspec.structs.replace(outlook, holds=edit_holds(outlook.holds))

    def current_waits(original: Any, reporter: WaitReporter, now: int) -> Any:
        with _wrap(waiting_for, "outlook_of", outlook_of):
            return original(reporter, now)

    return _wrap(WaitReporter, "current_waits", current_waits)


def hide_hold(reason: str) -> Mutant:
    """Leave the holds with this reason out of the status."""
    return _edit_shown_holds(lambda hold: None if hold.reason.value == reason else hold)


def misname_hold(reason: str, shown_reason: str) -> Mutant:
    """Show the holds with this reason under another one."""
    shown = HoldReason(shown_reason)
    return _edit_shown_holds(
        lambda hold: msgspec.structs.replace(hold, reason=shown) if hold.reason.value == reason else hold
    )


def shift_shown_holds(shift_ns: int) -> Mutant:
    """Announce the end of each hold too late or too early."""
    return _edit_shown_holds(lambda hold: msgspec.structs.replace(hold, ends_at=hold.ends_at + shift_ns))


_HOLDER_ACTIONS = {"manager-grace": (ManagerGrace, "log_expiries"), "rejoin": (RejoinWait, "scheduler_input")}


def ignore_hold(reason: str) -> Mutant:
    """Make no acting code obey the holds with this reason. The status still shows them.

    That is a change of the table, unless the part that times the wait obeys it itself.
    """
    rule = HOLD_RULES[HoldReason(reason)]
    if rule.actor is Actor.HOLDER:
        holder, action = _HOLDER_ACTIONS[reason]
        return _patch_during(holder, action, mock.patch.object(holder, "holds", lambda *_: []))
    return mock.patch.dict(HOLD_RULES, {HoldReason(reason): msgspec.structs.replace(rule, actor=Actor.HOLDER)})


def skip_wait(function_name: str) -> Mutant:
    """End a wait of `core/lost_nodes/waits.py` as soon as it begins."""
    return mock.patch.object(waits, function_name, lambda began_at, *_: began_at)


def ask_to_confirm_while_planning() -> Mutant:
    """Offer only the manual confirmation while the DC has yet to plan the fencing."""
    idle = mock.patch("quorate.core.controller.machine.Controller.is_idle", True)
    return _patch_during(WaitReporter, "current_waits", idle)

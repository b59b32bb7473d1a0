"""The findings of `quorate doctor` about failover that relies on self-fencing instead of a fence device.

A node's *promise* is its guarantee to self-fence at most `off_ms` after a majority of the voters last answered it. Each
such answer is a *renewal*. For example, with an `off_ms` of 10,000, the other nodes may start an isolated node's
services once those 10 s have certainly passed. An `off_ms` of 0 means no promise. The promise's `reason` says what
determined the time.

In a running cluster, the promises are those that the nodes have stated. Otherwise they are derived from the options
(`core/promises/choice`).

Source: docs/decisions/0500-self-fencing-promises.md.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.core.fencing.watchdog_fencing import may_be_armed
from quorate.core.lost_nodes.forecast import forecast_loss
from quorate.core.promises.choice import times_for
from quorate.diagnosis.promise_summary import summarize_promises
from quorate.model.cib import Cib, effective_option_name
from quorate.model.cib.options import literal_option_values
from quorate.model.fencing.agents import WATCHDOG_AGENT
from quorate.model.fencing.machines import is_hypervisor_device
from quorate.model.messages.protocol import NodePromise
from quorate.model.self_fencing.promises import CLEAN_STOP, COMPATIBLE, FAILOVER_TIME, wait_ms
from quorate.model.self_fencing.watchdog_driver import SOFTDOG, whole_seconds
from quorate.model.sentences import say

from .dependencies import is_database
from .facts import DoctorFacts, SplitBrainProtection, node_promises, timing_of
from .failover_forecast import loss_with_promise
from .fencing import WATCHDOG_SETTINGS_LINES, nodes_with_only_bmcs
from .findings import CONFIGURATION_LOCATION, Finding, Severity
from .primitives import all_primitives

CODES = (
    "self-fencing",
    "pause-not-covered",
    "failover-slow",
    "failover-time-short",
    "failover-time-database",
    "failover-time-unused",
    "renewal-late",
    "watchdog-not-fencing",
    "watchdog-slow",
    "watchdog-unarmed",
    "watchdog-wait-short",
    "watchdog-wait-unused",
)
_EMULATED_WATCHDOG = "i6300ESB timer"  # the identity of QEMU's emulated watchdog


def findings(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    if len(facts.settings.nodes) < 2 or facts.cib is None:
        return
    promises = node_promises(facts)
    if protection.is_fencing_enabled:
        yield from _check_unused_watchdog_wait(facts, protection)
    yield from _check_minimum_failover_time(facts, facts.cib, promises)
    yield from _check_watchdogs(facts, promises)
    if not any(entry.promise.off_ms for entry in promises):
        return
    yield from _check_older_releases(facts)
    yield from _check_late_renewals(facts, promises)
    yield from _check_databases(facts.cib, promises)
    yield from _check_slow_failover(facts, facts.cib, protection, promises)
    yield from _check_vm_pauses(facts, protection)
    yield Finding(
        code="self-fencing",
        severity=Severity.ADVICE,
        is_intended=True,
        problem=say(
            "doctor.self-fencing",
            promises=summarize_promises(promises),
            seconds=_failover_s(facts, promises),
        ),
        location=CONFIGURATION_LOCATION,
        remedy=say("doctor.mind-resets"),
    )


def unarmed_nodes(facts: DoctorFacts) -> list[str]:
    """Return the nodes that have reported that they cannot arm their watchdog."""
    return [
        node.name for node in facts.settings.nodes if facts.cib is not None and not may_be_armed(facts.cib, node.name)
    ]


def _longest_ms(promises: Sequence[NodePromise]) -> int:
    return max(entry.promise.off_ms for entry in promises)


def _failover_s(facts: DoctorFacts, promises: Sequence[NodePromise]) -> int:
    """Return the longest failover time of these nodes if no fence device answers, in whole seconds."""
    return max(
        _forecast_s(facts, entry.promise.off_ms, is_assumed=entry.is_assumed)
        for entry in promises
        if entry.promise.off_ms
    )


def _forecast_s(facts: DoctorFacts, off_ms: int, *, is_assumed: bool = False) -> int:
    """Return the failover time for a promise, in whole seconds. An operator who must decide does so at once."""
    loss = loss_with_promise(facts.settings, off_ms, is_assumed=is_assumed)
    if facts.options.stonith_enabled:  # The watchdog then counts as a fence device, with its configured timeout.
        loss = replace(loss, promise_wait_ms=max(loss.promise_wait_ms, facts.options.watchdog_wait_ms))
    arbiters = tuple(arbiter for arbiter in loss.arbiters if arbiter.kind != "manual")
    total_ms = forecast_loss(replace(loss, arbiters=arbiters)).total_ms
    assert total_ms is not None  # The promise is the proof, and nothing waits for an operator.
    return whole_seconds(total_ms)


def _check_unused_watchdog_wait(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield a finding if `stonith-watchdog-timeout` or `have-watchdog` is set but cannot take effect."""
    options, location = facts.options, "configuration (CIB): stonith-watchdog-timeout"
    if options.watchdog_wait_ms and protection.both_may_continue:
        yield Finding(
            code="watchdog-wait-unused",
            severity=Severity.WARNING,
            problem=say("doctor.watchdog-wait-unused"),
            location=location,
            remedy=say("doctor.add-device-or-arbiter"),
        )
    elif options.have_watchdog and not facts.settings.watchdog.device:
        yield Finding(
            code="watchdog-wait-unused",
            severity=Severity.WARNING if protection.devices else Severity.UNSAFE,
            problem=say("doctor.watchdog-wait-unnamed"),
            location=location,
            remedy=say("doctor.write-watchdog"),
            remedy_lines=WATCHDOG_SETTINGS_LINES,
        )


def _check_minimum_failover_time(facts: DoctorFacts, cib: Cib, promises: Sequence[NodePromise]) -> Iterator[Finding]:
    """Yield a finding if the configured failover time or watchdog timeout is too short for a node to promise."""
    if all(entry.promise.reason != "too-short" for entry in promises):
        return
    timing = timing_of(facts.settings)
    off_ms = times_for(facts.options, timing).shortest_off_ms
    if isinstance(configured_ms := facts.options.failover_time_ms, int):
        code, name, minimum_ms = (
            "failover-time-short",
            FAILOVER_TIME,
            timing.failover_ms(off_ms),
        )
    else:
        code, name = "watchdog-wait-short", effective_option_name(cib, "stonith-watchdog-timeout")
        configured_ms, minimum_ms = facts.options.watchdog_wait_ms, wait_ms(off_ms, timing.drift_ppm)
    yield Finding(
        code=code,
        severity=Severity.WARNING,
        problem=say(
            "doctor.time-too-short",
            name=name,
            given_ms=configured_ms,
            token_ms=timing.token_ms,
            off_ms=off_ms,
        ),
        location=CONFIGURATION_LOCATION,
        remedy=say("doctor.lengthen-wait"),
        remedy_lines=(f"crm configure property {name}={whole_seconds(minimum_ms)}s",),
    )


def _check_watchdogs(facts: DoctorFacts, promises: Sequence[NodePromise]) -> Iterator[Finding]:
    for node_promise in promises if facts.settings.watchdog.device else ():
        promise = node_promise.promise
        if promise.reason == "unarmed" or (promise.off_ms and not promise.has_watchdog):
            yield Finding(
                code="watchdog-unarmed",
                severity=Severity.WARNING if promise.off_ms else Severity.UNSAFE,
                problem=say(
                    "doctor.unarmed-software" if promise.off_ms else "doctor.unarmed-nothing", node=node_promise.node
                ),
                location=node_promise.node,
                remedy=say("doctor.see-why-unarmed", node=node_promise.node),
            )
        elif promise.reason == "slow-watchdog":
            yield Finding(
                code="watchdog-slow",
                severity=Severity.ADVICE,
                problem=say("doctor.watchdog-slow", node=node_promise.node, seconds=_failover_s(facts, [node_promise])),
                location=node_promise.node,
                remedy=say("doctor.accept-slow-watchdog"),
                remedy_lines=(f"crm configure property failover-time={whole_seconds(node_promise.failover_ms)}s",),
            )


def _check_older_releases(facts: DoctorFacts) -> Iterator[Finding]:
    """Yield advice if the failover time cannot be used because some nodes may run a quorate version that does not
    support promises.
    """
    for message in facts.running_cluster.status.banner_messages if facts.running_cluster is not None else ():
        if message.code == "promise.not-met":
            nodes = message.fields["nodes"]
            yield Finding(
                code="failover-time-unused",
                severity=Severity.ADVICE,
                problem=say("doctor.failover-time-unused", nodes=nodes),
                location=say("doctor.nodes", nodes=nodes),
                remedy=say("doctor.upgrade-nodes", nodes=nodes),
            )


def _check_late_renewals(facts: DoctorFacts, promises: Sequence[NodePromise]) -> Iterator[Finding]:
    """Yield a finding for each node that has gone without a renewal for half of its promised time or more."""
    if facts.running_cluster is None:
        return
    gaps_ms = {name: peer.renewal_gap_ms for name, peer in facts.running_cluster.peers.items()}
    gaps_ms[facts.running_cluster.status.node] = facts.running_cluster.status.renewal_gap_ms
    timing = timing_of(facts.settings)
    for node_promise in promises:
        gap_ms, off_ms = gaps_ms.get(node_promise.node, 0), node_promise.promise.off_ms
        if off_ms and 2 * gap_ms >= off_ms:
            yield Finding(
                code="renewal-late",
                severity=Severity.WARNING,
                problem=say("doctor.renewal-late", node=node_promise.node, gap_ms=gap_ms, off_ms=off_ms),
                location=node_promise.node,
                remedy=say("doctor.find-gap"),
                remedy_lines=(
                    f"crm configure property failover-time={whole_seconds(timing.failover_ms(3 * gap_ms))}s",
                ),
            )


def _check_databases(cib: Cib, promises: Sequence[NodePromise]) -> Iterator[Finding]:
    """Yield advice if a database gets the short automatic failover time, which the operator did not choose."""
    automatic_promises = [entry for entry in promises if entry.promise.reason == "auto"]
    names = (
        tuple(primitive.get("id", "") for primitive in all_primitives(cib) if is_database(cib, primitive))
        if automatic_promises
        else ()
    )
    if names:
        yield Finding(
            code="failover-time-database",
            severity=Severity.ADVICE,
            problem=say("doctor.failover-time-database", names=names, off_ms=_longest_ms(automatic_promises)),
            location=CONFIGURATION_LOCATION,
            remedy=say("doctor.allow-clean-stop"),
            remedy_lines=(f"crm configure property failover-time={CLEAN_STOP}",),
        )


def _check_slow_failover(
    facts: DoctorFacts, cib: Cib, protection: SplitBrainProtection, promises: Sequence[NodePromise]
) -> Iterator[Finding]:
    """Yield advice on how to make failover faster.

    This applies if failover has to wait for a lost node to self-fence, and the operator has not set `failover-time`.
    """
    slow_promises = [entry for entry in promises if entry.promise.reason == CLEAN_STOP]
    has_device = protection.is_fencing_enabled and any(device.agent != WATCHDOG_AGENT for device in protection.devices)
    is_explicit = any(text.lower() in (CLEAN_STOP, COMPATIBLE) for text in literal_option_values(cib, FAILOVER_TIME))
    if not slow_promises or is_explicit or (has_device and not nodes_with_only_bmcs(facts, protection)):
        return
    timing = timing_of(facts.settings)
    shortest_failover_s = whole_seconds(timing.failover_ms(times_for(facts.options, timing).automatic_off_ms))
    off_ms = timing.off_ms_for(shortest_failover_s * 1000)
    if off_ms >= _longest_ms(slow_promises):
        return
    present_s, shortened_s = _failover_s(facts, slow_promises), _forecast_s(facts, off_ms)
    if shortened_s < present_s:  # A failover delay may outlast either promise.
        yield Finding(
            code="failover-slow",
            severity=Severity.ADVICE,
            is_intended=True,
            problem=say("doctor.failover-slow", seconds=present_s),
            location=CONFIGURATION_LOCATION,
            remedy=say("doctor.quicken-failover", seconds=shortened_s, off_s=off_ms // 1000),
            remedy_lines=(f"crm configure property failover-time={shortest_failover_s}s",),
        )


def _check_vm_pauses(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield advice for nodes whose watchdog pauses together with the node: virtual machines, and nodes with softdog."""
    if protection.is_fencing_enabled and any(is_hypervisor_device(device) for device in protection.devices):
        return
    machines = {facts.settings.node: (facts.machine.is_virtual, facts.machine.watchdog_identity)}
    for name, peer in facts.running_cluster.peers.items() if facts.running_cluster is not None else ():
        machines[name] = (peer.is_virtual, peer.watchdog_identity)
    virtual_nodes = tuple(
        name
        for name, (is_virtual, identity) in sorted(machines.items())
        if is_virtual or identity == _EMULATED_WATCHDOG
    )
    softdog_nodes = tuple(
        name for name, (_, identity) in sorted(machines.items()) if identity == SOFTDOG and name not in virtual_nodes
    )
    for nodes, description in (
        (virtual_nodes, say("doctor.is-virtual", nodes=virtual_nodes)),
        (softdog_nodes, say("doctor.has-softdog", nodes=softdog_nodes)),
    ):
        if nodes:
            yield Finding(
                code="pause-not-covered",
                severity=Severity.ADVICE,
                is_intended=True,
                problem=description,
                location=say("doctor.nodes", nodes=nodes),
                remedy=say("doctor.add-hypervisor-device"),
            )

"""Finds remedies for the faults that end badly in `quorate prove`, and verifies each in the simulated cluster before it
is shown.

A `FaultVerdict` is the outcome of one simulated fault. A `RemedyCandidate` is a few lines that an administrator would
type. The real `crm` shell executes its commands on a copy of the configuration. Then the fault is simulated again,
together with similar ones. A candidate is reported only if it helps and makes nothing worse.
"""

from __future__ import annotations

import io
import itertools
import os
import shlex
import tempfile
from collections.abc import Collection

import msgspec
from lxml import etree

from quorate.diagnosis.prediction import CibChanges, LiveState, leader_keys, predict, resources_following
from quorate.model.cib import Cib
from quorate.model.encoding.decoding import decoded
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words
from quorate.simulation.node import WALL_EPOCH
from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands import crm

from .candidates import (
    LONG_MONITOR_MS,
    RemedyCandidate,
    candidates_for,
    crm_arguments,
    is_safe_to_type,
    watchdog_candidate,
)
from .cases import MANY_SERVICES
from .children import run_forked
from .inputs import ProofInputs, repair_devices
from .present_state import read_present_state
from .proof import NO_FAULT_KEY, Proof, prove
from .proved_cluster import initial_cib
from .shifted_status import fail_counts, remove_element
from .verdicts import FaultOutcome, FaultVerdict
from .without_device import candidates_without_device

SIMULATED_CANDIDATES_MAX = 24  # in total, over all faults
SIMILAR_FAULTS_MAX = 32  # the number of similar faults against which a candidate is tested


class Remedy(msgspec.Struct, frozen=True, kw_only=True):
    """The lines to type that have helped against a fault in the simulation."""

    lines: tuple[str, ...]


class FaultCost(msgspec.Struct, frozen=True, order=True):
    """The severity of a fault's outcome. Costs are compared field by field, and a higher cost is worse."""

    outcome: FaultOutcome = msgspec.field(name="word")
    # the number of nodes that were fenced although the fault did not take them down
    fenced_count: int = msgspec.field(name="fenced")
    service_count: int = msgspec.field(name="services")  # the number of affected services
    outage_count: int = msgspec.field(name="times")  # the most outages of any one service
    outage_minutes: int = msgspec.field(name="minutes")
    cause_count: int = msgspec.field(
        default=0, name="causes"
    )  # the number of reasons why services do not run even without a fault


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(dict[str, FaultCost])


def find_remedies(inputs: ProofInputs, proof: Proof, jobs: int = 0) -> dict[str, Remedy]:
    """Return a remedy for each bad verdict that has one, by the verdict's id."""
    remedies = _first_remedies(inputs, proof, jobs)
    warnings = {lines: _interruption_lines(inputs, lines) for lines in {remedy.lines for remedy in remedies.values()}}
    remedies = {name: Remedy(lines=(*remedy.lines, *warnings[remedy.lines])) for name, remedy in remedies.items()}
    remedies |= _switchover_advice(inputs, proof)
    needing_device = [
        verdict
        for verdict in proof.verdicts
        if verdict.id in remedies and any(" stonith:" in line for line in remedies[verdict.id].lines)
    ]
    if needing_device:
        lines = _alternatives_to_device(inputs, proof, needing_device[0], jobs)
        remedies |= {verdict.id: Remedy(lines=(*remedies[verdict.id].lines, *lines)) for verdict in needing_device}
    return remedies


def _switchover_advice(inputs: ProofInputs, proof: Proof) -> dict[str, Remedy]:
    """Return advice for a standby that only stops services that follow the store's primary. No configuration helps."""
    keys = leader_keys(LiveState(cib=inputs.cib, now=WALL_EPOCH, settings=inputs.settings))
    followers = resources_following(inputs.cib, keys)
    return {
        verdict.id: Remedy(lines=(f"# {in_words(say('timing.switch-over-first'))}",))
        for verdict in proof.verdicts
        if verdict.localized_message.code == "proving.standby"
        and verdict.outcome is FaultOutcome.STAYS_DOWN
        and all(proof.top_level_ids[name] in followers for name in verdict.affected_services)
    }


def _interruption_lines(inputs: ProofInputs, lines: tuple[str, ...]) -> tuple[str, ...]:
    """Return a comment line if typing these lines would interrupt a service that runs now."""
    if not read_present_state(inputs.cib, ()).places:
        return ()

    def predict_in_child() -> bytes:
        new_inputs = apply_candidate(inputs, RemedyCandidate(lines=lines))
        if new_inputs is None:
            return b""
        state = LiveState(cib=Cib.parse(_cib_with_nodes(inputs)), now=WALL_EPOCH, settings=inputs.settings)
        prediction = predict(state, CibChanges(cib=Cib.parse(_cib_with_nodes(new_inputs))))
        return " ".join(impact.primitive for impact in prediction.interrupted).encode()

    ((_, names),) = run_forked([predict_in_child], 1)
    return (f"# {in_words(say('timing.remedy-interrupts', names=tuple(names.decode().split())))}",) if names else ()


def _alternatives_to_device(inputs: ProofInputs, proof: Proof, verdict: FaultVerdict, jobs: int) -> list[str]:
    """Return the lines of the candidates that improve a verdict without a fence device, and let nothing run twice."""
    keys = {verdict.key, *(other.key for other in proof.verdicts if other.kind == "node")}
    lines: list[str] = []
    for candidate in candidates_without_device(inputs.cib, inputs.settings):
        costs = _costs_with_candidate(inputs, candidate, keys, jobs)
        is_better = verdict.key in costs and costs[verdict.key] < cost_of(verdict)
        if is_better and all(cost.outcome is not FaultOutcome.UNSAFE for cost in costs.values()):
            lines += candidate.lines
    return lines


def _first_remedies(inputs: ProofInputs, proof: Proof, jobs: int) -> dict[str, Remedy]:
    """Return the first candidate that cures each bad verdict.

    Faults with the same symptoms are grouped. Each candidate is tried on one of them, and a candidate that helps is
    then tried on all.
    """
    remedies = _watchdog_remedies(inputs, proof, jobs)
    helpful_candidates: dict[tuple[str, ...], RemedyCandidate] = {}
    simulations_left = (
        SIMULATED_CANDIDATES_MAX if len(proof.services) <= MANY_SERVICES else SIMULATED_CANDIDATES_MAX // 2
    )
    verdicts_by_symptoms: dict[object, list[FaultVerdict]] = {}
    for verdict in proof.verdicts:
        if is_avoidable(verdict, proof):
            verdicts_by_symptoms.setdefault(_symptom_key(verdict, proof), []).append(verdict)
    for group in sorted(
        verdicts_by_symptoms.values(), key=lambda group: (group[0].is_advisory, group[0].fault_count, -group[0].outcome)
    ):
        tried_lines: set[tuple[str, ...]] = set()
        reusable_lines = dict.fromkeys(
            remedy.lines for remedy in remedies.values() if remedy.lines in helpful_candidates
        )
        for candidate in itertools.chain(
            (helpful_candidates[lines] for lines in reusable_lines), candidates_for(group[0], inputs, proof)
        ):
            if candidate.lines in tried_lines or not is_safe_to_type(candidate):
                continue
            if not simulations_left:
                return remedies
            simulations_left -= 1
            tried_lines.add(candidate.lines)
            costs = _costs_with_candidate(inputs, candidate, {group[0].key}, jobs)
            if not _is_cured(group[0], costs, proof):
                if group[0].text != NO_FAULT_KEY or not costs or costs[NO_FAULT_KEY] >= cost_of(group[0]):
                    continue
                # some services still do not run without a fault, but the candidate is an improvement
                remedies[group[0].id] = Remedy(lines=candidate.lines)
                break
            keys = {verdict.key for verdict in group[:SIMILAR_FAULTS_MAX]} | {
                verdict.key for verdict in proof.verdicts if verdict.kind == "node"
            }
            costs = _costs_with_candidate(inputs, candidate, keys, jobs)
            cured_verdicts = [verdict for verdict in group if _is_cured(verdict, costs, proof)]
            remedies |= {verdict.id: Remedy(lines=candidate.lines) for verdict in cured_verdicts}
            helpful_candidates[candidate.lines] = candidate
            if group[0] in cured_verdicts:
                break
    return remedies


def _watchdog_remedies(inputs: ProofInputs, proof: Proof, jobs: int) -> dict[str, Remedy]:
    """Return remedies for the faults in which a node is lost together with its fence device.

    The only candidate is to give the nodes watchdogs. It counts as a fault's remedy if the services then fail over.
    """
    stuck_verdicts = [
        verdict
        for verdict in proof.verdicts
        if verdict.outcome is FaultOutcome.STAYS_DOWN
        and verdict.worst_run.pending_fence_targets
        and not is_avoidable(verdict, proof)
    ]
    candidate = watchdog_candidate(inputs)
    if not stuck_verdicts or candidate is None:
        return {}
    costs = _costs_with_candidate(
        inputs, candidate, {verdict.key for verdict in stuck_verdicts[:SIMILAR_FAULTS_MAX]}, jobs
    )
    return {verdict.id: Remedy(lines=candidate.lines) for verdict in stuck_verdicts if _is_cured(verdict, costs, proof)}


def _symptom_key(verdict: FaultVerdict, proof: Proof) -> object:
    """Return a key that is equal for verdicts that the same remedy is likely to cure."""
    run = verdict.worst_run
    if is_unmonitored(verdict, proof):
        return verdict.fault_count, verdict.outcome, "unseen"  # the failure goes unnoticed
    failed_service = (
        verdict.service if not run.pending_fence_targets and verdict.outcome < FaultOutcome.ALL_DOWN else ""
    )
    return (
        verdict.fault_count,
        verdict.outcome,
        run.were_all_nodes_off,
        run.has_fence_loop,
        run.stranded_addresses,
        run.pending_fence_targets,
        failed_service,
        tuple((cause.kind, cause.subject) for cause in verdict.down_causes[:3]),
    )


def is_unmonitored(verdict: FaultVerdict, proof: Proof) -> bool:
    """Return whether a service stays down because it has no monitor."""
    return (
        bool(verdict.service)
        and not proof.monitor_intervals_ms.get(verdict.service)
        and not verdict.worst_run.pending_fence_targets
        and verdict.outcome is FaultOutcome.STAYS_DOWN
    )


def is_avoidable(verdict: FaultVerdict, proof: Proof) -> bool:
    """Return whether another configuration could avoid the bad outcome of a verdict.

    A fault always causes some outage, so an outage counts as avoidable only if the configuration makes it worse. The
    loss of a node together with its fence device does not count as avoidable. Only a watchdog helps then, and
    `_watchdog_remedies` handles that case.
    """
    if verdict.worst_run.lost_writes:  # the cause is in DRBD's configuration or state
        return False
    if verdict.outcome is FaultOutcome.AT_RISK:
        return True
    if verdict.is_severe:  # services do not recover by themselves, or run twice
        return verdict.fault_count == 1 or (
            verdict.kind in ("service", "network")
            and (verdict.worst_run.were_all_nodes_off or not verdict.worst_run.pending_fence_targets)
        )
    if (
        verdict.outcome is not FaultOutcome.OUTAGE
        or verdict.kind == "device"
        or _is_inherent_failure(verdict.localized_message)
    ):
        return False
    affects_clone = any(name in proof.clone_services for name in verdict.affected_services)
    has_slow_monitor = proof.monitor_intervals_ms.get(verdict.service, 0) >= LONG_MONITOR_MS
    fails_back = verdict.kind == "node" and max(verdict.worst_run.outage_counts.values(), default=0) > 1
    # a node was fenced merely because a service died
    is_fenced_for_service = bool(verdict.worst_run.fenced_by) and verdict.kind == "service"
    return (
        is_fenced_for_service
        or bool(verdict.worst_run.fenced_by and proof.slow_actions)
        or (affects_clone and verdict.kind not in ("network", "nic"))
        or has_slow_monitor
        or fails_back
        or verdict.worst_run.has_fence_loop
    )


# The message codes of the faults whose outage no configuration shortens.
_INHERENT_FAILURE_CODES = frozenset(
    {
        "proving.place-fails",  # one network fails
        "proving.links-fail",  # all heartbeat links fail
        "proving.networks-fail",  # all networks fail
        "proving.fails",  # a fence device or an arbiter fails
        "proving.power-and",  # a fence device or an arbiter fails while a node loses power
        "proving.dies-fails",  # an action fails after a service has died
        "proving.dies-late",  # an action times out after a service has died
        "proving.move-fails",  # a stop fails during a planned move
    }
)


def _is_inherent_failure(description: Sentence) -> bool:
    """Return whether the described fault is the failure of an action, or of something that the cluster needs.

    No configuration shortens the resulting outage. For a pair of faults, the second one decides.
    """
    second_fault = description.fields.get("second")
    return (
        _is_inherent_failure(second_fault)
        if isinstance(second_fault, Sentence)
        else description.code in _INHERENT_FAILURE_CODES
    )


def cost_of(verdict: FaultVerdict) -> FaultCost:
    outage_count = max(verdict.worst_run.outage_counts.values(), default=0)
    cause_count = (
        len({(cause.kind, cause.subject) for cause in verdict.down_causes}) if verdict.text == NO_FAULT_KEY else 0
    )
    return FaultCost(
        verdict.outcome,
        len(verdict.worst_run.fenced_by),
        len(verdict.affected_services),
        outage_count,
        int(verdict.outage_seconds) // 60,
        cause_count,
    )


def _is_cured(verdict: FaultVerdict, costs: dict[str, FaultCost], proof: Proof) -> bool:
    """Return whether the fault is cured, and no other simulated fault has become worse."""
    new_cost = costs.get(verdict.key)
    if new_cost is None or new_cost >= cost_of(verdict) or new_cost.outcome >= FaultOutcome.AT_RISK:
        return False
    old_outcomes = {old_verdict.key: old_verdict.outcome for old_verdict in proof.verdicts}
    return all(
        cost.outcome <= old_outcomes.get(key, FaultOutcome.SURVIVES) or cost.outcome < FaultOutcome.STAYS_DOWN
        for key, cost in costs.items()
    )


def _costs_with_candidate(
    inputs: ProofInputs, candidate: RemedyCandidate, fault_keys: Collection[str], jobs: int
) -> dict[str, FaultCost]:
    """Return the costs of the faults with a candidate applied, by their keys.

    The result is empty if the candidate's commands fail, or if some of the faults cannot be simulated.
    """

    def simulate_in_child() -> bytes:
        new_inputs = apply_candidate(inputs, candidate)
        if new_inputs is None:
            return _encoder.encode({})

        proof = prove(
            new_inputs.settings,
            new_inputs.cib,
            jobs=jobs,
            is_selected=lambda fault: fault.key in fault_keys,
            recorded_durations=inputs.recorded_durations,
        )
        if not all(verdict.is_simulated for verdict in proof.verdicts):
            return _encoder.encode({})
        costs = {verdict.key: cost_of(verdict) for verdict in proof.verdicts}
        return _encoder.encode({NO_FAULT_KEY: FaultCost(FaultOutcome.SURVIVES, 0, 0, 0, 0)} | costs)

    return next(decoded(_decoder, data) for _, data in run_forked([simulate_in_child], 1))


def apply_candidate(inputs: ProofInputs, candidate: RemedyCandidate) -> ProofInputs | None:
    """Return the inputs with the candidate applied, or None if the shell rejects one of its commands."""
    command_lines = candidate.simulated_commands or tuple(
        command for line in candidate.lines if (command := crm_arguments(line))
    )
    commands = [shlex.split(command, comments=True) for command in command_lines]
    settings = candidate.settings or inputs.settings
    if candidate.repaired_devices:
        inputs = msgspec.structs.replace(inputs, cib=repair_devices(inputs.cib, candidate.repaired_devices))
    if not commands:
        return msgspec.structs.replace(inputs, settings=settings)
    with tempfile.TemporaryDirectory(prefix="quorate-prove-") as directory:
        path = os.path.join(directory, "cib.xml")
        with open(path, "wb") as file:
            file.write(_cib_with_nodes(inputs))
        for argv in commands:
            output = io.StringIO()
            call = Invocation(
                name="crm",
                args=["-F", *argv],
                out=output,
                err=output,
                user="root",
                environ={"CIB_file": path},
                wall_clock=lambda: float(WALL_EPOCH),
                may_run_agents=False,
            )
            if crm.main(call):
                return None
        with open(path, "rb") as file:
            cib = Cib.parse(file.read())
    # The shell can clear failures only on a running cluster.
    for pair in fail_counts(cib, candidate.cleaned_resource) if candidate.cleaned_resource else ():
        remove_element(pair)
    return msgspec.structs.replace(inputs, settings=settings, cib=cib)


def _cib_with_nodes(inputs: ProofInputs) -> bytes:
    """Return the CIB with all nodes and with its status, which has the durations of agent actions."""
    cib = Cib.parse(initial_cib(inputs.cib, inputs.settings))
    nodes = cib.section("nodes")
    if nodes is None:
        nodes = etree.SubElement(cib.configuration, "nodes")
    existing_nodes = {node.get("uname") for node in nodes}
    for node in inputs.settings.nodes:
        if node.name not in existing_nodes:
            etree.SubElement(nodes, "node", id=str(node.id), uname=node.name)
    for child in inputs.cib.copy().status:
        cib.status.append(child)
    return etree.tostring(cib.root)

"""Formats the result of `quorate prove` as text.

A `Proof` has one `FaultVerdict` (outcome) for each simulated fault. A verdict is *grave* if services do not recover by
themselves, or run twice. Grave verdicts come first, with one line per cause, and with the remedy if one was found. The
longest outage of each kind of fault follows.

The texts of "proving.*" are in `model/words/english/proving`. `LocalizedText` is such a message or a plain string.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.diagnosis.promise_summary import summarize_promises
from quorate.model.cib.remotes import remote_nodes
from quorate.model.fencing.configuration import read_devices
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words
from quorate.tools.explain.causes import ExplainedCause
from quorate.tools.explain.text import cause_message

from .configured import guest_names_by_service
from .drbd_inputs import clones_without_handler, current_obstacles
from .election import KEY_TAKEOVER_MS
from .inputs import ProofInputs
from .proof import NO_FAULT_KEY, Proof
from .remedies import Remedy, is_unmonitored
from .times import ActionDurations
from .verdicts import FaultOutcome, FaultVerdict, worst_store_effects

LABEL_WIDTH, FAULT_WIDTH_MIN, FAULT_WIDTH_MAX = (
    12,
    40,
    72,
)  # column widths
ROWS_MAX = 10  # for each grave outcome
NAMES_MAX = 8
REASONS_MAX = 3
NOTHING_SIMULATED_TEXT = "no fault was simulated, because no service runs: fix that first, then prove again"
SAME_REMEDY_TEXT = "the same as above"
NEVER_SIMULATED_TEXT = "what agents do inside"  # "Not simulated" always lists the internals of the agents.
# The next constants classify the scheduler's reasons (*causes*) why a service does not run. Primary causes are shown
# first. "undefended" means that the service could run on two nodes at once, because there is neither fencing nor an
# arbiter (a third party that decides between partitions).
_PRIMARY_CAUSES = ("undefended", "fencing", "quorum", "ticket", "standby", "drbd-banned", "drbd-no-score")
# The service depends on another resource. Such a cause is hidden if that resource is down too.
_DEPENDENCY_CAUSES = ("colocation", "needs")
_MINOR_CAUSES = ("clone-limit",)  # causes that add little to others
_RECOVERING_POLICIES = ("restart", "demote", "ignore", "fence")  # on-fail values with which a service recovers
_DERIVED_CAUSES = frozenset(
    {  # causes that are consequences of others
        "stickiness",  # the service stays where it is
        "best",  # another node has at least as good a score
        "failure",
        "node-offline",
        "no-node",  # no node may run it
        "failed",  # it has failed on every available node
        "forbidden",  # constraints keep it from every available node
        "needs",  # it needs a resource that does not run
        "node-unclean",
    }
)


def format_proof(inputs: ProofInputs, proof: Proof, remedies: dict[str, Remedy], *, verbose: bool = False) -> list[str]:
    # `NO_FAULT_KEY` is also the text of the verdict on the cluster without any fault.
    faults = [verdict for verdict in proof.verdicts if verdict.text != NO_FAULT_KEY]
    output = [_format_header(inputs, proof, len(faults)), *_format_conditions(inputs, proof)]
    if not any(verdict.outcome is FaultOutcome.UNSAFE for verdict in proof.verdicts):
        output.append(f"{FaultOutcome.UNSAFE.text:<{LABEL_WIDTH}}none: no service ever had two owners")
    width = max(
        FAULT_WIDTH_MIN,
        min(
            FAULT_WIDTH_MAX,
            2
            + max(
                (len(verdict.text) for verdict in proof.verdicts if verdict.outcome > FaultOutcome.OUTAGE), default=0
            ),
        ),
    )
    grave_lines, hidden_count = _format_grave_verdicts(proof, remedies, width, verbose=verbose)
    output += grave_lines
    outages = sorted(
        (verdict for verdict in faults if verdict.outcome is FaultOutcome.OUTAGE),
        key=lambda verdict: -verdict.outage_seconds,
    )
    shown_outages = outages if verbose else _longest_per_kind(outages)
    for verdict in shown_outages:
        output.append(format_row(verdict, proof, width))
        if verdict.id in remedies:
            output += _format_remedy(remedies[verdict.id].lines, verdict)
    # The effect on programs such as Patroni, which elect their primary through quorate's key-value store.
    store_effects = worst_store_effects(inputs.settings.store.nodes, proof.verdicts)
    output += [
        f"{'STORE':<{LABEL_WIDTH}}{effect.verdict.text:<{width - 1}} {in_words(effect.localized_message)}"
        for effect in store_effects
    ]
    survived_faults = [
        verdict for verdict in faults if verdict.outcome is FaultOutcome.SURVIVES and verdict.is_simulated
    ]
    if verbose:
        output += [f"{'survived':<{LABEL_WIDTH}}{verdict.text}" for verdict in survived_faults]
    if proof.disabled_services:
        output.append(
            f"{'switched off':<{LABEL_WIDTH}} {format_names(proof.disabled_services)} (target-role or a cluster option)"
        )
    if any(verdict.is_advisory and verdict.outcome > FaultOutcome.OUTAGE for verdict in faults):
        output.append(f"{'':<{LABEL_WIDTH}}{in_words(say('proving.advisory'))}")
    output += [f"{'MEMORY':<{LABEL_WIDTH}}not measured: {line}" for line in inputs.unmeasured_memory]
    output.append(
        _format_footer(
            inputs,
            hidden_count,
            len(outages) - len(shown_outages),
            len(survived_faults),
            verbose=verbose,
            has_faults=bool(faults),
        )
    )
    output += [
        f"{'not simulated':<{LABEL_WIDTH}}{verdict.text}: {verdict.problem}"
        for verdict in proof.verdicts
        if verdict.problem
    ]
    return output


def _format_conditions(inputs: ProofInputs, proof: Proof) -> list[str]:
    """Return the lines on the state of the cluster before any fault."""
    output = [f"{'FENCING':<{LABEL_WIDTH}}{broken_group.reason}" for broken_group in inputs.broken_devices]
    output += [f"{'MEMORY':<{LABEL_WIDTH}}{in_words(shortage.message)}" for shortage in inputs.memory_shortages]
    output += [f"{'DRBD':<{LABEL_WIDTH}}{in_words(message)}" for message in drbd_messages(inputs)]
    # a promise is a node's guarantee to self-fence within a known time after it loses contact
    output += [f"{'PROMISE':<{LABEL_WIDTH}}{in_words(message)}" for message in summarize_promises(inputs.promises)]
    output += [f"{'PRESENT':<{LABEL_WIDTH}}{in_words(message)}" for message in present_state_messages(proof)]
    if inputs.is_in_maintenance:
        output.append(
            f"{'MAINTENANCE':<{LABEL_WIDTH}}no fault is recovered until `crm maintenance off`; this is what happens afterwards"
        )
    return output


def _format_grave_verdicts(
    proof: Proof, remedies: dict[str, Remedy], width: int, *, verbose: bool
) -> tuple[list[str], int]:
    """Return the rows of the grave verdicts with their remedies, and the number of verdicts that are left out."""
    output: list[str] = []
    hidden_count, shown_remedies = 0, set[tuple[str, ...]]()
    for outcome in (FaultOutcome.UNSAFE, FaultOutcome.ALL_DOWN, FaultOutcome.STAYS_DOWN, FaultOutcome.AT_RISK):
        verdicts_by_cause: dict[object, list[FaultVerdict]] = {}  # grouped by cause, and by whether there is a remedy
        for verdict in sorted(
            (verdict for verdict in proof.verdicts if verdict.outcome is outcome),
            key=lambda verdict: (verdict.fault_count, verdict.id not in remedies),
        ):
            # Only a limited number of remedies is simulated. A service without a monitor therefore counts as having
            # a remedy even if none was simulated for it.
            has_remedy = verdict.id in remedies or is_unmonitored(verdict, proof)
            verdicts_by_cause.setdefault((verdict.fault_count > 1, has_remedy, cause_key(verdict, proof)), []).append(
                verdict
            )
        for number, similar_verdicts in enumerate(verdicts_by_cause.values()):
            if number >= ROWS_MAX and not verbose:
                hidden_count += len(similar_verdicts)
                continue
            output += (
                [format_row(verdict, proof, width) for verdict in similar_verdicts]
                if verbose
                else [format_row(similar_verdicts[0], proof, width, similar_verdicts)]
            )
            remedy_lines = tuple(
                dict.fromkeys(
                    line
                    for verdict in similar_verdicts
                    if verdict.id in remedies
                    for line in remedies[verdict.id].lines
                )
            )
            output += _format_remedy(
                (SAME_REMEDY_TEXT,) if remedy_lines and remedy_lines in shown_remedies else remedy_lines,
                similar_verdicts[0],
            )
            shown_remedies.add(remedy_lines)
    return output, hidden_count


def present_state_messages(proof: Proof) -> Iterator[Sentence]:
    """Yield what is unusual or assumed in the state from which the faults start."""
    if proof.offline_nodes:
        yield say("timing.offline", nodes=proof.offline_nodes)
    if proof.misplaced_services:
        yield say("timing.proof-misplaced", names=proof.misplaced_services)
    for attribute, node in proof.leader_holders.items():
        yield say("timing.election", attribute=attribute, node=node, ms=KEY_TAKEOVER_MS)


def drbd_messages(inputs: ProofInputs) -> list[Sentence]:
    """Return what the proof knows and assumes about DRBD."""
    return [
        *(say("drbd.handler-missing", name=name) for name in clones_without_handler(inputs.cib)),
        *(say("drbd.handler-assumed", name=name) for name in inputs.unchecked_drbd_clones),
        *(
            say("cluster.next-drbd", name=obstacle.clone_id, node=obstacle.node, why=obstacle.message)
            for obstacle in current_obstacles(inputs.cib)
        ),
    ]


def _format_header(inputs: ProofInputs, proof: Proof, fault_count: int) -> str:
    nodes = " ".join(node.name for node in inputs.settings.nodes)
    if remotes := [*remote_nodes(inputs.cib), *guest_names_by_service(inputs.cib).values()]:
        nodes += f" (remote: {' '.join(remotes)})"
    durations = ActionDurations(inputs.cib, inputs.recorded_durations)
    measured_services = [name for name in proof.services if durations.is_measured(name)]
    assumed_services = [name for name in proof.services if not durations.is_measured(name)]
    parts = [f"from history: {format_names(measured_services)}"] if measured_services else []
    parts += [f"assumed: {format_names(assumed_services)}"] if assumed_services else []
    fencing_ms = [ms for device in read_devices(inputs.cib) if (ms := durations.fencing_ms(device.id)) is not None]
    parts.append(
        f"fence devices up to {_format_seconds(max(fencing_ms) / 1000)} s"
        if fencing_ms
        else "fence devices 5 s (assumed)"
    )
    return f"{nodes}, {fault_count} fault{'' if fault_count == 1 else 's'}. Times {'; '.join(parts)}"


def format_names(names: Sequence[str]) -> str:
    overflow_text = f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else ""
    return " ".join(names[:NAMES_MAX]) + overflow_text


def format_outcome(verdict: FaultVerdict) -> str:
    """Return the outcome of a fault in a word or two."""
    if not verdict.is_simulated:
        return "not played"
    return (
        f"{_format_seconds(verdict.outage_seconds)} s"
        if verdict.outcome is FaultOutcome.OUTAGE
        else verdict.outcome.text
    )


def format_row(
    verdict: FaultVerdict, proof: Proof, width: int = FAULT_WIDTH_MIN, similar_verdicts: Sequence[FaultVerdict] = ()
) -> str:
    """Return the line for a verdict.

    `similar_verdicts` lists all verdicts with the same cause, beginning with this one. The line then stands for all of
    them.
    """
    label = (
        f"{_format_seconds(verdict.outage_seconds):>4} s"
        if verdict.outcome is FaultOutcome.OUTAGE
        else verdict.outcome.text
    )
    frequency = (
        f" ({verdict.outcome_count} of {verdict.run_count} runs)" if verdict.outcome_count < verdict.run_count else ""
    )
    more_faults_text = (
        f" (and {len(similar_verdicts) - 1} more fault{'s' if len(similar_verdicts) > 2 else ''})"
        if len(similar_verdicts) > 1
        else ""
    )
    return (
        f"{label:<{LABEL_WIDTH}}{verdict.text:<{width - 1}} "
        f"{in_words(detail_message(verdict, proof, similar_verdicts))}{more_faults_text or frequency}"
    )


def cause_key(verdict: FaultVerdict, proof: Proof) -> object:
    """Return a key that is equal for faults that end badly for the same reason."""
    run = verdict.worst_run
    if verdict.outcome is FaultOutcome.UNSAFE:
        return tuple(run.duplicate_owners), tuple(run.lost_writes)
    if run.wrongly_fenced or verdict.outcome is FaultOutcome.ALL_DOWN:
        return run.were_all_nodes_off, tuple(sorted(run.wrongly_fenced.items()))
    if verdict.outcome is FaultOutcome.AT_RISK:
        return tuple(run.refused_starts) or tuple(run.unfenced_nodes)
    if run.pending_fence_targets or is_unmonitored(verdict, proof):
        return run.pending_fence_targets
    return _stays_down_reason(verdict, proof)


def _format_remedy(remedy_lines: Sequence[str], first_verdict: FaultVerdict) -> list[str]:
    """Return the lines with the remedy that helped in the simulation, and the command that replays the first of the
    faults.
    """
    replay_hint = f"again: quorate prove --show {first_verdict.id}"
    output = [f"{'':<{LABEL_WIDTH}}do: {line}" for line in remedy_lines]
    if first_verdict.text == NO_FAULT_KEY or (not output and first_verdict.outcome < FaultOutcome.ALL_DOWN):
        return output
    return [*output[:-1], f"{output[-1]}      {replay_hint}"] if output else [f"{'':<{LABEL_WIDTH}}{replay_hint}"]


def _format_seconds(seconds: float) -> str:
    return f"{seconds:.1f}" if seconds < 1 else f"{seconds:.0f}"


def detail_message(verdict: FaultVerdict, proof: Proof, similar_verdicts: Sequence[FaultVerdict] = ()) -> LocalizedText:
    """Return a message that says which services are affected, and why. It covers all verdicts in `similar_verdicts`, if
    that is given.
    """
    run = verdict.worst_run
    affected_names = _names_message(
        [
            name
            for name in proof.services
            if any(name in similar_verdict.affected_services for similar_verdict in similar_verdicts or (verdict,))
        ]
    )
    other_fenced_nodes = tuple(name for name in run.fenced_by if name not in run.pending_fence_targets)
    fenced_message: LocalizedText = say("proving.fenced", nodes=other_fenced_nodes) if other_fenced_nodes else ""
    self_fenced_message: LocalizedText = (
        say("proving.self-fenced", nodes=run.self_fenced_nodes) if run.self_fenced_nodes else ""
    )
    match verdict.outcome:
        case FaultOutcome.UNSAFE:
            return _join_messages(
                *(
                    say("proving.twice", name=name, nodes=tuple(nodes))
                    for name, nodes in list(run.duplicate_owners.items())[:2]
                ),
                *(say("drbd.writes-lost", name=name, node=node) for name, node in list(run.lost_writes.items())[:2]),
            )
        case FaultOutcome.ALL_DOWN if run.were_all_nodes_off:
            if run.wrongly_fenced:
                return _wrong_node_message(verdict)
            return (
                say("proving.shooters", nodes=run.mutual_fencers)  # "... fence each other"
                if run.mutual_fencers
                else _join_messages(fenced_message, say("proving.nobody-left"))
            )
        case FaultOutcome.ALL_DOWN:
            return _join_messages(
                say("proving.because", whom=affected_names, why=say("proving.no-quorum")), self_fenced_message
            )
        case FaultOutcome.STAYS_DOWN if run.pending_fence_targets:
            # the services wait until these nodes are fenced
            return say("proving.awaited", whom=affected_names, nodes=tuple(run.pending_fence_targets))
        case FaultOutcome.STAYS_DOWN:
            reason = _stays_down_reason(verdict, proof, similar_verdicts)
            return say("proving.because", whom=affected_names, why=reason) if reason else affected_names
        case FaultOutcome.AT_RISK if run.wrongly_fenced:
            return _wrong_node_message(verdict)
        case FaultOutcome.AT_RISK if run.unfenced_nodes and not run.refused_starts:
            return say("proving.unfenced", nodes=tuple(run.unfenced_nodes))
        case FaultOutcome.AT_RISK:
            # the start was refused, because a lost node might still be running the services
            return say("proving.refused", whom=affected_names)
        case FaultOutcome.OUTAGE:
            return _join_messages(
                _names_message(verdict.affected_services),
                fenced_message,
                self_fenced_message,
                _timeout_message(verdict, proof) if fenced_message else "",
                _slow_monitor_message(verdict, proof),
                _failback_message(verdict),
            )
    return ""


def _names_message(names: Sequence[str]) -> LocalizedText:
    hidden_count = len(names) - NAMES_MAX
    return (
        say("proving.names-more", names=tuple(names[:NAMES_MAX]), count=hidden_count)
        if hidden_count > 0
        else " ".join(names)
    )


def _wrong_node_message(verdict: FaultVerdict) -> Sentence:
    name, device = next(iter(verdict.worst_run.wrongly_fenced.items()))
    # "DEVICE powers off NODE when another node is the target"
    return say("proving.astray", device=device, node=name)


def _timeout_message(verdict: FaultVerdict, proof: Proof) -> LocalizedText:
    """Return a message if an action of one of the services takes longer than its timeout, or else ""."""
    slow_action = next((action for action in proof.slow_actions if action.resource in verdict.affected_services), None)
    if slow_action is None:
        return ""
    duration, timeout = f"{slow_action.duration_ms / 1000:.0f}", f"{slow_action.timeout_ms / 1000:.0f}"
    return say(
        "proving.late", operation=slow_action.operation, resource=slow_action.resource, needs=duration, may=timeout
    )


def _join_messages(*parts: LocalizedText) -> LocalizedText:
    messages = tuple(part for part in parts if part)
    return messages[0] if len(messages) == 1 else say("proving.several", parts=messages) if messages else ""


def _failback_message(verdict: FaultVerdict) -> LocalizedText:
    """Return a message if services have another outage because they move back when their node returns."""
    outage_count = max(verdict.worst_run.outage_counts.values(), default=0)
    return say("proving.again", times=outage_count) if outage_count > 1 and verdict.kind == "node" else ""


def _slow_monitor_message(verdict: FaultVerdict, proof: Proof) -> LocalizedText:
    """Return a message if most of the outage was spent waiting for the next monitor."""
    if verdict.service in proof.event_monitored_services:
        return ""
    interval = proof.monitor_intervals_ms.get(verdict.service, 0) / 1000
    # This message gives the monitor interval.
    return say("proving.looks-seldom", seconds=f"{interval:.0f}") if interval > verdict.outage_seconds / 2 else ""


def _stays_down_reason(
    verdict: FaultVerdict, proof: Proof, similar_verdicts: Sequence[FaultVerdict] = ()
) -> LocalizedText:
    """Return why services stay down although no node is waiting to be fenced."""
    if verdict.worst_run.stranded_addresses:
        return say("proving.stranded")
    if is_unmonitored(verdict, proof):
        unmonitored_services = {similar_verdict.service for similar_verdict in similar_verdicts or (verdict,)}
        role: LocalizedText = (
            say("proving.for-promoted") if unmonitored_services <= {*proof.promotable_services} else ""
        )
        if unmonitored_services == {
            name for similar_verdict in similar_verdicts or (verdict,) for name in similar_verdict.affected_services
        }:
            return say("proving.no-monitor", role=role)
        return say("proving.no-monitor-of", names=_names_message(sorted(unmonitored_services)), role=role)
    if timeout_message := _timeout_message(verdict, proof):
        return timeout_message
    if (
        verdict.service in proof.promotable_services
        and proof.demote_on_fail.get(verdict.service, "restart") not in _RECOVERING_POLICIES
    ):
        # `wish` is the on-fail value
        return say("proving.demote-fails", wish=proof.demote_on_fail[verdict.service])
    if verdict.text == NO_FAULT_KEY:  # several things may be wrong
        messages = dict.fromkeys(
            cause_message(service_root_causes[0])
            for causes in verdict.worst_run.down_causes.values()
            if (service_root_causes := root_causes(verdict, causes, proof))
        )
        return _join_messages(*list(messages)[:REASONS_MAX])
    cause = next(iter(root_causes(verdict, verdict.down_causes, proof)), None)
    return cause_message(cause) if cause is not None else ""


def root_causes(verdict: FaultVerdict, causes: Sequence[ExplainedCause], proof: Proof) -> list[ExplainedCause]:
    """Return the causes that do not follow from others or from the fault itself, the most important first."""
    derived_kinds = {*_DERIVED_CAUSES, "standby"} if verdict.kind == "planned" else _DERIVED_CAUSES
    down_resources = {
        *verdict.worst_run.down_services,
        *(proof.top_level_ids.get(name, "") for name in verdict.worst_run.down_services),
    }
    negative_causes = [cause for cause in causes if cause.kind not in derived_kinds and (cause.score or 0) <= 0]
    direct_causes = [cause for cause in negative_causes if cause.detail != "implied"] or negative_causes
    direct_causes = [
        cause
        for cause in direct_causes
        if cause.kind not in _DEPENDENCY_CAUSES or (cause.resource or "").partition(":")[0] not in down_resources
    ] or direct_causes
    return sorted(direct_causes, key=lambda cause: (cause.kind not in _PRIMARY_CAUSES, cause.kind in _MINOR_CAUSES))


def _format_footer(
    inputs: ProofInputs, hidden_count: int, outage_count: int, survived_count: int, *, verbose: bool, has_faults: bool
) -> str:
    parts = [f"{hidden_count} more like these"] if hidden_count else []
    parts += [f"{outage_count} more outage{'s' if outage_count > 1 else ''}"] if outage_count else []
    parts.append(
        f"{survived_count} fault{'s' if survived_count != 1 else ''} survived" if has_faults else NOTHING_SIMULATED_TEXT
    )
    not_simulated = [*inputs.not_simulated, NEVER_SIMULATED_TEXT]
    return (
        f"{', '.join(parts)}{' (-v)' if has_faults and not verbose else ''}. Not simulated: {', '.join(not_simulated)}"
    )


def _longest_per_kind(outages: Sequence[FaultVerdict]) -> list[FaultVerdict]:
    """Return the longest outage for each kind of fault.

    Service faults count as two kinds: the service only dies, or it dies and an action then fails or times out. So do
    planned actions, which may succeed or fail.
    """
    by_kind: dict[str, FaultVerdict] = {}
    for verdict in outages:
        is_plain = verdict.localized_message.code in ("proving.dies", "proving.standby")
        by_kind.setdefault(f"{verdict.kind}{is_plain}", verdict)
    return list(by_kind.values())


# `--against OLD.xml`: the faults whose outcome changes with the new configuration.


TOLERANCE_SECONDS, TOLERANCE_SHARE = 2.0, 0.2  # outages that differ by less count as equal


def changed_verdicts(old_proof: Proof, new_proof: Proof) -> tuple[list[FaultVerdict], list[FaultVerdict]]:
    """Return the faults with a worse outcome than before, and those with a better one.

    A fault that exists in only one of the proofs counts if it is grave.
    """
    old_verdicts = {verdict.key: verdict for verdict in old_proof.verdicts}
    worse_verdicts = [verdict for verdict in new_proof.verdicts if is_worse(verdict, old_verdicts.get(verdict.key))]
    better_verdicts = [
        verdict
        for verdict in new_proof.verdicts
        if verdict.key in old_verdicts and is_worse(old_verdicts[verdict.key], verdict)
    ]
    removed_verdicts = [
        verdict
        for verdict in old_proof.verdicts
        if verdict.key not in {new_verdict.key for new_verdict in new_proof.verdicts} and verdict.is_severe
    ]
    return worse_verdicts, [*better_verdicts, *removed_verdicts]


def is_worse(verdict: FaultVerdict, baseline: FaultVerdict | None) -> bool:
    if baseline is None:
        return verdict.is_severe
    if not (verdict.is_simulated and baseline.is_simulated):
        return False
    if verdict.outcome is not baseline.outcome:
        return verdict.outcome > baseline.outcome
    extra_seconds = verdict.outage_seconds - baseline.outage_seconds
    return verdict.outcome is FaultOutcome.OUTAGE and extra_seconds >= max(
        TOLERANCE_SECONDS, TOLERANCE_SHARE * baseline.outage_seconds
    )


def format_comparison(old_proof: Proof, new_proof: Proof) -> Iterator[str]:
    old_verdicts, new_verdicts = (
        {verdict.key: verdict for verdict in proof.verdicts} for proof in (old_proof, new_proof)
    )
    worse_verdicts, better_verdicts = changed_verdicts(old_proof, new_proof)
    for label, verdicts in (("worse", worse_verdicts), ("better", better_verdicts)):
        for verdict in verdicts:
            old_outcome = format_outcome(old_verdicts[verdict.key]) if verdict.key in old_verdicts else "no such fault"
            new_outcome = format_outcome(new_verdicts[verdict.key]) if verdict.key in new_verdicts else "no such fault"
            detail = (
                in_words(detail_message(new_verdicts[verdict.key], new_proof)) if verdict.key in new_verdicts else ""
            )
            yield f"{label:<8}{verdict.text:<39} {old_outcome} -> {new_outcome}{f': {detail}' if detail else ''}"
    unsimulated_verdicts = [
        verdict
        for verdict in new_proof.verdicts
        if not (verdict.is_simulated and old_verdicts.get(verdict.key, verdict).is_simulated)
    ]
    yield from (
        f"unknown {verdict.text:<39} it cannot be simulated: {verdict.problem or old_verdicts[verdict.key].problem}"
        for verdict in unsimulated_verdicts
    )
    unchanged_count = (
        len(new_proof.verdicts)
        - len(unsimulated_verdicts)
        - len([verdict for verdict in (*worse_verdicts, *better_verdicts) if verdict.key in new_verdicts])
    )
    yield f"{unchanged_count} of {len(new_proof.verdicts)} faults end as before"

"""Formats the result of `quorate prove` as text.

A `Proof` has one `Verdict` (outcome) for each simulated fault. A verdict is *grave* if services do not recover by
themselves or run twice. Grave verdicts come first, with one line per cause and the remedy, if one was found. The
longest outage of each kind of fault follows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.cib.remotes import remote_nodes
from quorate.model.fencing.devices import read_devices
from quorate.model.promise_summary import summarize_promises
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import in_words
from quorate.tools.explain.causes import Because
from quorate.tools.explain.text import cause_message

from .configured import guests
from .inputs import Inputs
from .proof import NO_FAULT, Proof
from .remedies import Remedy, is_unmonitored
from .times import Times
from .verdicts import FaultOutcome, Verdict, worst_store_effects

HEAD, TEXT, WIDTH_MAX = 12, 40, 72  # column widths: the label, and the minimum and maximum for the fault's text
ROWS_MAX = 10  # for each grave outcome
NAMES_MAX = 8
REASONS_MAX = 3
NOT_PLAYED = "no fault was simulated, because no service runs: fix that first, then prove again"
AS_ABOVE = "the same as above"
ALWAYS_LEFT_OUT = "what agents do inside"
_FIRST = ("undefended", "fencing", "quorum", "ticket", "standby")  # causes that are shown before others
_DEPENDENCY_CAUSES = ("colocation", "needs")  # uninformative if the other resource is down too
_LAST = ("clone-limit",)  # causes that add little to others
_RECOVERING_POLICIES = ("restart", "demote", "ignore", "fence")  # on-fail values with which a service recovers
_DERIVED_CAUSES = frozenset(
    {  # causes that are consequences of others
        "stickiness",
        "best",
        "failure",
        "node-offline",
        "no-node",
        "failed",
        "forbidden",
        "needs",
        "node-unclean",
    }
)


def format_proof(inputs: Inputs, proof: Proof, remedies: dict[str, Remedy], *, verbose: bool = False) -> list[str]:
    faults = [verdict for verdict in proof.verdicts if verdict.text != NO_FAULT]
    output = [
        _format_header(inputs, proof, len(faults)),
        *(f"{'FENCING':<{HEAD}}{broken.text}" for broken in inputs.powerless),
    ]
    output += [f"{'MEMORY':<{HEAD}}{in_words(crowded.message)}" for crowded in inputs.crowded]
    output += [f"{'PROMISE':<{HEAD}}{in_words(message)}" for message in summarize_promises(inputs.promises)]
    if inputs.is_maintained:
        output.append(
            f"{'MAINTENANCE':<{HEAD}}no fault is recovered until `crm maintenance off`; this is what happens afterwards"
        )
    if not any(verdict.word is FaultOutcome.UNSAFE for verdict in proof.verdicts):
        output.append(f"{FaultOutcome.UNSAFE.text:<{HEAD}}none: no service ever had two owners")
    hidden, shown_remedies = 0, set[tuple[str, ...]]()
    width = max(
        TEXT,
        min(
            WIDTH_MAX,
            2 + max((len(verdict.text) for verdict in proof.verdicts if verdict.word > FaultOutcome.OUTAGE), default=0),
        ),
    )
    for outcome in (FaultOutcome.UNSAFE, FaultOutcome.ALL_DOWN, FaultOutcome.STAYS_DOWN, FaultOutcome.AT_RISK):
        alike: dict[object, list[Verdict]] = {}  # grouped by cause, and by whether there is a remedy
        for verdict in sorted(
            (verdict for verdict in proof.verdicts if verdict.word is outcome),
            key=lambda verdict: (verdict.count, verdict.id not in remedies),
        ):
            # If many services lack a monitor, the remedy is not simulated for each of them.
            has_remedy = verdict.id in remedies or is_unmonitored(verdict, proof)
            alike.setdefault((verdict.count > 1, has_remedy, cause_key(verdict, proof)), []).append(verdict)
        for number, rows in enumerate(alike.values()):
            if number >= ROWS_MAX and not verbose:
                hidden += len(rows)
                continue
            output += (
                [format_row(verdict, proof, width) for verdict in rows]
                if verbose
                else [format_row(rows[0], proof, width, rows)]
            )
            remedy_lines = tuple(
                dict.fromkeys(line for verdict in rows if verdict.id in remedies for line in remedies[verdict.id].lines)
            )
            output += _format_remedy(
                (AS_ABOVE,) if remedy_lines and remedy_lines in shown_remedies else remedy_lines, rows[0]
            )
            shown_remedies.add(remedy_lines)
    outages = sorted(
        (verdict for verdict in faults if verdict.word is FaultOutcome.OUTAGE), key=lambda verdict: -verdict.seconds
    )
    shown = outages if verbose else _longest_per_kind(outages)
    for verdict in shown:
        output.append(format_row(verdict, proof, width))
        if verdict.id in remedies:
            output += _format_remedy(remedies[verdict.id].lines, verdict)
    stores = worst_store_effects(inputs.settings.store.nodes, proof.verdicts)
    output += [f"{'STORE':<{HEAD}}{effect.fault.text:<{width - 1}} {in_words(effect.said)}" for effect in stores]
    survived = [verdict for verdict in faults if verdict.word is FaultOutcome.SURVIVES and verdict.is_simulated]
    if verbose:
        output += [f"{'survived':<{HEAD}}{verdict.text}" for verdict in survived]
    if proof.off:
        output.append(f"{'switched off':<{HEAD}} {format_names(proof.off)} (target-role or a cluster option)")
    output.append(
        _format_footer(
            inputs, hidden, len(outages) - len(shown), len(survived), verbose=verbose, is_played=bool(faults)
        )
    )
    output += [
        f"{'not simulated':<{HEAD}}{verdict.text}: {verdict.problem}" for verdict in proof.verdicts if verdict.problem
    ]
    return output


def _format_header(inputs: Inputs, proof: Proof, count: int) -> str:
    nodes = " ".join(node.name for node in inputs.settings.nodes)
    if remotes := [*remote_nodes(inputs.cib), *guests(inputs.cib).values()]:
        nodes += f" (remote: {' '.join(remotes)})"
    times = Times(inputs.cib, inputs.recorded)
    measured = [name for name in proof.services if times.is_measured(name)]
    assumed = [name for name in proof.services if not times.is_measured(name)]
    parts = [f"from history: {format_names(measured)}"] if measured else []
    parts += [f"assumed: {format_names(assumed)}"] if assumed else []
    fencing_ms = [ms for device in read_devices(inputs.cib) if (ms := times.fencing_ms(device.id)) is not None]
    parts.append(
        f"fence devices up to {_format_seconds(max(fencing_ms) / 1000)} s"
        if fencing_ms
        else "fence devices 5 s (assumed)"
    )
    return f"{nodes}, {count} fault{'' if count == 1 else 's'}. Times {'; '.join(parts)}"


def format_names(items: Sequence[str]) -> str:
    more = f" and {len(items) - NAMES_MAX} more" if len(items) > NAMES_MAX else ""
    return " ".join(items[:NAMES_MAX]) + more


def format_outcome(verdict: Verdict) -> str:
    """Return the outcome of a fault in a word or two."""
    if not verdict.is_simulated:
        return "not played"
    return f"{_format_seconds(verdict.seconds)} s" if verdict.word is FaultOutcome.OUTAGE else verdict.word.text


def format_row(verdict: Verdict, proof: Proof, width: int = TEXT, alike: Sequence[Verdict] = ()) -> str:
    """Return the line for a verdict. It also represents the faults in `similar`, which have the same cause and of which
    this is the first.
    """
    head = f"{_format_seconds(verdict.seconds):>4} s" if verdict.word is FaultOutcome.OUTAGE else verdict.word.text
    frequency = f" ({verdict.times} of {verdict.runs} runs)" if verdict.times < verdict.runs else ""
    more = f" (and {len(alike) - 1} more fault{'s' if len(alike) > 2 else ''})" if len(alike) > 1 else ""
    return f"{head:<{HEAD}}{verdict.text:<{width - 1}} {in_words(remark(verdict, proof, alike))}{more or frequency}"


def cause_key(verdict: Verdict, proof: Proof) -> object:
    """Return a key that is equal for faults that end badly for the same reason."""
    run = verdict.worst
    if verdict.word is FaultOutcome.UNSAFE:
        return tuple(run.owners)
    if run.astray or verdict.word is FaultOutcome.ALL_DOWN:
        return run.was_dark, tuple(sorted(run.astray.items()))
    if verdict.word is FaultOutcome.AT_RISK:
        return tuple(run.refused) or tuple(run.unfenced)
    if run.awaited or is_unmonitored(verdict, proof):
        return run.awaited
    return _stays_down_reason(verdict, proof)


def _format_remedy(remedy_lines: Sequence[str], first: Verdict) -> list[str]:
    """Return the lines with the remedy that helped in the simulation, and the command that replays the first of the
    faults.
    """
    replay_hint = f"again: quorate prove --show {first.id}"
    output = [f"{'':<{HEAD}}do: {line}" for line in remedy_lines]
    if first.text == NO_FAULT or (not output and first.word < FaultOutcome.ALL_DOWN):
        return output
    return [*output[:-1], f"{output[-1]}      {replay_hint}"] if output else [f"{'':<{HEAD}}{replay_hint}"]


def _format_seconds(seconds: float) -> str:
    return f"{seconds:.1f}" if seconds < 1 else f"{seconds:.0f}"


def remark(verdict: Verdict, proof: Proof, alike: Sequence[Verdict] = ()) -> Said:
    """Return a message that says which services are affected, and why. It covers all verdicts in `similar`, if that is
    given.
    """
    run = verdict.worst
    affected = _names_message(
        [name for name in proof.services if any(name in other.services for other in alike or (verdict,))]
    )
    others = tuple(name for name in run.fenced if name not in run.awaited)
    fenced: Said = say("proving.fenced", nodes=others) if others else ""
    reset: Said = say("proving.self-fenced", nodes=run.struck) if run.struck else ""
    match verdict.word:
        case FaultOutcome.UNSAFE:
            return _join(
                *(say("proving.twice", name=name, nodes=tuple(nodes)) for name, nodes in list(run.owners.items())[:2])
            )
        case FaultOutcome.ALL_DOWN if run.was_dark:
            mutual_fencers = tuple(sorted(name for name, by in run.fenced.items() if run.fenced.get(by) == name))
            if run.astray:
                return _wrong_node_message(verdict)
            return (
                say("proving.shooters", nodes=mutual_fencers)
                if mutual_fencers
                else _join(fenced, say("proving.nobody-left"))
            )
        case FaultOutcome.ALL_DOWN:
            return _join(say("proving.because", whom=affected, why=say("proving.no-quorum")), reset)
        case FaultOutcome.STAYS_DOWN if run.awaited:
            return say("proving.awaited", whom=affected, nodes=tuple(run.awaited))
        case FaultOutcome.STAYS_DOWN:
            reason = _stays_down_reason(verdict, proof, alike)
            return say("proving.because", whom=affected, why=reason) if reason else affected
        case FaultOutcome.AT_RISK if run.astray:
            return _wrong_node_message(verdict)
        case FaultOutcome.AT_RISK if run.unfenced and not run.refused:
            return say("proving.unfenced", nodes=tuple(run.unfenced))
        case FaultOutcome.AT_RISK:
            return say("proving.refused", whom=affected)
        case FaultOutcome.OUTAGE:
            return _join(
                _names_message(verdict.services),
                fenced,
                reset,
                _timeout_message(verdict, proof) if fenced else "",
                _slow_monitor_message(verdict, proof),
                _failback_message(verdict),
            )
    return ""


def _names_message(items: Sequence[str]) -> Said:
    more = len(items) - NAMES_MAX
    return say("proving.names-more", names=tuple(items[:NAMES_MAX]), count=more) if more > 0 else " ".join(items)


def _wrong_node_message(verdict: Verdict) -> Sentence:
    name, device = next(iter(verdict.worst.astray.items()))
    return say("proving.astray", device=device, node=name)


def _timeout_message(verdict: Verdict, proof: Proof) -> Said:
    """Return a message if an action of one of the services takes longer than its timeout, or else ""."""
    late = next((action for action in proof.late if action.resource in verdict.services), None)
    if late is None:
        return ""
    duration, timeout = f"{late.needs_ms / 1000:.0f}", f"{late.may_ms / 1000:.0f}"
    return say("proving.late", operation=late.operation, resource=late.resource, needs=duration, may=timeout)


def _join(*parts: Said) -> Said:
    present = tuple(part for part in parts if part)
    return present[0] if len(present) == 1 else say("proving.several", parts=present) if present else ""


def _failback_message(verdict: Verdict) -> Said:
    """Return a message if services have another outage because they move back when their node returns."""
    times = max(verdict.worst.times.values(), default=0)
    return say("proving.again", times=times) if times > 1 and verdict.kind == "node" else ""


def _slow_monitor_message(verdict: Verdict, proof: Proof) -> Said:
    """Return a message if most of the outage was spent waiting for the next monitor."""
    if verdict.service in proof.heard:
        return ""
    interval = proof.monitors.get(verdict.service, 0) / 1000
    return say("proving.looks-seldom", seconds=f"{interval:.0f}") if interval > verdict.seconds / 2 else ""


def _stays_down_reason(verdict: Verdict, proof: Proof, alike: Sequence[Verdict] = ()) -> Said:
    """Return why services stay down although no node is waiting to be fenced."""
    if is_unmonitored(verdict, proof):
        unmonitored = {other.service for other in alike or (verdict,)}
        role: Said = say("proving.for-promoted") if unmonitored <= {*proof.promoted} else ""
        if unmonitored == {name for other in alike or (verdict,) for name in other.services}:
            return say("proving.no-monitor", role=role)
        return say("proving.no-monitor-of", names=_names_message(sorted(unmonitored)), role=role)
    if late := _timeout_message(verdict, proof):
        return late
    if verdict.service in proof.promoted and proof.demotes.get(verdict.service, "restart") not in _RECOVERING_POLICIES:
        return say("proving.demote-fails", wish=proof.demotes[verdict.service])
    if verdict.text == NO_FAULT:  # several things may be wrong
        messages = dict.fromkeys(
            cause_message(first[0])
            for causes in verdict.worst.because.values()
            if (first := root_causes(verdict, causes, proof))
        )
        return _join(*list(messages)[:REASONS_MAX])
    cause = next(iter(root_causes(verdict, verdict.because, proof)), None)
    return cause_message(cause) if cause is not None else ""


def root_causes(verdict: Verdict, causes: Sequence[Because], proof: Proof) -> list[Because]:
    """Return the causes that do not follow from others or from the fault itself, the most important first."""
    derived = {*_DERIVED_CAUSES, "standby"} if verdict.kind == "planned" else _DERIVED_CAUSES
    down = {*verdict.worst.down, *(proof.tops.get(name, "") for name in verdict.worst.down)}
    negative = [cause for cause in causes if cause.kind not in derived and (cause.score or 0) <= 0]
    direct = [cause for cause in negative if cause.detail != "implied"] or negative
    direct = [
        cause
        for cause in direct
        if cause.kind not in _DEPENDENCY_CAUSES or (cause.resource or "").partition(":")[0] not in down
    ] or direct
    return sorted(direct, key=lambda cause: (cause.kind not in _FIRST, cause.kind in _LAST))


def _format_footer(inputs: Inputs, hidden: int, outages: int, survived: int, *, verbose: bool, is_played: bool) -> str:
    parts = [f"{hidden} more like these"] if hidden else []
    parts += [f"{outages} more outage{'s' if outages > 1 else ''}"] if outages else []
    parts.append(f"{survived} fault{'s' if survived != 1 else ''} survived" if is_played else NOT_PLAYED)
    left_out = [*inputs.not_simulated, ALWAYS_LEFT_OUT]
    return f"{', '.join(parts)}{' (-v)' if is_played and not verbose else ''}. Not simulated: {', '.join(left_out)}"


def _longest_per_kind(outages: Sequence[Verdict]) -> list[Verdict]:
    """Return the longest outage for each kind of fault. The plain death of a service counts as a kind of its own."""
    by_kind: dict[str, Verdict] = {}
    for verdict in outages:
        by_kind.setdefault(
            f"{verdict.kind}{verdict.kind == 'service' and verdict.said.code == 'proving.dies'}", verdict
        )
    return list(by_kind.values())


# `--against OLD.xml`: the faults whose outcome changes with the new configuration.


TOLERANCE_SECONDS, TOLERANCE_SHARE = 2.0, 0.2  # outages that differ by less count as equal


def differences(old: Proof, new: Proof) -> tuple[list[Verdict], list[Verdict]]:
    """Return the faults with a worse outcome than before, and those with a better one.

    A fault that exists in only one of the proofs counts if it is grave.
    """
    before = {verdict.key: verdict for verdict in old.verdicts}
    worse = [verdict for verdict in new.verdicts if is_worse(verdict, before.get(verdict.key))]
    better = [verdict for verdict in new.verdicts if verdict.key in before and is_worse(before[verdict.key], verdict)]
    gone = [
        verdict
        for verdict in old.verdicts
        if verdict.key not in {other.key for other in new.verdicts} and verdict.is_grave
    ]
    return worse, [*better, *gone]


def is_worse(verdict: Verdict, other: Verdict | None) -> bool:
    if other is None:
        return verdict.is_grave
    if not (verdict.is_simulated and other.is_simulated):
        return False
    if verdict.word is not other.word:
        return verdict.word > other.word
    extra_seconds = verdict.seconds - other.seconds
    return verdict.word is FaultOutcome.OUTAGE and extra_seconds >= max(
        TOLERANCE_SECONDS, TOLERANCE_SHARE * other.seconds
    )


def format_comparison(old: Proof, new: Proof) -> Iterator[str]:
    before, after = ({verdict.key: verdict for verdict in proof.verdicts} for proof in (old, new))
    worse, better = differences(old, new)
    for head, verdicts in (("worse", worse), ("better", better)):
        for verdict in verdicts:
            was = format_outcome(before[verdict.key]) if verdict.key in before else "no such fault"
            now = format_outcome(after[verdict.key]) if verdict.key in after else "no such fault"
            detail = in_words(remark(after[verdict.key], new)) if verdict.key in after else ""
            yield f"{head:<8}{verdict.text:<39} {was} -> {now}{f': {detail}' if detail else ''}"
    unknown = [
        verdict
        for verdict in new.verdicts
        if not (verdict.is_simulated and before.get(verdict.key, verdict).is_simulated)
    ]
    yield from (
        f"unknown {verdict.text:<39} it cannot be simulated: {verdict.problem or before[verdict.key].problem}"
        for verdict in unknown
    )
    same = len(new.verdicts) - len(unknown) - len([verdict for verdict in (*worse, *better) if verdict.key in after])
    yield f"{same} of {len(new.verdicts)} faults end as before"

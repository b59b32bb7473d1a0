"""Formats the result of `quorate prove` as text.

Grave verdicts come first, with one line per cause. The longest outage of each kind of fault follows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.cib.remotes import remote_nodes
from quorate.model.fencing.devices import read_devices
from quorate.model.promise_summary import summarize_promises
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import in_words
from quorate.tools.explain.causes import Because
from quorate.tools.explain.text import said

from .configured import guests
from .inputs import Inputs
from .proof import NO_FAULT, Proof
from .remedies import Remedy, is_unseen
from .times import Times
from .verdicts import Verdict, Word, worst_store_effects

HEAD, TEXT, WIDTH_MAX = 12, 40, 72  # column widths: the label, and the minimum and maximum for the fault's text
ROWS_MAX = 10  # for each grave outcome
NAMES_MAX = 8
REASONS_MAX = 3
NOT_PLAYED = "no fault was played, because no service runs: mend that first, then prove again"
AS_ABOVE = "the same as above"
ALWAYS_LEFT_OUT = "what agents do inside"
_FIRST = ("undefended", "fencing", "quorum", "ticket", "standby")  # causes that are shown before others
_OF_OTHERS = ("colocation", "needs")  # uninformative if the other resource is down too
_LAST = ("clone-limit",)  # causes that add little to others
_AGAIN = ("restart", "demote", "ignore", "fence")  # on-fail values with which a service recovers
_BEHIND = frozenset(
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


def lines(inputs: Inputs, proof: Proof, remedies: dict[str, Remedy], *, verbose: bool = False) -> list[str]:
    faults = [each for each in proof.verdicts if each.text != NO_FAULT]
    found = [_first(inputs, proof, len(faults)), *(f"{'FENCING':<{HEAD}}{each.text}" for each in inputs.powerless)]
    found += [f"{'MEMORY':<{HEAD}}{in_words(each.said)}" for each in inputs.crowded]
    found += [f"{'PROMISE':<{HEAD}}{in_words(sentence)}" for sentence in summarize_promises(inputs.promises)]
    if inputs.is_maintained:
        found.append(
            f"{'MAINTENANCE':<{HEAD}}nobody mends a fault until `crm maintenance off`; this is what happens afterwards"
        )
    if not any(each.word is Word.UNSAFE for each in proof.verdicts):
        found.append(f"{Word.UNSAFE.text:<{HEAD}}none: no service ever had two owners")
    hidden, told = 0, set[tuple[str, ...]]()
    width = max(
        TEXT, min(WIDTH_MAX, 2 + max((len(each.text) for each in proof.verdicts if each.word > Word.OUTAGE), default=0))
    )
    for word in (Word.UNSAFE, Word.ALL_DOWN, Word.STAYS_DOWN, Word.AT_RISK):
        alike: dict[object, list[Verdict]] = {}  # grouped by cause, and by whether there is a remedy
        for each in sorted(
            (each for each in proof.verdicts if each.word is word),
            key=lambda each: (each.count, each.id not in remedies),
        ):
            # If many services lack a monitor, the remedy is not simulated for each of them.
            has_way_out = each.id in remedies or is_unseen(each, proof)
            alike.setdefault((each.count > 1, has_way_out, cause_of(each, proof)), []).append(each)
        for number, rows in enumerate(alike.values()):
            if number >= ROWS_MAX and not verbose:
                hidden += len(rows)
                continue
            found += [row(each, proof, width) for each in rows] if verbose else [row(rows[0], proof, width, rows)]
            todo = tuple(
                dict.fromkeys(line for each in rows if each.id in remedies for line in remedies[each.id].lines)
            )
            found += _what_to_do((AS_ABOVE,) if todo and todo in told else todo, rows[0])
            told.add(todo)
    outages = sorted((each for each in faults if each.word is Word.OUTAGE), key=lambda each: -each.seconds)
    shown = outages if verbose else _longest(outages)
    for each in shown:
        found.append(row(each, proof, width))
        if each.id in remedies:
            found += _what_to_do(remedies[each.id].lines, each)
    stores = worst_store_effects(inputs.settings.store.nodes, proof.verdicts)
    found += [f"{'STORE':<{HEAD}}{each.fault.text:<{width - 1}} {in_words(each.said)}" for each in stores]
    survived = [each for each in faults if each.word is Word.SURVIVES and each.is_played]
    if verbose:
        found += [f"{'survived':<{HEAD}}{each.text}" for each in survived]
    if proof.off:
        found.append(f"{'switched off':<{HEAD}} {names(proof.off)} (target-role or a cluster option)")
    found.append(
        _last(inputs, hidden, len(outages) - len(shown), len(survived), verbose=verbose, is_played=bool(faults))
    )
    found += [f"{'not played':<{HEAD}}{each.text}: {each.problem}" for each in proof.verdicts if each.problem]
    return found


def _first(inputs: Inputs, proof: Proof, count: int) -> str:
    nodes = " ".join(node.name for node in inputs.settings.nodes)
    if far := [*remote_nodes(inputs.cib), *guests(inputs.cib).values()]:
        nodes += f" (remote: {' '.join(far)})"
    times = Times(inputs.cib, inputs.recorded)
    measured = [name for name in proof.services if times.knows(name)]
    assumed = [name for name in proof.services if not times.knows(name)]
    told = [f"from history: {names(measured)}"] if measured else []
    told += [f"assumed: {names(assumed)}"] if assumed else []
    known = [ms for device in read_devices(inputs.cib) if (ms := times.fencing_ms(device.id)) is not None]
    told.append(f"fence devices up to {_seconds(max(known) / 1000)} s" if known else "fence devices 5 s (assumed)")
    return f"{nodes}, {count} fault{'' if count == 1 else 's'}. Times {'; '.join(told)}"


def names(given: Sequence[str]) -> str:
    more = f" and {len(given) - NAMES_MAX} more" if len(given) > NAMES_MAX else ""
    return " ".join(given[:NAMES_MAX]) + more


def short(each: Verdict) -> str:
    """Return the outcome of a fault in a word or two."""
    if not each.is_played:
        return "not played"
    return f"{_seconds(each.seconds)} s" if each.word is Word.OUTAGE else each.word.text


def row(each: Verdict, proof: Proof, width: int = TEXT, alike: Sequence[Verdict] = ()) -> str:
    """Return the line for a verdict. It also represents the faults in `alike`, which have the same cause and of which
    this is the first.
    """
    head = f"{_seconds(each.seconds):>4} s" if each.word is Word.OUTAGE else each.word.text
    often = f" ({each.times} of {each.runs} runs)" if each.times < each.runs else ""
    more = f" (and {len(alike) - 1} more fault{'s' if len(alike) > 2 else ''})" if len(alike) > 1 else ""
    return f"{head:<{HEAD}}{each.text:<{width - 1}} {in_words(remark(each, proof, alike))}{more or often}"


def cause_of(each: Verdict, proof: Proof) -> object:
    """Return a key that is equal for faults that end badly for the same reason."""
    run = each.worst
    if each.word is Word.UNSAFE:
        return tuple(run.owners)
    if run.astray or each.word is Word.ALL_DOWN:
        return run.was_dark, tuple(sorted(run.astray.items()))
    if each.word is Word.AT_RISK:
        return tuple(run.refused) or tuple(run.unfenced)
    if run.awaited or is_unseen(each, proof):
        return run.awaited
    return _why(each, proof)


def _what_to_do(todo: Sequence[str], first: Verdict) -> list[str]:
    """Return the lines with the remedy that helped in the simulation, and the command that replays the first of the
    faults.
    """
    again = f"again: quorate prove --show {first.id}"
    found = [f"{'':<{HEAD}}do: {line}" for line in todo]
    if first.text == NO_FAULT or (not found and first.word < Word.ALL_DOWN):
        return found
    return [*found[:-1], f"{found[-1]}      {again}"] if found else [f"{'':<{HEAD}}{again}"]


def _seconds(seconds: float) -> str:
    return f"{seconds:.1f}" if seconds < 1 else f"{seconds:.0f}"


def remark(each: Verdict, proof: Proof, alike: Sequence[Verdict] = ()) -> Said:
    """Return a message that says which services are affected, and why. It covers all verdicts in `alike`, if that is
    given.
    """
    run = each.worst
    whom = _names([name for name in proof.services if any(name in one.services for one in alike or (each,))])
    others = tuple(name for name in run.fenced if name not in run.awaited)
    fenced: Said = say("proving.fenced", nodes=others) if others else ""
    reset: Said = say("proving.self-fenced", nodes=run.struck) if run.struck else ""
    match each.word:
        case Word.UNSAFE:
            return _joined(
                *(say("proving.twice", name=name, nodes=tuple(nodes)) for name, nodes in list(run.owners.items())[:2])
            )
        case Word.ALL_DOWN if run.was_dark:
            shooters = tuple(sorted(name for name, by in run.fenced.items() if run.fenced.get(by) == name))
            if run.astray:
                return _astray(each)
            return say("proving.shooters", nodes=shooters) if shooters else _joined(fenced, say("proving.nobody-left"))
        case Word.ALL_DOWN:
            return _joined(say("proving.because", whom=whom, why=say("proving.no-quorum")), reset)
        case Word.STAYS_DOWN if run.awaited:
            return say("proving.awaited", whom=whom, nodes=tuple(run.awaited))
        case Word.STAYS_DOWN:
            why = _why(each, proof, alike)
            return say("proving.because", whom=whom, why=why) if why else whom
        case Word.AT_RISK if run.astray:
            return _astray(each)
        case Word.AT_RISK if run.unfenced and not run.refused:
            return say("proving.unfenced", nodes=tuple(run.unfenced))
        case Word.AT_RISK:
            return say("proving.refused", whom=whom)
        case Word.OUTAGE:
            return _joined(
                _names(each.services),
                fenced,
                reset,
                _late(each, proof) if fenced else "",
                _unseen(each, proof),
                _again(each),
            )
    return ""


def _names(given: Sequence[str]) -> Said:
    more = len(given) - NAMES_MAX
    return say("proving.names-more", names=tuple(given[:NAMES_MAX]), count=more) if more > 0 else " ".join(given)


def _astray(each: Verdict) -> Sentence:
    name, device = next(iter(each.worst.astray.items()))
    return say("proving.astray", device=device, node=name)


def _late(each: Verdict, proof: Proof) -> Said:
    """Return a message if an action of one of the services takes longer than its timeout, or else ""."""
    late = next((one for one in proof.late if one.resource in each.services), None)
    if late is None:
        return ""
    needs, may = f"{late.needs_ms / 1000:.0f}", f"{late.may_ms / 1000:.0f}"
    return say("proving.late", operation=late.operation, resource=late.resource, needs=needs, may=may)


def _joined(*parts: Said) -> Said:
    found = tuple(part for part in parts if part)
    return found[0] if len(found) == 1 else say("proving.several", parts=found) if found else ""


def _again(each: Verdict) -> Said:
    """Return a message if services have another outage because they move back when their node returns."""
    times = max(each.worst.times.values(), default=0)
    return say("proving.again", times=times) if times > 1 and each.kind == "node" else ""


def _unseen(each: Verdict, proof: Proof) -> Said:
    """Return a message if most of the outage was spent waiting for the next monitor."""
    if each.service in proof.heard:
        return ""
    interval = proof.monitors.get(each.service, 0) / 1000
    return say("proving.looks-seldom", seconds=f"{interval:.0f}") if interval > each.seconds / 2 else ""


def _why(each: Verdict, proof: Proof, alike: Sequence[Verdict] = ()) -> Said:
    """Return why services stay down although no node is waiting to be fenced."""
    if is_unseen(each, proof):
        unseen = {one.service for one in alike or (each,)}
        role: Said = say("proving.for-promoted") if unseen <= {*proof.promoted} else ""
        if unseen == {name for one in alike or (each,) for name in one.services}:
            return say("proving.no-monitor", role=role)
        return say("proving.no-monitor-of", names=_names(sorted(unseen)), role=role)
    if late := _late(each, proof):
        return late
    if each.service in proof.promoted and proof.demotes.get(each.service, "restart") not in _AGAIN:
        return say("proving.demote-fails", wish=proof.demotes[each.service])
    if each.text == NO_FAULT:  # several things may be wrong
        found = dict.fromkeys(
            said(first[0]) for causes in each.worst.because.values() if (first := telling(each, causes, proof))
        )
        return _joined(*list(found)[:REASONS_MAX])
    cause = next(iter(telling(each, each.because, proof)), None)
    return said(cause) if cause is not None else ""


def telling(each: Verdict, causes: Sequence[Because], proof: Proof) -> list[Because]:
    """Return the causes that do not follow from others or from the fault itself, the most important first."""
    behind = {*_BEHIND, "standby"} if each.kind == "planned" else _BEHIND
    down = {*each.worst.down, *(proof.tops.get(name, "") for name in each.worst.down)}
    found = [cause for cause in causes if cause.kind not in behind and (cause.score or 0) <= 0]
    own = [cause for cause in found if cause.detail != "implied"] or found
    own = [
        cause for cause in own if cause.kind not in _OF_OTHERS or (cause.resource or "").partition(":")[0] not in down
    ] or own
    return sorted(own, key=lambda cause: (cause.kind not in _FIRST, cause.kind in _LAST))


def _last(inputs: Inputs, hidden: int, outages: int, survived: int, *, verbose: bool, is_played: bool) -> str:
    parts = [f"{hidden} more like these"] if hidden else []
    parts += [f"{outages} more outage{'s' if outages > 1 else ''}"] if outages else []
    parts.append(f"{survived} fault{'s' if survived != 1 else ''} survived" if is_played else NOT_PLAYED)
    left_out = [*inputs.not_simulated, ALWAYS_LEFT_OUT]
    return f"{', '.join(parts)}{' (-v)' if is_played and not verbose else ''}. Not simulated: {', '.join(left_out)}"


def _longest(outages: Sequence[Verdict]) -> list[Verdict]:
    """Return the longest outage for each kind of fault. The plain death of a service counts as a kind of its own."""
    found: dict[str, Verdict] = {}
    for each in outages:
        found.setdefault(f"{each.kind}{each.kind == 'service' and each.said.code == 'proving.dies'}", each)
    return list(found.values())


# `--against OLD.xml`: the faults whose outcome changes with the new configuration.


SECONDS, SHARE = 2.0, 0.2  # outages that differ by less count as equal


def differences(old: Proof, new: Proof) -> tuple[list[Verdict], list[Verdict]]:
    """Return the faults with a worse outcome than before, and those with a better one.

    A fault that exists in only one of the proofs counts if it is grave.
    """
    before = {each.key: each for each in old.verdicts}
    worse = [each for each in new.verdicts if is_worse(each, before.get(each.key))]
    better = [each for each in new.verdicts if each.key in before and is_worse(before[each.key], each)]
    gone = [each for each in old.verdicts if each.key not in {one.key for one in new.verdicts} and each.is_grave]
    return worse, [*better, *gone]


def is_worse(one: Verdict, other: Verdict | None) -> bool:
    if other is None:
        return one.is_grave
    if not (one.is_played and other.is_played):
        return False
    if one.word is not other.word:
        return one.word > other.word
    more = one.seconds - other.seconds
    return one.word is Word.OUTAGE and more >= max(SECONDS, SHARE * other.seconds)


def comparison(old: Proof, new: Proof) -> Iterator[str]:
    before, after = ({each.key: each for each in proof.verdicts} for proof in (old, new))
    worse, better = differences(old, new)
    for head, found in (("worse", worse), ("better", better)):
        for each in found:
            was = short(before[each.key]) if each.key in before else "no such fault"
            now = short(after[each.key]) if each.key in after else "no such fault"
            told = in_words(remark(after[each.key], new)) if each.key in after else ""
            yield f"{head:<8}{each.text:<39} {was} -> {now}{f': {told}' if told else ''}"
    unknown = [each for each in new.verdicts if not (each.is_played and before.get(each.key, each).is_played)]
    yield from (
        f"unknown {each.text:<39} it cannot be played: {each.problem or before[each.key].problem}" for each in unknown
    )
    same = len(new.verdicts) - len(unknown) - len([each for each in (*worse, *better) if each.key in after])
    yield f"{same} of {len(new.verdicts)} faults end as before"

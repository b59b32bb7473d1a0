"""Finds remedies for the faults that end badly in `quorate prove`, and verifies each in the simulated cluster before it
is shown.

A candidate is a few lines that an administrator would type. The real `crm` shell executes its commands on a copy of the
configuration. Then the fault is simulated again, together with similar ones. A candidate is reported only if it helps
and makes nothing worse.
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

from quorate.model.cib import Cib
from quorate.model.decoding import decoded
from quorate.model.sentences import Sentence
from quorate.simulation.node import WALL_EPOCH
from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands import crm

from .candidates import LONG_MONITOR_MS, Candidate, against, command_of, is_harmless, watchdog_candidate
from .cases import MANY
from .children import carried_out
from .inputs import Inputs, with_power
from .proof import NO_FAULT, Proof, prove
from .proved_cluster import staged
from .shifted_status import drop, failures
from .verdicts import Verdict, Word

TRIALS_MAX = 24  # the total number of configurations to simulate
AT_ONCE_MAX = 32  # the number of similar faults against which a candidate is tested


class Remedy(msgspec.Struct, frozen=True, kw_only=True):
    lines: tuple[str, ...]


class Cost(msgspec.Struct, frozen=True, order=True):
    """The severity of a fault's outcome, for comparison."""

    word: Word
    fenced: int
    services: int
    times: int  # the most outages of any one service
    minutes: int
    causes: int = 0  # the number of reasons why services do not run even without a fault


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(dict[str, Cost])


def remedies(inputs: Inputs, proof: Proof, jobs: int = 0) -> dict[str, Remedy]:
    """Return a remedy for each bad verdict that has one, by the verdict's id.

    Faults with the same symptoms are grouped. Each candidate is tried on one of them, and a candidate that helps is
    then tried on all.
    """
    found = _by_watchdog(inputs, proof, jobs)
    helpful: dict[tuple[str, ...], Candidate] = {}
    left = TRIALS_MAX if len(proof.services) <= MANY else TRIALS_MAX // 2
    alike: dict[object, list[Verdict]] = {}
    for each in proof.verdicts:
        if is_avoidable(each, proof):
            alike.setdefault(_symptoms(each, proof), []).append(each)
    for group in sorted(alike.values(), key=lambda group: (group[0].count, -group[0].word)):
        tried: set[tuple[str, ...]] = set()
        helped = dict.fromkeys(each.lines for each in found.values() if each.lines in helpful)
        for candidate in itertools.chain((helpful[lines] for lines in helped), against(group[0], inputs, proof)):
            if candidate.lines in tried or not is_harmless(candidate):
                continue
            if not left:
                return found
            left -= 1
            tried.add(candidate.lines)
            costs = _played(inputs, candidate, {group[0].key}, jobs)
            if not _helps(group[0], costs, proof):
                if group[0].text != NO_FAULT or not costs or costs[NO_FAULT] >= cost_of(group[0]):
                    continue
                # a step towards a cluster in which all services run
                found[group[0].id] = Remedy(lines=candidate.lines)
                break
            keys = {each.key for each in group[:AT_ONCE_MAX]} | {
                each.key for each in proof.verdicts if each.kind == "node"
            }
            costs = _played(inputs, candidate, keys, jobs)
            cured = [each for each in group if _helps(each, costs, proof)]
            found |= {each.id: Remedy(lines=candidate.lines) for each in cured}
            helpful[candidate.lines] = candidate
            if group[0] in cured:
                break
    return found


def _by_watchdog(inputs: Inputs, proof: Proof, jobs: int) -> dict[str, Remedy]:
    """Return the remedy for nodes that are lost together with their fence device, if watchdogs would let their services fail over."""
    stuck = [
        each
        for each in proof.verdicts
        if each.word is Word.STAYS_DOWN and each.worst.awaited and not is_avoidable(each, proof)
    ]
    candidate = watchdog_candidate(inputs)
    if not stuck or candidate is None:
        return {}
    costs = _played(inputs, candidate, {each.key for each in stuck[:AT_ONCE_MAX]}, jobs)
    return {each.id: Remedy(lines=candidate.lines) for each in stuck if _helps(each, costs, proof)}


def _symptoms(each: Verdict, proof: Proof) -> object:
    run = each.worst
    if is_unseen(each, proof):
        return each.count, each.word, "unseen"
    own = each.service if not run.awaited and each.word < Word.ALL_DOWN else ""
    return (
        each.count,
        each.word,
        run.was_dark,
        run.awaited,
        own,
        tuple((cause.kind, cause.subject) for cause in each.because[:3]),
    )


def is_unseen(each: Verdict, proof: Proof) -> bool:
    """Return whether a service stays down because it has no monitor."""
    return (
        bool(each.service)
        and not proof.monitors.get(each.service)
        and not each.worst.awaited
        and each.word is Word.STAYS_DOWN
    )


def is_avoidable(each: Verdict, proof: Proof) -> bool:
    """Return whether another configuration could avoid a verdict.

    No configuration avoids an outage as such. Nor does one help if a node is lost together with its fence device: only
    a watchdog does.
    """
    if each.word is Word.AT_RISK:
        return True
    if each.is_grave:
        return each.count == 1 or (
            each.kind in ("service", "network") and (each.worst.was_dark or not each.worst.awaited)
        )
    if each.word is not Word.OUTAGE or each.kind == "device" or _is_of_a_failure(each.said):
        return False
    is_whole = any(name in proof.clones for name in each.services)
    is_unseen = proof.monitors.get(each.service, 0) >= LONG_MONITOR_MS
    returns = each.kind == "node" and max(each.worst.times.values(), default=0) > 1
    # a node was fenced merely because a service died
    is_shot = bool(each.worst.fenced) and each.kind == "service"
    return (
        is_shot
        or bool(each.worst.fenced and proof.late)
        or (is_whole and each.kind != "network")
        or is_unseen
        or returns
    )


_FAILURES = frozenset(
    {
        "proving.place-fails",
        "proving.links-fail",
        "proving.networks-fail",
        "proving.fails",
        "proving.power-and",
        "proving.dies-fails",
        "proving.dies-late",
    }
)


def _is_of_a_failure(fault: Sentence) -> bool:
    """Return whether the fault is the failure of an action, or of something that the cluster needs. No configuration
    shortens that outage.
    """
    second = fault.fields.get("second")
    return _is_of_a_failure(second) if isinstance(second, Sentence) else fault.code in _FAILURES


def cost_of(each: Verdict) -> Cost:
    times = max(each.worst.times.values(), default=0)
    causes = len({(cause.kind, cause.subject) for cause in each.because}) if each.text == NO_FAULT else 0
    return Cost(each.word, len(each.worst.fenced), len(each.services), times, int(each.seconds) // 60, causes)


def _helps(each: Verdict, costs: dict[str, Cost], proof: Proof) -> bool:
    """Return whether the fault is cured, and no other simulated fault has become worse."""
    after = costs.get(each.key)
    if after is None or after >= cost_of(each) or after.word >= Word.AT_RISK:
        return False
    before = {one.key: one.word for one in proof.verdicts}
    return all(
        cost.word <= before.get(key, Word.SURVIVES) or cost.word < Word.STAYS_DOWN for key, cost in costs.items()
    )


def _played(inputs: Inputs, candidate: Candidate, keys: Collection[str], jobs: int) -> dict[str, Cost]:
    """Return the costs of the faults with a candidate applied, by their keys.

    The result is empty if its commands fail, or if some of the faults cannot be simulated.
    """

    def work() -> bytes:
        changed = carried_out_on(inputs, candidate)
        if changed is None:
            return _encoder.encode({})

        again = prove(
            changed.settings, changed.cib, jobs=jobs, chosen=lambda fault: fault.key in keys, recorded=inputs.recorded
        )
        if not all(each.is_played for each in again.verdicts):
            return _encoder.encode({})
        costs = {each.key: cost_of(each) for each in again.verdicts}
        return _encoder.encode({NO_FAULT: Cost(Word.SURVIVES, 0, 0, 0, 0)} | costs)

    return next(decoded(_decoder, data) for _, data in carried_out([work], 1))


def carried_out_on(inputs: Inputs, candidate: Candidate) -> Inputs | None:
    """Return the inputs with the candidate applied, or None if the shell rejects one of its commands."""
    given = candidate.played or tuple(command for line in candidate.lines if (command := command_of(line)))
    commands = [shlex.split(command, comments=True) for command in given]
    settings = candidate.settings or inputs.settings
    if candidate.mended:
        inputs = msgspec.structs.replace(inputs, cib=with_power(inputs.cib, candidate.mended))
    if not commands:
        return msgspec.structs.replace(inputs, settings=settings)
    with tempfile.TemporaryDirectory(prefix="quorate-prove-") as directory:
        path = os.path.join(directory, "cib.xml")
        with open(path, "wb") as file:
            file.write(_with_nodes(inputs))
        for words in commands:
            said = io.StringIO()
            call = Invocation(
                name="crm",
                args=["-F", *words],
                out=said,
                err=said,
                user="root",
                environ={"CIB_file": path},
                wall=lambda: float(WALL_EPOCH),
                asks_agents=False,
            )
            if crm.main(call):
                return None
        with open(path, "rb") as file:
            cib = Cib.parse(file.read())
    # The shell can clear failures only on a running cluster.
    for pair in failures(cib, candidate.cleaned) if candidate.cleaned else ():
        drop(pair)
    return msgspec.structs.replace(inputs, settings=settings, cib=cib)


def _with_nodes(inputs: Inputs) -> bytes:
    """Return the CIB with all nodes and with its status, which has the durations of agent actions."""
    cib = Cib.parse(staged(inputs.cib, inputs.settings))
    nodes = cib.section("nodes")
    if nodes is None:
        nodes = etree.SubElement(cib.configuration, "nodes")
    known = {node.get("uname") for node in nodes}
    for node in inputs.settings.nodes:
        if node.name not in known:
            etree.SubElement(nodes, "node", id=str(node.id), uname=node.name)
    for child in inputs.cib.copy().status:
        cib.status.append(child)
    return etree.tostring(cib.root)

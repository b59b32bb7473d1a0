"""Asks the nodes what they start at boot, and warns at a commit if a new resource is among that."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from quorate.diagnosis.doctor.boot import find_boot_conflicts, managed_units
from quorate.model.boot import BootAnswers, BootFacts
from quorate.model.cib import Cib
from quorate.model.messages.peer_requests import NodeAnswer
from quorate.model.readiness import CouldStart, decode_readiness
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from ..cluster.peer_requests import ask_peers
from ..failure import CommandFailed

_ANSWER_SECONDS = 8


def boot_warnings(environ: Mapping[str, str], current: Cib, target: Cib, now: int) -> Iterator[Sentence]:
    """Yield the warnings about the units that a change hands to the cluster. Other changes wait for no node."""
    if new_ids := find_new_units(current, target, now):
        yield from judge_new_units(new_ids, target, now, ask_all_nodes(environ))


def find_new_units(current: Cib, target: Cib, now: int) -> list[str]:
    return sorted(id for id, *_ in _unit_keys(target, now) - _unit_keys(current, now))


def ask_all_nodes(environ: Mapping[str, str]) -> BootAnswers:
    try:
        return ask_boot_facts(environ, None)
    except CommandFailed as failure:
        return failure.message


def judge_new_units(new_ids: list[str], target: Cib, now: int, boot_by_node: BootAnswers) -> Iterator[Sentence]:
    """Yield the warnings about these resources, of which there is at least one."""
    if isinstance(boot_by_node, str):
        yield say("boot.not-checked", resource=new_ids[0], names=tuple(new_ids), why=boot_by_node)
        return
    for conflict in find_boot_conflicts(target, now, boot_by_node):
        if conflict.resource in new_ids:
            yield conflict.message
    for node, boot in boot_by_node.items():
        if boot.problem:
            yield say("boot.not-checked", resource=new_ids[0], names=tuple(new_ids), why=f"{node}: {boot.problem}")


def ask_boot_facts(environ: Mapping[str, str], nodes: tuple[str, ...] | None) -> dict[str, BootFacts]:
    """Ask these nodes, or all, what they start at boot. Raises CommandFailed."""
    request = CouldStart(services=(), salt=b"", is_boot_only=True)
    answers = ask_peers(environ, request, nodes, timeout_seconds=_ANSWER_SECONDS, margin_seconds=2).answers
    return {node: _boot_facts_in(answer) for node, answer in sorted(answers.items())}


def _unit_keys(cib: Cib, now: int) -> set[tuple[str, str, bool]]:
    return {(unit.id, unit.agent, unit.lineage[-1].xml.tag == "clone") for unit in managed_units(cib, now)}


def _boot_facts_in(answer: NodeAnswer) -> BootFacts:
    if answer.problem:
        return BootFacts(problem=answer.problem)
    try:
        return decode_readiness(answer.data).boot or BootFacts(problem=in_words(say("commit.older-release")))
    except msgspec.MsgspecError as error:
        return BootFacts(problem=str(error))

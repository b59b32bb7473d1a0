"""Reduces a schedule to the facts that must not change, so that two schedules are compared as sets."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal, NamedTuple

from msgspec.structs import asdict

from quorate.model.graph import Action, ActionKind, Graph

_ASSIGNMENT_SCORE = re.compile(r"pcmk__primitive_assign: (\S+ allocation score on \S+): (\S+)")
_PROMOTION_SCORE = re.compile(r"(\S+ promotion score) (.+)")
_UNCOMPARED_FIELDS = ("id", "reason", "attributes")


class Fact(NamedTuple):
    """The subject of an order is the later action, and its detail the earlier one."""

    kind: Literal["action", "order", "parameter", "option", "score"]
    subject: str
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.kind} {self.subject}{' after' if self.kind == 'order' else ''} {self.detail}".rstrip()


def read_scores(lines: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the subject and the value of each promotion score, and of each score by which a primitive is assigned."""
    for line in lines:
        if match := _ASSIGNMENT_SCORE.match(line) or _PROMOTION_SCORE.match(line):
            yield match[1], match[2]


def list_facts(graph: Graph, score_lines: Iterable[str] = ()) -> set[Fact]:
    """Return the real actions with their parameters and transitive order, the options, and the final scores."""
    inputs = {action.id: synapse.inputs for synapse in graph.synapses for action in synapse.actions}
    actions = [
        action for synapse in graph.synapses for action in synapse.actions if action.kind is not ActionKind.PSEUDO
    ]
    names = {action.id: f"{action.operation}:{action.key}@{action.node}" for action in actions}
    facts = {
        Fact("action", name, "+" * more) for name, count in Counter(names.values()).items() for more in range(count)
    }
    for action in actions:
        name = names[action.id]
        facts.update(Fact("order", name, names[first]) for first in _find_earlier(action.id, inputs) & names.keys())
        facts.update(Fact("parameter", name, f"{key}={value}") for key, value in _list_parameters(action).items())
    facts.update(Fact("option", name, str(value)) for name, value in asdict(graph).items() if name != "synapses")
    facts.update(Fact("score", *score) for score in dict(read_scores(score_lines)).items())
    return facts


def _list_parameters(action: Action) -> dict[str, object]:
    fields = asdict(action) | {"router_node": action.router_node or action.node}
    return {f".{name}": value for name, value in fields.items() if name not in _UNCOMPARED_FIELDS} | action.attributes


def _find_earlier(action_id: int, inputs: Mapping[int, Sequence[int]]) -> set[int]:
    earlier: set[int] = set()
    frontier = {action_id}
    while frontier := {first for then in frontier for first in inputs.get(then, ())} - earlier:
        earlier |= frontier
    return earlier


def find_changes(previous: set[Fact], present: set[Fact]) -> set[Fact]:
    """Return the facts that only one side has, without the order and parameters of an action that the other lacks."""
    changes = previous ^ present
    unmatched = {fact.subject for fact in changes if fact.kind == "action"}
    return {fact for fact in changes if fact.kind == "action" or unmatched.isdisjoint((fact.subject, fact.detail))}

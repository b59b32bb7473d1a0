"""`node` lines of a document: they add attributes to a node, and are the only way for a document to end a standby or a maintenance."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.remotes import names_in
from quorate.model.node_names import as_known
from quorate.model.values import boolean, is_true

from ..shell.language.kinds import Element
from ..shell.language.lexer import LanguageError
from ..shell.levels.configure_load import LoadedLine, put_lines
from ..shell.session import Session
from ..shell.structure import detached, did_you_mean
from . import operator_state
from .operator_state import PARAMETERS, pairs, passing


def put_node(desk: Session, line: LoadedLine, element: Element) -> list[tuple[str, str]]:
    """Stage the line of a node. `element`: what the line says. Gives (node, attribute) of what holds until a reboot and is to be cleared.
    standby=off holds already where nobody has set it, and `true` says the same as `on`. Raises LanguageError."""
    staged = desk.staged
    known = staged.node_names()
    name = as_known(element.get("uname") or "", known)
    if name not in known and element.get("type") != "remote":
        remedy = did_you_mean(name, known) or f"; the nodes are {', '.join(known)}"
        raise LanguageError(f"line {line.number}: there is no node {name}{remedy}")
    before = {each: [pair.get("value") for pair in _lasting(staged.cib, name, each)] for each in operator_state.OF_NODES}
    was_there = _node(staged.cib, name) is not None
    put_lines(desk, [line], whole=False)
    node = _node(staged.cib, name)
    assert node is not None
    if not was_there and name in names_in(staged.configuration):
        node.set("type", "remote")
    cleared = []
    for attribute, former in before.items():
        for text in (pair.get("value") or "" for pair in pairs(element, PARAMETERS, attribute)[-1:]):
            if (is_on := boolean(text)) is None:
                raise LanguageError(f"line {line.number}: {attribute}={text} is neither on nor off", remedy=f"write {attribute}=on or off")
            _settle(pairs(node, PARAMETERS, attribute), former, text)
            if not is_on and any(is_true(pair.get("value")) for pair in passing(staged.cib, name, attribute)):
                cleared.append((name, attribute))
    if not was_there and node.find(".//nvpair") is None:
        detached(node)
    staged.cib.touch()
    return cleared


def _settle(found: list[Element], former: list[str | None], text: str) -> None:
    """Give all pairs of one attribute the value, or leave them as they were if that says the same."""
    is_so = all(is_true(value) == is_true(text) for value in former) if former else not is_true(text)
    for place, pair in enumerate(found):
        if is_so and len(found) > len(former) and place == 0:  # the line has added it to the first set
            detached(pair)
        else:
            pair.set("value", (former[place - len(found)] or "") if is_so else text)


def _node(cib: Cib, name: str) -> Element | None:
    return next((node for node in cib.configuration.iterfind("nodes/node") if node.get("uname") == name), None)


def _lasting(cib: Cib, node: str, name: str) -> list[Element]:
    element = _node(cib, node)
    return [] if element is None else pairs(element, PARAMETERS, name)

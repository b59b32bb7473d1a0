"""The lists `started` and `stopped` of a document: target roles, changed only where they say something else."""

from __future__ import annotations

from ..shell.language.ids import taken_ids
from ..shell.language.kinds import CONTAINERS, RESOURCE_TAGS, Element, members, objects
from ..shell.language.lexer import LanguageError
from ..shell.structure import did_you_mean, find
from .document import Resources
from .operator_state import META, add_pair, pairs


def set_roles(configuration: Element, wanted: Resources) -> None:
    """Set the target roles as `crm resource stop` and `start` do: the word is for all that is in the resource. Raises LanguageError."""
    for key, name in (*(("stopped", each) for each in wanted.stopped), *(("started", each) for each in wanted.started)):
        found = find(configuration, name)
        if found is None or found.element.tag not in RESOURCE_TAGS:
            known = [each.id for each in objects(configuration) if each.element.tag in RESOURCE_TAGS]
            remedy = did_you_mean(name, known) or "; define it, or remove it from the list"
            raise LanguageError(f"resources.{key}: there is no resource {name}{remedy}")
        if key == "stopped":
            _stop(configuration, found.element)
        elif holder := next((each.get("id") for each in found.element.iterancestors(*CONTAINERS) if _stops(each)), None):
            raise LanguageError(f"resources.started: {name} is in {holder}, which is stopped", remedy=f"start {holder}")
        else:
            _start(configuration, found.element, set(wanted.stopped))


def _stops(element: Element, tag: str = META) -> list[Element]:
    return [pair for pair in pairs(element, tag, "target-role") if (pair.get("value") or "").lower() == "stopped"]


def _stop(configuration: Element, element: Element) -> None:
    for each in element.iter(*RESOURCE_TAGS):
        for pair in pairs(each, META, "target-role"):
            if pair not in _stops(each):
                pair.set("value", "Stopped")
    if not _is_stopped(element):
        add_pair(taken_ids(configuration), element, META, "target-role", "Stopped")


def _is_stopped(element: Element) -> bool:
    return bool(_stops(element)) or (bool(members(element)) and all(map(_is_stopped, members(element))))


def _start(configuration: Element, element: Element, but: set[str]) -> None:
    for each in element.iter(*RESOURCE_TAGS):
        for pair in _stops(each) if each.get("id") not in but else ():
            pair.set("value", "Started")
    if _stops(configuration, f"rsc_defaults/{META}") and not pairs(element, META, "target-role"):
        add_pair(taken_ids(configuration), element, META, "target-role", "Started")

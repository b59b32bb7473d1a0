"""Notes that the crm shell prints in response to input: the current form of deprecated syntax, and the risks of a
setting.

Notes never change anything. Each one is a short text that says what to do instead.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Sequence

from quorate.model.options import RESOURCE_OPTIONS_BY_NAME
from quorate.model.values import boolean

from .language.kinds import ConfigObject, Element


def deprecation_notes(tokens: Sequence[str]) -> Iterator[str]:
    """Yield a note for each use of deprecated syntax in a tokenized line, before the line is parsed."""
    command = tokens[0] if tokens else ""
    if command in ("ms", "master"):
        arguments = list(tokens[1:])
        if "meta" not in arguments:  # insert the keyword "meta" before the first meta attribute
            position = next(
                (
                    index
                    for index, word in enumerate(arguments)
                    if index > 1 and word.partition("=")[0] in RESOURCE_OPTIONS_BY_NAME
                ),
                len(arguments),
            )
            arguments.insert(position, "meta")
        replacement = shlex.join(["clone", *arguments, "promotable=true"])
        yield f"{command} is deprecated; now write: {replacement}"
    if command in ("primitive", "rsc_template") and "op" in tokens:
        if any(word.startswith("requires=") for word in tokens[list(tokens).index("op") :]):
            yield "requires of an operation is an old spelling; it is stored for the resource: meta requires=..."
    old_roles = [
        w for w in tokens[1:] if w.rpartition(":")[2] in ("Master", "Slave") or w in ("role=Master", "role=Slave")
    ]
    if old_roles and command not in ("ms", "master"):
        yield "the roles Master and Slave are called Promoted and Unpromoted today; the old names still work"


def risk_notes(obj: ConfigObject, tokens: Sequence[str]) -> Iterator[str]:
    """Yield notes on the risks of an object that the line `tokens` has just created or changed.

    In a property set, only the options that the line sets are considered.
    """
    element = obj.element
    match obj.keyword:
        case "property":
            yield from _property_notes(element, {word.partition("=")[0] for word in tokens})
        case "colocation":
            yield from _trivial_colocation_notes(obj)
        case "order":
            if len(list(element.iter("resource_ref"))) == 1:
                yield f"{obj.id} names one resource only, so it orders nothing"


def _property_notes(element: Element, names_in_line: Collection[str]) -> Iterator[str]:
    for pair in element.iterchildren("nvpair"):
        name, value = pair.get("name") or "", (pair.get("value") or "").lower()
        if name not in names_in_line and "xml" not in names_in_line:
            continue
        if name in ("no-quorum-policy", "no_quorum_policy") and value == "ignore":
            yield (
                "no-quorum-policy=ignore lets both halves of a split cluster run the same resources: data can be lost. "
                "With two nodes use two_node quorum and fencing instead"
            )
        if name in ("stonith-enabled", "fencing-enabled", "stonith_enabled") and boolean(value) is False:
            yield (
                "without fencing or watchdogs a node that does not answer is assumed to be dead while it may still write: data can be "
                "lost. Configure a fence device before there is data"
            )


def _trivial_colocation_notes(obj: ConfigObject) -> Iterator[str]:
    element = obj.element
    if element.get("rsc") is not None and element.get("rsc") == element.get("with-rsc"):
        yield f"{obj.id} places {element.get('rsc')} with itself, so it does nothing"
    if element.find("resource_set") is not None and len(list(element.iter("resource_ref"))) == 1:
        yield f"{obj.id} names one resource only, so it does nothing; name the other one (a group, perhaps) too"

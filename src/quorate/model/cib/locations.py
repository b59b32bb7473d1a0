"""Finds the location constraints of a resource, without the scheduler."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.model.posix import Match, PatternError, compile_pattern

from .document import Cib, Element, element_xpath
from .resolved import ResolvedResource

_pattern_locations = element_xpath("constraints/rsc_location[@rsc-pattern]")


class Location(msgspec.Struct, frozen=True):
    """A location constraint, and how it names a resource."""

    xml: Element
    resource_set: Element | None = None
    match: Match | None = None


def find_locations(cib: Cib, resource: ResolvedResource) -> Iterator[Location]:
    """Yield the constraints that name the resource: directly, by its template, by a tag, in a set or by a pattern."""
    references = cib.references()
    names = [resource.id] if resource.template is None else [resource.id, resource.template.get("id", "")]
    for name in names:  # The list grows by the tags that are found.
        for element in references.get(name, ()):
            if element.tag == "rsc_location":
                yield Location(element)
            elif element.tag == "obj_ref":
                names += [id for tag in element.iterancestors("tag") if (id := tag.get("id", "")) not in names]
            elif element.tag == "resource_ref":
                for resource_set in element.iterancestors("resource_set"):
                    for use in (resource_set, *references.get(resource_set.get("id", ""), ())):
                        yield from (Location(xml, resource_set) for xml in use.iterancestors("rsc_location"))
    for element in _pattern_locations(cib.configuration) if resource.parent is None else ():
        pattern = element.get("rsc-pattern", "")
        try:
            match = compile_pattern(pattern.removeprefix("!")).search(resource.id)
        except PatternError:
            continue  # The scheduler ignores such a constraint too, and reports it.
        if bool(match) != pattern.startswith("!"):
            yield Location(element, match=match)

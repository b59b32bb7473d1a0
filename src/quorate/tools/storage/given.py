"""A parameter of a resource in a staged configuration gets another value, or none."""

from __future__ import annotations

from lxml import etree

from quorate.model.cib.nvpairs import find_pairs, resource_place, sanitize_id

from ..shell.configuration import StagedCib

_PARAMETERS = "instance_attributes"


def give(staged: StagedCib, resource: str, name: str, value: str) -> None:
    """ "": without it. Where several sets of parameters have it, which rules choose among, each has it then."""
    cib = staged.cib
    place = resource_place(cib, resource, _PARAMETERS)
    found = find_pairs(cib, place, name)
    for pair in found:
        if value:
            pair.set("value", value)
        elif (parent := pair.getparent()) is not None:
            parent.remove(pair)
    if value and not found:
        holder = cib.find_id(resource)
        assert holder is not None  # `resource_place` has found it
        pairs = next((each for each in holder.iterchildren(_PARAMETERS) if each.find("rule") is None), None)
        if pairs is None:
            pairs = etree.Element(_PARAMETERS, id=place.set_id)
            holder.insert(0, pairs)
        etree.SubElement(pairs, "nvpair", id=sanitize_id(f"{pairs.get('id')}-{name}"), name=name, value=value)
    cib.touch()

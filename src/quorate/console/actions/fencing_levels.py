"""Applies an edit of the fencing levels to a copy of the CIB."""

from __future__ import annotations

from collections.abc import Sequence

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.tools.shell.language.kinds import assign_ids, ids_in_use
from quorate.tools.shell.language.others import level_target_attributes
from quorate.tools.shell.structure import ensure_section

from ..cluster import CommandRefused
from ..configuration_values import FencingLevel
from ..reading.definitions import LEVEL_INDEXES


def set_levels(cib: Cib, levels: Sequence[FencingLevel]) -> None:
    """Replace the list of fencing levels. Raises CommandRefused."""
    topology = ensure_section(cib.configuration, "fencing-topology")
    old_elements = {element.get("id"): element for element in topology.iterchildren("fencing-level")}
    places: set[tuple[str, str]] = set()
    for level in levels:
        devices = level.devices.replace("\uff0c", " ").replace(",", " ").split()  # Chinese keyboards type U+FF0C.
        target = level_target_attributes(level.target) or {"target": level.target}
        if not (devices and all(target.values()) and level.index in LEVEL_INDEXES):
            raise CommandRefused(ExitCode.DATAERR, say("forms.bad-level", most=LEVEL_INDEXES[-1]))
        place = target.get("target", "").lower() or level.target, level.index
        if place in places:
            raise CommandRefused(ExitCode.DATAERR, say("forms.level-twice", target=level.target, index=level.index))
        places.add(place)
        element = old_elements.pop(level.id, None) if level.id else etree.SubElement(topology, "fencing-level")
        if element is None:
            raise CommandRefused(ExitCode.NOSUCH, say("forms.no-object", name=level.id))
        for name in [name for name in map(str, element.attrib) if name.startswith("target") and name not in target]:
            del element.attrib[name]
        for name, value in {**target, "index": level.index, "devices": ",".join(devices)}.items():
            element.set(name, value)
    assign_ids(topology, ids_in_use(cib.configuration))
    for element in old_elements.values():
        topology.remove(element)

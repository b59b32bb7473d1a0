"""The difference between the present configuration and a wanted one: as a patch for the manager, and as lines for people."""

from __future__ import annotations

import msgspec
from lxml import etree

from quorate.core.replication.stored import carry_out
from quorate.model import entries
from quorate.model.cib import Cib, diff
from quorate.model.reports import ExitCode
from quorate.tools.failure import CommandFailed
from quorate.tools.history.difference import difference


class Difference(msgspec.Struct, frozen=True, kw_only=True):
    """`patch` b"": both are the same. It is for this epoch of the configuration; what happens to the status meanwhile does not matter."""

    patch: bytes = b""
    lines: tuple[str, ...] = ()


def between(present: Cib, target: Cib, now: int, *, is_whole: bool) -> Difference:
    """CommandFailed when the cluster would refuse it. `is_whole`: nothing is hidden in them; else what refers to hidden things would look
    like a mistake, and only the whole document can tell."""
    patch = etree.fromstring(diff(present, target))
    for source in patch.iterfind("version/source"):
        source.attrib.pop("num_updates", "")
    xml: bytes = etree.tostring(patch, encoding="utf-8", xml_declaration=False)
    result = present.copy() if is_whole else target
    if is_whole and (refused := carry_out(result, change_of(xml, now), is_new=True)):
        raise CommandFailed(ExitCode.CONFIG, refused)
    lines = difference(present, result)  # also without what the cluster puts back
    return Difference(patch=xml, lines=tuple(lines)) if lines else Difference()


def change_of(patch: bytes, now: int, user: str = "root", groups: tuple[str, ...] = ()) -> entries.Change:
    return entries.Change(request="", origin="", client="console", user=user, kind="patch", xml=patch, at=now, groups=groups)

"""Finds the groups and clones that the import has made in a CIB."""

from __future__ import annotations

import msgspec

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.imported import IMPORTED_META, IMPORTED_VALUE, NOTIFY_AGENT
from quorate.model.cib.resolved import ResolvedResource, resolve_resource
from quorate.model.values import is_true
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.import_progress import command_of

_IS_IMPORTED = f"meta_attributes/nvpair[@name='{IMPORTED_META}'][@value='{IMPORTED_VALUE}']"
MAINTENANCE_PAIR = "meta_attributes/nvpair[@name='maintenance']"


class ImportedGroup(msgspec.Struct, frozen=True, kw_only=True):
    """A group that the import has made."""

    id: str
    ips: dict[str, str]  # By resource.
    notify_ids: tuple[str, ...]
    is_in_maintenance: bool

    @property
    def labels(self) -> dict[str, str]:
        """The members that show where the group is, each with its name in messages."""
        return self.ips or dict.fromkeys(self.notify_ids, self.id)


def imported_groups(cib: Cib) -> list[ImportedGroup]:
    """Return the imported groups. Raises CommandFailed if there is none."""
    groups = [
        ImportedGroup(
            id=group.get("id", ""),
            ips={
                member.get("id", ""): resolve_resource(member).parameters().get("ip", "")
                for member in _members(group, ADDRESS_AGENT)
            },
            notify_ids=tuple(member.get("id", "") for member in _members(group, NOTIFY_AGENT)),
            is_in_maintenance=any(is_true(pair.get("value"), False) for pair in group.iterfind(MAINTENANCE_PAIR)),
        )
        for group in imported_elements(cib, "group")
    ]
    if not groups:
        raise CommandFailed(
            Exit.NOSUCH, f"this cluster has nothing that was imported from keepalived; begin with `{command_of('')}`"
        )
    return groups


def is_made_for(cib: Cib, resource: ResolvedResource, node: str) -> bool:
    """Return False if the resource's group or clone is banned from the node, as when its keepalived.conf lacks it."""
    return not any(
        (ban.get("rsc"), ban.get("node")) == (resource.lineage[-1].id, node)
        for ban in cib.configuration.iterfind("constraints/rsc_location[@score='-INFINITY']")
    )


def imported_elements(cib: Cib, tag: str) -> list[Element]:
    return [element for element in cib.configuration.iterfind(f"resources/{tag}") if element.findall(_IS_IMPORTED)]


def _members(group: Element, agent: str) -> list[Element]:
    return [
        member
        for member in group.iterchildren("primitive")
        if ":".join(member.get(name, "") for name in ("class", "provider", "type")) == agent
    ]

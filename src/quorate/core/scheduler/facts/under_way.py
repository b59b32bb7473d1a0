"""What is under way while the scheduler computes.

A plan that is made in the middle of things has what is under way in it once more, with all that is ordered around it and all who
are to be told. The controller adopts it there, instead of asking a second time: whatever depends on it waits for its own end.

- What ends something (stop, demote) is read as not done yet, and as needed: its resource is still there.
- What brings something to life (start, promote) is read as done, as Pacemaker does: what it stands on is not taken away from
  under it. When the plan leaves it where it is, a second look takes it as not done yet, so that its followers wait for it.
- What became unmanaged meanwhile is awaited as well: that one action stays in the plan, and nothing else is done to its resource.
- What the plan has no use for is not adopted: the controller lets nothing else happen to that resource there until it has ended.

Only entries that our own log has written are read so (`ORIGIN`); in Pacemaker's recorded decisions nothing is.
"""

from __future__ import annotations

import msgspec

from quorate.model.cib.status_marks import ORIGIN

from ..working_set import Node, Operation, Resource, Role, WorkingSet
from .activity import set_active

UNDOES = {"start": ("stop", "migrate_to"), "promote": ("demote", "stop")}
Place = tuple[str, str, str]  # resource, node, task


class Begun(msgspec.Struct, eq=False):
    """One operation that has not ended. `taken_back`: its resource is read as it was before."""

    rsc: Resource
    node: Node
    op: Operation
    taken_back: bool = False

    @property
    def place(self) -> Place:
        return self.rsc.id, self.node.name, self.op.task


def is_ours(op: Operation) -> bool:
    return op.xml.get("crm-debug-origin") == ORIGIN


def all_begun(ws: WorkingSet) -> list[Begun]:
    found: list[Begun] = ws.extra.setdefault("under_way", [])
    return found


def note(ws: WorkingSet, rsc: Resource, node: Node, op: Operation) -> bool:
    """Read a pending entry: move the role. Returns whether what had failed before is settled by it."""
    if op.interval_ms:
        return False
    all_begun(ws).append(Begun(rsc, node, op))
    if op.task in ("monitor", "migrate_to", "migrate_from"):
        return False  # nothing is known, or the other entries say it
    if op.task in ("promote", "demote"):
        rsc.role = Role.PROMOTED
    elif op.task == "stop" or rsc.role < Role.STARTED:
        set_active(rsc)  # who is being stopped has been demoted before, whatever an older monitor says
    if op.task == "start":
        rsc.start_pending = True
    if op.task == "stop":
        rsc.migratable = False
    return op.task in UNDOES

"""The actions and faults whose consequences can be predicted."""

from __future__ import annotations

import msgspec

from quorate.model.cib import Cib


class NodesStop(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster software stops on these nodes in an orderly way, as for a reboot."""

    nodes: tuple[str, ...]


class NodesStandBy(msgspec.Struct, frozen=True, kw_only=True):
    """These nodes go into standby."""

    nodes: tuple[str, ...]


class NodeFails(msgspec.Struct, frozen=True, kw_only=True):
    """A node loses its power, or is fenced on request by the node `requester`."""

    node: str
    requester: str = ""


class NodeIsConfirmedOff(msgspec.Struct, frozen=True, kw_only=True):
    """An operator confirms that a lost node is off, so that its services fail over without fencing."""

    node: str


class ServiceMoves(msgspec.Struct, frozen=True, kw_only=True):
    """A location constraint moves a resource, or the promoted role of a promotable clone, to `node`."""

    resource: str
    node: str
    lifts_ban: bool = True  # as with `crm resource move`, an earlier `crm resource ban` from `node` is removed


class CibChanges(msgspec.Struct, frozen=True, kw_only=True):
    """The CIB is replaced by `cib`, whose status section is the present one unless the change itself edits it."""

    cib: Cib


PlannedEvent = NodesStop | NodesStandBy | ServiceMoves | CibChanges


class StopFails(msgspec.Struct, frozen=True, kw_only=True):
    """The stop of a primitive fails during a planned action."""

    primitive: str
    during: PlannedEvent


Event = PlannedEvent | NodeFails | NodeIsConfirmedOff | StopFails

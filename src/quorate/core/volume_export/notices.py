"""What a promotable clone's environment says of its instances (`notify=true`). Source: Pacemaker's CRM_meta_notify_*."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

_PREFIX = "OCF_RESKEY_CRM_meta_"
_OLD_NAMES = {"promoted_uname": "master_uname"}  # before Pacemaker 2.1


class Notice(msgspec.Struct, frozen=True, kw_only=True):
    """`operation` will be or was done on `nodes`."""

    is_before: bool
    operation: str
    nodes: tuple[str, ...] = ()


def notice_in(environment: Mapping[str, str]) -> Notice | None:
    """The notification that an agent's environment describes, or None where the action is no notification."""
    kind, operation = (environment.get(f"{_PREFIX}notify_{name}", "").strip() for name in ("type", "operation"))
    if kind not in ("pre", "post") or not operation:
        return None
    return Notice(is_before=kind == "pre", operation=operation, nodes=nodes_in(environment, f"{operation}_uname"))


def nodes_in(environment: Mapping[str, str], name: str) -> tuple[str, ...]:
    """The nodes of a list in the environment, such as `promoted_uname`."""
    given = environment.get(f"{_PREFIX}notify_{name}")
    if given is None:
        given = environment.get(f"{_PREFIX}notify_{_OLD_NAMES.get(name, name)}", "")
    return tuple(given.split())


def successor_in(environment: Mapping[str, str]) -> str:
    """The node that is to be promoted next, "" if there is none."""
    return next(iter(nodes_in(environment, "promote_uname")), "")


def owner_in(environment: Mapping[str, str], me: str) -> str:
    """The other node that is promoted and stays so, "" if there is none, or nobody has told."""
    leaving = nodes_in(environment, "demote_uname") + nodes_in(environment, "stop_uname")
    return next((node for node in nodes_in(environment, "promoted_uname") if node != me and node not in leaving), "")

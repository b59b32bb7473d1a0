"""Notifications that no graph has any more: of what ended under a former DC, or in a transition that was given up.

They are asked for before anything else of the new transition, so each instance hears of the past before it is told to act.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping

import msgspec

from quorate.core.replication.notices import Instance, Notice, is_about
from quorate.model.entries import ActionRequest

FIRST_ACTION = 1_000_000  # the number in the key: graphs stay below


def belated(
    owed: Mapping[Instance, Notice],
    pending: Mapping[str, ActionRequest],
    told_by_graph: Collection[str],
    serves: Callable[[str], str],
    tail: str,
) -> Iterator[ActionRequest]:
    """The requests for notifications that are owed and that no graph has. `told_by_graph` has the keys of operations whose news the graph
    carries itself. `serves` says which manager executes what is for a node; "" if it is out of reach. `tail` is the end of a transition
    key."""
    number = FIRST_ACTION
    for _, notice in sorted(owed.items()):
        about = notice.request
        if about.key in told_by_graph:
            continue
        for node, resource in notice.to:
            under_way = any(
                (one.operation, one.node, one.resource) == ("notify", node, resource) and is_about(one, about)
                for one in pending.values()
            )
            if under_way or not (executor := serves(node)):
                continue
            number += 1
            meta = about.meta | {"notify_type": "post", "notify_operation": about.operation, "on_node": node}
            yield msgspec.structs.replace(
                about, key=f"{number}:{tail}", node=node, executor=executor, resource=resource, operation="notify", meta=meta,
                target_rc=0, start_delay_ms=0,
            )  # fmt: skip

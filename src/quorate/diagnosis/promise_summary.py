"""Summarizes the self-fencing promises of all nodes, for the status, `quorate doctor` and `quorate prove`.

A promise is a node's guarantee to the others: "If I lose contact with the majority, all my services are down within
`off_ms`." See `model.self_fencing.promises`.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.messages.protocol import NodePromise
from quorate.model.self_fencing.promises import describe_promise
from quorate.model.sentences import Sentence, say


def summarize_promises(promises: Sequence[NodePromise]) -> tuple[Sentence, ...]:
    """Return one message for each distinct promise.

    If any node makes a promise, the last message adds that promises do not cover a node that is paused, such as a
    suspended virtual machine.
    """
    groups: list[tuple[Sentence, list[str]]] = []
    for entry in promises:
        description = describe_promise(entry.promise, entry.limit)
        if (
            nodes := next((names for group_description, names in groups if group_description == description), None)
        ) is None:
            groups.append((description, [entry.node]))
        else:
            nodes.append(entry.node)
    messages = [_format_group(description, nodes, covers_all_nodes=len(groups) == 1) for description, nodes in groups]
    if any(entry.promise.off_ms for entry in promises):
        messages[-1] = say("promise.with-pause", promises=messages[-1])
    return tuple(messages)


def _format_group(description: Sentence, nodes: Sequence[str], *, covers_all_nodes: bool) -> Sentence:
    if len(nodes) == 1:
        return say("promise.of-node", node=nodes[0], promise=description)
    return (
        say("promise.of-all", promise=description)
        if covers_all_nodes
        else say("promise.of-nodes", nodes=tuple(nodes), promise=description)
    )

"""The promises of all nodes in a few sentences, for the status, the doctor and `quorate prove`."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.messages.protocol import NodePromise
from quorate.model.promises import describe
from quorate.model.sentences import Sentence, say


def summarize_promises(promises: Sequence[NodePromise]) -> tuple[Sentence, ...]:
    """Return one sentence for each distinct promise. The last sentence adds that a pause is not covered, if any node makes a promise."""
    groups: list[tuple[Sentence, list[str]]] = []
    for entry in promises:
        description = describe(entry.promise)
        if (nodes := next((names for known, names in groups if known == description), None)) is None:
            groups.append((description, [entry.node]))
        else:
            nodes.append(entry.node)
    sentences = [_sentence(description, nodes, is_all=len(groups) == 1) for description, nodes in groups]
    if any(entry.promise.off_ms for entry in promises):
        sentences[-1] = say("promise.with-pause", promises=sentences[-1])
    return tuple(sentences)


def _sentence(description: Sentence, nodes: Sequence[str], *, is_all: bool) -> Sentence:
    if len(nodes) == 1:
        return say("promise.of-node", node=nodes[0], promise=description)
    return (
        say("promise.of-all", promise=description)
        if is_all
        else say("promise.of-nodes", nodes=tuple(nodes), promise=description)
    )

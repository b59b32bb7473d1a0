"""The settings of a document as the next ones of a running cluster: nodes, links, times, quorum and arbiters.

The document gives the same quorate.toml on every machine, also on one that joins later. So nothing is taken over from the cluster in
silence: an id or a number that differs is refused. What needs steps on the machines is left to the command that knows them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

import msgspec

from quorate.model.settings import Settings
from quorate.model.settings.agreed import Agreed

from ..failure import CommandFailed, Exit


def following(present: Agreed, wanted: Settings, here: Collection[str]) -> Agreed | None:
    """The next settings of the cluster. None: the cluster has these settings. `here`: the nodes that run. Raises CommandFailed with what a
    document cannot change."""
    agreed = msgspec.structs.replace(Agreed.of(wanted), epoch=present.epoch, identity=present.identity)
    if not wanted.watchdog.device:  # each machine may name its own
        agreed = msgspec.structs.replace(agreed, watchdog_ms=present.watchdog_ms)
    if sorted(agreed.links, key=lambda link: link.number) == sorted(present.links, key=lambda link: link.number):
        agreed = msgspec.structs.replace(agreed, links=present.links)
    if agreed.says_the_same(present):
        return None
    if problems := list(_not_by_a_document(present, agreed)):
        raise CommandFailed(Exit.CONFIG, "\n".join(problems))
    if running := [name for name in here if name not in agreed.names]:
        remedy = f"add it there, or stop it first so that it can be removed: quorate stop --node {running[0]}"
        raise CommandFailed(Exit.UNSAFE, f"{running[0]} runs and is not in the document; {remedy}")
    return agreed


def other_watchdog(present_ms: int, wanted_ms: int) -> Iterator[str]:
    """The objection to a document with another watchdog than the cluster's. Its device is a machine's own, and all nodes must have one at
    the same time."""
    if wanted_ms != present_ms:
        now = f"{present_ms} ms" if present_ms else "none"
        yield f"the document has a watchdog of {wanted_ms} ms, and the cluster {now}; edit quorate.toml on all nodes, and restart them"


def _not_by_a_document(present: Agreed, agreed: Agreed) -> Iterator[str]:
    ids = {node.name: node.id for node in present.nodes}
    for node in agreed.nodes:
        former = present.name_of(node.id)
        if ids.get(node.name, node.id) != node.id:
            yield f"node {node.name} has the id {ids[node.name]} in the cluster; write id = {ids[node.name]} for it in the document"
        elif former not in (None, node.name) and former not in agreed.names:
            yield (
                f"node {node.name} has the id of {former}; give a new node a new id, or rename it first: "
                f"quorate node rename {former} {node.name}"
            )
    numbers = {link.name: link.number for link in present.links}
    for link in agreed.links:
        if numbers.get(link.name, link.number) != link.number:
            number = numbers[link.name]
            yield f"link {link.name} has the number {number} in the cluster; write number = {number} for it in the document"
    if agreed.engine != present.engine:
        engine = agreed.engine
        yield f'the cluster has the engine {present.engine}; write engine = "{present.engine}", or first `quorate engine {engine}`'
    yield from other_watchdog(present.watchdog_ms, agreed.watchdog_ms)

"""What a node had and the cluster did not choose: kept, and said."""

from __future__ import annotations

from lxml import etree

from quorate.core import effects as fx
from quorate.model.cib import Cib
from quorate.model.entries import Position
from quorate.model.state.history import changes_since, includes, parted_at

from .guard import own_sets_aside
from .state import ReplicatedState


def version_of(cib: Cib) -> tuple[int, int, int]:
    version = cib.version
    return (version.admin_epoch, version.epoch, version.num_updates)


def keep_fork(mine: ReplicatedState, winner: ReplicatedState, *, dirty: bool, source: str) -> list[fx.Effect]:
    """The effects that save and report this node's configuration before `winner`, the state of the node `source`, takes the place of
    `mine`. `dirty`: `mine` holds changes that were never committed. There are none where both have the same configuration; nothing is kept
    where the winner has all changes of `mine`."""
    digest = mine.cib.config_digest()
    if digest == winner.cib.config_digest():
        return []
    if mine.position == Position(0, 0) and not dirty:
        return []  # a configuration that nobody has ever changed
    has_all = None if mine.forked else includes(winner.lineages, mine.lineages)
    if has_all:
        return [_report("info", "configuration-behind", mine, winner, kept_as="", source=source)]
    behind = has_all is None and mine.position < winner.position and not dirty and not mine.forked and not winner.forked
    name = f"fork-{mine.position.lineage}-{mine.position.index}-{digest[:8]}"  # two forks may have come equally far
    severity, code = ("info", "configuration-behind") if behind else ("warning", "configuration-lost")
    base = parted_at(mine.lineages, winner.lineages)
    # the one change that was under way when the view ended: nobody was told that it is done
    was_promised = not dirty or bool(mine.forked) or base is None or changes_since(mine.lineages, base) > 1
    lost = not behind and was_promised and _as_read(mine.cib) != _as_read(winner.cib)
    return [
        fx.SaveFork(name=name, cib=mine.cib.copy(), lost=lost, base=base),
        _report(severity, code, mine, winner, kept_as=name, source=source),
    ]


def _as_read(cib: Cib) -> bytes:
    """What people have configured: without the cluster's own sets."""
    with own_sets_aside(cib):
        text: bytes = etree.tostring(cib.configuration)
    return text


def _report(
    severity: str, code: str, mine: ReplicatedState, winner: ReplicatedState, *, kept_as: str, source: str
) -> fx.Report:
    fields = {
        "kept_as": kept_as,
        "had": _dotted(mine.cib),
        "chosen": _dotted(winner.cib),
        "source": source,
        "forked": mine.forked,
    }
    return fx.Report(severity=severity, code=code, fields=fields)


def _dotted(cib: Cib) -> str:
    return ".".join(str(number) for number in version_of(cib))

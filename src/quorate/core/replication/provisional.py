"""Keeps provisional changes apart from confirmed ones, and carries them over when partitions merge.

A partition that may not write can still change a configuration without data (`provisional_scope`). Such a change is
*provisional* until a lineage begins on top of it. It does not count in the position that a hello states, so it never
outranks a confirmed change. Instead the hello offers it, and the view takes it if the source has no change of its own.

Source: docs/decisions/0810-provisional-changes.md.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable

import msgspec
from lxml import etree

from quorate.core import effects as fx
from quorate.model import entries
from quorate.model.cib import Cib, CibError
from quorate.model.entries import Hello, Position
from quorate.model.state.history import (
    Lineages,
    carry_over,
    contains_all_changes,
    format_lineages_comment,
    parse_lineages_comment,
)

from .apply import ApplyContext, apply_entry
from .establish import source_rank
from .guard import hide_internal_sets
from .provisional_scope import WRITE_ATTRIBUTES, changes_only_harmless_services
from .state import ReplicatedState


def is_in_scope(cib: Cib, change: entries.Change) -> bool:
    """Return whether the change may be made provisionally. An invalid change may, because it has no effect."""
    before, trial = cib.copy(), ReplicatedState(cib=cib.copy())
    outcome = apply_entry(trial, change, ApplyContext(feature_set="", can_commit_configuration=True))
    return bool(outcome.rc) or (
        _serialize_status(before) == _serialize_status(trial.cib) and changes_only_harmless_services(before, trial.cib)
    )


def _serialize_status(cib: Cib) -> bytes:
    with hide_internal_sets(cib):
        return etree.tostring(cib.status)


def build_offer(state: ReplicatedState) -> bytes | msgspec.UnsetType:
    """Return a provisional configuration for the hello. One that also has forced changes is not offered."""
    if not state.is_provisional or state.fork_name:
        return msgspec.UNSET
    cib = state.cib.copy()
    cib.status.clear()
    return zlib.compress(cib.serialize() + format_lineages_comment(state.lineages), 1)


def accept_offers(state: ReplicatedState, hellos: Iterable[Hello]) -> list[fx.Report]:
    """Add to the source's state the provisional changes that were made on top of all its own changes.

    The status and the lineage remain the source's. The result reports the offers that are damaged.
    """
    reports = []
    for hello in sorted(hellos, key=source_rank, reverse=True):
        if hello.provisional_cib is msgspec.UNSET or state.fork_name:
            continue
        try:
            document = zlib.decompress(hello.provisional_cib)
            cib, lineages = Cib.parse(document), parse_lineages_comment(document)
        except (zlib.error, CibError) as error:
            fields = {"sender": str(hello.node_id), "error": str(error)}
            reports.append(fx.Report(severity="error", code="bad-message", fields=fields))
            continue
        if _is_ahead(lineages, state) and changes_only_harmless_services(state.cib, cib):
            _take_configuration(state, cib, lineages)
    return reports


def _is_ahead(offered: Lineages, state: ReplicatedState) -> bool:
    if state.position == Position(0, 0):  # This configuration has never been changed.
        return bool(offered)
    return bool(contains_all_changes(offered, state.lineages)) and not contains_all_changes(state.lineages, offered)


def _take_configuration(state: ReplicatedState, cib: Cib, lineages: Lineages) -> None:
    state.cib.root.replace(state.cib.configuration, cib.configuration)
    for name in WRITE_ATTRIBUTES:
        if (value := cib.root.get(name)) is not None:
            state.cib.root.set(name, value)
    state.cib.invalidate_caches()
    if lineages[-1].lineage != state.position.lineage:  # The changes stay provisional in the source's newer lineage.
        position = Position(state.position.lineage, state.position.index + 1)
        lineages = carry_over(lineages, position)
    state.lineages, state.position = lineages, Position(state.position.lineage, lineages[-1].index)

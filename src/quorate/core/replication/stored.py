"""Rebuilds the configuration from disk: the last generation (a full copy) plus the changes in the journal after it.

The status section is discarded, except for the "holders" (nodes that left the cluster with resources still running),
the suspended permissions (`overlap_permits`) and the nodes that were confirmed off (`confirmed_nodes`).

This is used by the manager at startup, by tools that read the configuration while no manager runs, and by the
configuration history.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
from lxml import etree

from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.confirmed_nodes import read_confirmed_nodes, write_confirmed_nodes
from quorate.model.cib.holdings import forget_all_but_holders
from quorate.model.cib.uncommitted_overlaps import read_suspended_ids, write_suspended_ids
from quorate.model.entries import Position
from quorate.model.state.history import Lineages, parse_lineages_comment, with_change

from .apply import cib_operation_for
from .guard import INTERNAL_SET_IDS, apply_guarded


class ReplayResult(msgspec.Struct, frozen=True, kw_only=True):
    """The configuration after the journal was applied to the last generation."""

    cib: Cib
    # The last change of each lineage. A lineage is like a Raft term: a period in which one membership could write.
    lineages: Lineages = ()
    # The position of the last change that could be applied; None if there was none.
    last_position: Position | None = None
    problem: str = ""  # Why the replay stopped before the end of the journal; "" if it did not.


def replay_journal(xml: bytes, journal: Sequence[tuple[Position, bytes]]) -> ReplayResult:
    """Apply the journal to a generation of the configuration. Raises CibError if the generation is not a valid
    configuration.
    """
    cib = Cib.parse(xml)
    suspended_ids = read_suspended_ids(cib.root)
    _discard_status(cib, suspended_ids)
    last_position: Position | None = None
    lineages = parse_lineages_comment(xml)
    for position, record in journal:
        try:
            change = entries.decode_change(record)
        except msgspec.MsgspecError as error:
            return ReplayResult(cib=cib, lineages=lineages, last_position=last_position, problem=str(error))
        if problem := apply_stored_change(cib, change):
            return ReplayResult(cib=cib, lineages=lineages, last_position=last_position, problem=problem)
        last_position = position if last_position is None else max(last_position, position)
        lineages = with_change(lineages, position, change.request_id)
    _discard_status(cib, suspended_ids)  # A change may have brought status entries with it.
    return ReplayResult(cib=cib, lineages=lineages, last_position=last_position)


def _discard_status(cib: Cib, suspended_ids: frozenset[str]) -> None:
    confirmed_nodes = read_confirmed_nodes(cib)
    forget_all_but_holders(cib)
    write_confirmed_nodes(cib, confirmed_nodes)
    write_suspended_ids(cib, suspended_ids)
    cib.invalidate_caches()


def apply_stored_change(cib: Cib, change: entries.Change, *, is_new: bool = False) -> str:
    """Apply a change to `cib` as the cluster did. Return why it is rejected, or "" on success.

    With `is_new`, the change has not been accepted before, and is validated as the cluster would validate it.
    """
    outcome = apply_guarded(cib, cib_operation_for(change, accepted=not is_new))
    return "" if outcome.rc == 0 else outcome.message or f"it is refused with {outcome.rc}"


def is_internal_set(element: etree._Element) -> bool:
    """Return whether the element is one of the cluster's internal property sets, which are stored but never shown to
    clients.
    """
    return element.get("id") in INTERNAL_SET_IDS


def without_internal_sets(cib: Cib) -> Cib:
    """Return a copy of a stored configuration as a running cluster would show it to clients."""
    visible_cib = cib.copy()
    crm_config = visible_cib.section("crm_config")
    if crm_config is not None:
        crm_config[:] = [element for element in crm_config if not is_internal_set(element)]
    visible_cib.invalidate_caches()
    return visible_cib

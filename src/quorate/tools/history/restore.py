"""Builds the change that restores an earlier configuration, and previews what the cluster would do with it.

`quorate history restore` uses this. The set of nodes does not change: only the attributes of nodes are restored. The
state that resource agents keep in the configuration stays as it is, and so does a secret that was a mask then. The
cluster refuses to remove certain protected elements (`core/replication/guard`). The change is therefore tried on a copy
of the CIB first, so that the preview shows what would really happen.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Collection

import msgspec
from lxml import etree

from quorate.core.replication.stored import apply_stored_change, without_internal_sets
from quorate.diagnosis.prediction import CibChanges, LiveState, predict_with_transitions
from quorate.model import entries
from quorate.model.cib import Cib, create_patchset
from quorate.model.cib.agent_state import keep_agent_state
from quorate.model.cib.document import CONFIGURATION_SECTIONS
from quorate.model.cib.masks import find_new_masks
from quorate.model.cib.stored_secrets import StoredSecrets
from quorate.model.dates.zones import LocalTime
from quorate.model.sentences import Sentence
from quorate.model.words import in_words

from ..failure import CommandFailed, Exit
from ..shell.configuration import EditConflict, rebase_changes
from ..simulate import summary as simulate_summary
from .difference import format_difference

Element = etree._Element
Reporter = Callable[[Sentence], None]  # It gets a note for each secret that is kept in place of a mask.


class StagedChange(msgspec.Struct, frozen=True, kw_only=True):
    """A change of the configuration that has been tried on a copy of the CIB, and can be sent to the cluster."""

    patch: bytes  # A patch set. It no longer applies once the configuration has changed again.
    diff_lines: list[str]  # The difference, for the user.
    new_cib: Cib  # The CIB that the cluster will have.


def with_past_configuration(
    current_cib: Cib, past_cib: Cib, sections: Collection[str] = (), report: Reporter = lambda _: None
) -> Cib:
    """Return `current_cib` with the configuration of `past_cib`, or with only the given sections of it."""
    target_cib, past_cib = current_cib.copy(), without_internal_sets(past_cib)
    for name in sections or CONFIGURATION_SECTIONS:
        past_section = past_cib.section(name)
        current_section = target_cib.section(name)
        if name == "nodes":
            _restore_node_attributes(current_section, past_section)
        elif past_section is None:
            if current_section is not None:
                target_cib.configuration.remove(current_section)
        elif current_section is None:
            target_cib.configuration.append(copy.deepcopy(past_section))
        else:
            target_cib.configuration.replace(current_section, copy.deepcopy(past_section))
    if not sections:
        target_cib.root.set("validate-with", past_cib.root.get("validate-with") or "")
    _keep_present_values(current_cib, target_cib, report)
    return target_cib


def _keep_present_values(current_cib: Cib, target_cib: Cib, report: Reporter) -> None:
    """Keep the state of agents, and each secret for which `target_cib` has a mask. Raises CommandFailed."""
    keep_agent_state(current_cib.configuration, target_cib.configuration)
    for note in StoredSecrets(current_cib.configuration).restore(target_cib.configuration):
        report(note)
    if masks := find_new_masks(current_cib.configuration, target_cib.configuration):
        raise CommandFailed(Exit.CONFIG, f"{in_words(masks[0].refusal)} first, or restore other sections (--only)")
    target_cib.invalidate_caches()


def _restore_node_attributes(current_section: Element | None, past_section: Element | None) -> None:
    """Restore the attributes of the nodes that exist in both. Nodes that were added or removed since stay that way."""
    past_nodes = (
        {node.get("uname"): node for node in past_section.iterchildren("node")} if past_section is not None else {}
    )
    for node in current_section.iterchildren("node") if current_section is not None else ():
        past_node = past_nodes.get(node.get("uname"))
        if past_node is not None:
            node[:] = [copy.deepcopy(child) for child in past_node]


def merge_fork(current_cib: Cib, base: Cib, fork: Cib, report: Reporter = lambda _: None) -> Cib:
    """Return `current_cib` with the changes from `base` to `fork` applied.

    A fork is a configuration that a node had but the cluster did not adopt. Raises CommandFailed if `current_cib` has
    conflicting changes.
    """
    target_cib = current_cib.copy()
    try:
        merged = rebase_changes(without_internal_sets(base), without_internal_sets(fork), current_cib)
    except EditConflict as failure:
        message = f"The cluster has changed the same places since{failure.detail}; compare both, then use --whole or merge by hand"
        raise CommandFailed(Exit.OLD, message) from None
    target_cib.root.replace(target_cib.configuration, merged)
    _keep_present_values(current_cib, target_cib, report)
    return target_cib


def stage_change(
    current_cib: Cib, target_cib: Cib, at: int, remedy: str = "give other sections with it, or fewer (--only)"
) -> StagedChange | None:
    """Prepare the change from `current_cib` to `target_cib`, or return None if nothing would change.

    Raises CommandFailed, with `remedy`, if the cluster would refuse it.
    """
    patch = etree.fromstring(create_patchset(current_cib, target_cib))
    for source in patch.iterfind("version/source"):
        source.attrib.pop("num_updates", "")  # status updates in the meantime do not matter
    xml: bytes = etree.tostring(patch, encoding="utf-8", xml_declaration=False)
    new_cib = current_cib.copy()
    change = entries.Change(request_id="", origin="", client="quorate", user="root", kind="patch", xml=xml, at=at)
    if refusal := apply_stored_change(new_cib, change, is_new=True):
        raise CommandFailed(Exit.CONFIG, f"The cluster would refuse this: {refusal}; {remedy}")
    lines = format_difference(current_cib, new_cib)
    return StagedChange(patch=xml, diff_lines=lines, new_cib=new_cib) if lines else None


def preview_actions(new_cib: Cib, now: LocalTime) -> list[str]:
    """Return the actions that the cluster would take with this CIB, one line for each resource and node."""
    _, transitions = predict_with_transitions(LiveState(cib=new_cib, now=now), CibChanges(cib=new_cib))
    lines: dict[tuple[str, ...], str] = {}  # A later transition repeats what is blocked, in other column widths.
    for transition in transitions:
        for line in simulate_summary.format_summary(transition):
            lines.setdefault(tuple(line.split()), line)
    return list(lines.values())

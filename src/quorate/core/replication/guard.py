"""Changes of the configuration, but for five things that none of them takes away in passing.

The cluster's settings (`core/quorum/agreement`) and who votes (`core/quorum/last_man`) are the cluster's own: they stand in the CIB so
that they are in the log, on every disk and in every snapshot, and whoever reads or changes the configuration does not see them
(`own_sets_aside`). The cluster itself changes them (under CLIENT), the settings only by a step that follows from the present ones.
The same holds for an update of the nodes (`core/update`).
The refusal of two nodes without defence (`core/manager/upkeep`) stands there like any option, and the operator can accept what is refused;
a replacement that knows nothing of it leaves it as it is.
The status is what the cluster knows; a document that is brought in as a whole has at best an old one. So is whether there is quorum.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator
from contextlib import contextmanager

import msgspec
from lxml import etree

from quorate.core.quorum import agreement, last_man
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.scheduler.constraints.defence import OPTION, REFUSED
from quorate.model import entries
from quorate.model.cib import Cib, CibResult, Operation, apply, status, update_marks
from quorate.model.cib.document import Element
from quorate.model.cib.holdings import may_run
from quorate.model.cib.node_names import rename_node
from quorate.model.cib.options import option_texts
from quorate.model.cib.private import private_aside
from quorate.model.cib.remotes import is_connected, remote_names
from quorate.model.cib.status_marks import is_sought, seek
from quorate.model.entries import is_of_status
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.settings import agreed

from .state import LOCAL_ATTRIBUTES, ReplicatedState

CLIENT = "quorate-core"
OWN = frozenset({agreed.SET, last_man.SET, update_marks.SET})
_SET = "cib-bootstrap-options"


def refusal() -> bytes:
    return etree.tostring(refusal_element())


def refusal_element() -> etree._Element:
    holder = etree.Element("cluster_property_set", {"id": _SET})
    etree.SubElement(holder, "nvpair", {"id": f"{_SET}-{OPTION}", "name": OPTION, "value": REFUSED})
    return holder


def guarded(cib: Cib, operation: Operation) -> CibResult:
    """Apply a change, and put back what it must not take away."""
    if is_of_status(operation.kind, operation.section, operation.xpath):
        with private_aside(cib):
            return apply(cib, operation, with_patch=False)
    if operation.client == CLIENT:
        return _by_the_cluster(cib, operation)
    refused = REFUSED in option_texts(cib, OPTION)
    known = copy.deepcopy(cib.status) if brings_a_status(operation) else None
    local = {name: cib.root.get(name) for name in LOCAL_ATTRIBUTES}
    with own_sets_aside(cib):
        outcome = apply(cib, operation, with_patch=False)
    if known is not None and outcome.rc == 0:
        cib.status[:] = list(known)
        cib.touch()
    for name, value in local.items():  # also a patch or a modification of the whole document may have them
        if value is not None:
            cib.root.set(name, value)
        elif name in cib.root.attrib:
            del cib.root.attrib[name]
    if refused and not option_texts(cib, OPTION):
        again = msgspec.structs.replace(
            operation,
            kind="modify",
            section="crm_config",
            xpath=None,
            xml=b"<crm_config>" + refusal() + b"</crm_config>",
            allow_create=True,
            user=None,
        )
        apply(cib, again, with_patch=False)
    return outcome


@contextmanager
def own_sets_aside(cib: Cib) -> Iterator[None]:
    """The document as others see it, also without private attributes. What they put in under the same names goes."""
    own = [(place, each) for place, each in enumerate(_options(cib)) if each.get("id") in OWN]
    with update_marks.marks_shown(cib):
        _remove(cib, [each for _, each in own])
        try:
            with private_aside(cib):
                yield
        finally:
            options = _options(cib)
            _remove(cib, [each for each in options if each.get("id") in OWN])
            for place, each in own:  # where they stood: replicas must be equal to the letter
                options.insert(place, each)
                cib.index_subtree(each)


def _options(cib: Cib) -> etree._Element:
    found = cib.section("crm_config")
    return found if found is not None else etree.SubElement(cib.configuration, "crm_config")


def _remove(cib: Cib, sets: list[etree._Element]) -> None:
    for each in sets:
        cib.unindex_subtree(each)
        parent = each.getparent()
        if parent is not None:
            parent.remove(each)


def _by_the_cluster(cib: Cib, operation: Operation) -> CibResult:
    """The settings change by one step at a time, whoever asks; nodes that were removed have no place in the configuration any more."""
    if not follows(cib, operation):
        return CibResult(rc=ExitCode.OLD, said=say("update.overtaken"))
    try:
        following = agreement.proposed(operation.xml)
    except agreed.AgreedError as error:
        return CibResult(rc=ExitCode.CONFIG, said=say("refusals.no-settings", error=str(error)))
    if following is None:
        return apply(cib, operation, with_patch=False)
    present = agreed.agreed_in(cib)
    if problem := agreement.objection(present, following):
        return CibResult(rc=ExitCode.OLD, said=problem)
    outcome = apply(cib, operation, with_patch=False)
    if present is not None and present.former is None and outcome.rc == 0:
        for former, name in following.names_since(present):
            rename_node(cib, former, name)
    if present is not None and present.former is not None and outcome.rc == 0:
        for name in {node.name for node in present.former.nodes} - {node.name for node in following.nodes}:
            _remove_node(cib, operation, name)
    return outcome


def follows(cib: Cib, operation: Operation) -> bool:
    """Whether an operation may follow the present state of an update. False for a step of an update that was decided from another state
    than the present one: two cannot both count."""
    try:
        following = update_marks.proposed(operation.xml)
    except msgspec.MsgspecError:
        return True  # of a later release; such members take no step beside this one
    present = update_marks.updates_in(cib) if following is not None else None
    return following is None or present is None or following.serial == present.serial + 1


def _remove_node(cib: Cib, operation: Operation, name: str) -> None:
    for node in cib.configuration.findall("nodes/node"):
        if node.get("uname") == name:
            xml = etree.tostring(etree.Element("node", {"id": node.get("id") or "", "uname": name}))
            apply(cib, msgspec.structs.replace(operation, kind="delete", section="nodes", xml=xml), with_patch=False)


def brings_a_status(operation: Operation) -> bool:
    """A saved document has the status of its day, and an erased one has none. Who is here and what runs does not change with it."""
    whole = operation.section in (None, "all", "cib") and operation.xpath is None
    return operation.kind == "erase" or (operation.kind == "replace" and whole)


# Changes of the status section by hand, as with `cibadmin --delete`: what runs is not forgotten by them.
# Of a member's resources what may run is looked for again. A node that has left cannot be asked: what it holds stays as it was. Of all
# other nodes anything may be taken away: nothing of theirs runs.

_TAKING = frozenset({"delete", "delete-all", "replace", "patch"})
_OF_STATUS = (b"status", b"lrm", b"node_state")


class AtStake(msgspec.Struct, frozen=True):
    """A resource's history on a node that a change by hand could take away. `history` is the `lrm_resource` as it was before the change."""

    node: str
    history: Element


def takes_from_status(change: entries.Change) -> bool:
    """Whether it may."""
    text = (change.xpath or "").encode() + (change.xml or b"")
    return change.kind in _TAKING and (change.section == "status" or any(word in text for word in _OF_STATUS))


def kept_nodes(state: ReplicatedState) -> list[str]:
    here = [
        name
        for name, record in state.nodes.items()
        if is_present(record.presence) or record.presence is Presence.HOLDING
    ]
    return here + [
        name for name in sorted(remote_names(state.cib)) if name not in here and is_connected(state.cib, name)
    ]


def at_stake(state: ReplicatedState) -> list[AtStake]:
    """What a change could take away, and nobody else would know."""
    return [
        AtStake(name, copy.deepcopy(history))
        for name in kept_nodes(state)
        for history in _histories(state, name)
        if may_run(history) or is_sought(history)
    ]


def bring_back(state: ReplicatedState, before: list[AtStake]) -> None:
    for each in before:
        there = status.find_history(state.cib, each.node, each.history.get("id", ""))
        if there is not None and len(there) >= min(1, len(each.history)):
            continue
        history = status.put_history(state.cib, each.node, each.history)
        if is_present(state.presence(each.node)):
            seek(history)


def _histories(state: ReplicatedState, node: str) -> list[Element]:
    found = status.find_node_state(state.cib, node)
    return found.findall("lrm/lrm_resources/lrm_resource") if found is not None else []

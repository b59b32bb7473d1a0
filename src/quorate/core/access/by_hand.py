"""What a right to write means in the status section, where the cluster keeps what it has found out.

An access list cannot allow deletion alone. So who may have a resource's failures forgotten (`crm_resource --cleanup`) has the right to
write its history and its fail counts, as in Pacemaker. Whoever writes a history, an attribute such as `terminate` or a promotion score by
hand can have programs started and stopped that nobody has configured, and nodes fenced. That is not what such a right was given for: by
hand, restricted users only delete whole histories and failures there, set attributes that a permission means by name, and write tickets.
Who may write the resources can run every program as root, and is not held up.

It is decided where a change arrives, and not again when the log is applied. Pacemaker has no such bounds (docs/decisions/0290).
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.model.cib import Cib, acl
from quorate.model.cib.document import Element, attributes_of
from quorate.model.sentences import Sentence, say

ORDERS = frozenset({"terminate", "shutdown"})  # attributes by which a node is fenced or stopped: there are requests for that
_STRANGER = "any-other"
_HOLDERS = frozenset({"transient_attributes", "instance_attributes", "utilization"})


def objection(before: Cib, after: Cib, user: str, groups: tuple[str, ...], *, keeps_status: bool) -> Sentence | None:
    """Why a change is refused that the access lists allow. `after`: a copy, which is of no use afterwards. `keeps_status`: whatever
    status the change brings, the present one stays."""
    rules = acl.permissions_of(before, user, groups)
    resources = before.section("resources")
    if resources is not None and acl.Permissions(before, rules).may_write(resources):
        return None
    if _names_of_failures(after) - _names_of_failures(before):
        return say("refusals.failure-elsewhere")
    if keeps_status:
        return None
    states, former = _states(after), _states(before)
    if states.keys() != former.keys():
        return say("refusals.node-state-by-hand")
    named: list[tuple[Element, str]] = []
    for key, state in states.items():
        if _text(state) == _text(former[key]):
            continue
        if not _keeps_what_was_found(former[key], state):
            return say("refusals.history-by-hand")
        for name in _changed_attributes(former[key], state):
            if name in ORDERS or _is_of_failures(name):
                return say("refusals.attribute-by-hand", name=name)
            named.append((state, name))
    return _unnamed(after, rules, named)


def _names_of_failures(cib: Cib) -> set[tuple[str | None, ...]]:
    """Options and parameters of the configuration that look like a fail count. A permission for `-web#` everywhere would allow them."""
    pairs = cib.configuration.iter("nvpair")
    return {(each.get("id"), each.get("name"), each.get("value")) for each in pairs if _is_of_failures(each.get("name") or "")}


def _is_of_failures(name: str) -> bool:
    """Whether an attribute's name is about failures, as `fail-count-web#start_0` is. Those that begin with # are the cluster's own, and
    options of nodes."""
    return name.startswith(("fail-count-", "last-failure-")) or "#" in name[1:]


def _states(cib: Cib) -> dict[str, Element]:
    return {each.get("id", ""): each for each in cib.status.iterchildren("node_state")}


def _keeps_what_was_found(before: Element, after: Element) -> bool:
    """But for histories that are gone as a whole, and for attributes."""
    if dict(attributes_of(before)) != dict(attributes_of(after)):
        return False
    known = {_text(each) for each in before.iterfind("lrm/lrm_resources/lrm_resource")}
    if any(_text(each) not in known for each in after.iterfind("lrm/lrm_resources/lrm_resource")):
        return False
    return _frame(before) >= _frame(after)


def _frame(state: Element) -> set[tuple[str, frozenset[tuple[str, str]]]]:
    """All that stands in it beside histories and attributes. Sets of attributes that have only an id say nothing."""
    return {
        (str(each.tag), frozenset(attributes_of(each)))
        for each in state.iter(etree.Element)
        if each.tag not in ("nvpair", "lrm_resource", "lrm_rsc_op") and not (each.tag in _HOLDERS and set(each.attrib) <= {"id"})
    }


def _changed_attributes(before: Element, after: Element) -> Iterator[str]:
    """Their names, without failures that are only deleted."""
    former, present = _pairs(before), _pairs(after)
    for pair in sorted(present ^ former, key=sorted):
        name = dict(pair).get("name", "")
        if pair in present or not _is_of_failures(name):
            yield name


def _pairs(state: Element) -> set[frozenset[tuple[str, str]]]:
    return {frozenset(attributes_of(each)) for each in state.iterfind("transient_attributes//nvpair")}


def _unnamed(cib: Cib, rules: list[acl.Rule], changed: list[tuple[Element, str]]) -> Sentence | None:
    """Where a permission would allow any other attribute as well, it was given for failures."""
    strangers = []
    for state in {state: None for state, _ in changed}:
        holders = state.findall("transient_attributes/instance_attributes")
        for holder in holders or [etree.SubElement(etree.SubElement(state, "transient_attributes"), "instance_attributes")]:
            strangers.append(etree.SubElement(holder, "nvpair", {"id": _STRANGER, "name": _STRANGER, "value": _STRANGER}))
    if not strangers:
        return None
    permissions = acl.Permissions(cib, rules)
    if any(permissions.may_write(each) for each in strangers):
        return say("refusals.attribute-unnamed", name=changed[0][1])
    return None


def _text(element: Element) -> bytes:
    text: bytes = etree.tostring(element, with_tail=False)
    return text

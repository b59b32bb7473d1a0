"""A change of the configuration where it arrives: what is refused before anything is searched for or sent to other nodes.

Rights come first: who may write nothing is told so at once, and what another restricted user asks for is tried on a copy. Then what an
XPath means is looked for here, and the log names it by ids (`model/cib/paths`), so that no node searches when it applies the entry.
Searches that may take long are not done in this process, on which the node's services depend: who asks does them, as `cibadmin` does.

An entry that an older release has logged is applied as it stands, whatever it searches for.
"""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterator

import msgspec
from lxml import etree

from quorate.core.replication.apply import FAULT, operation_of
from quorate.core.replication.guard import brings_a_status, own_sets_aside
from quorate.model import entries
from quorate.model.cib import Cib, CibError, acl, acl_changes, clearing, parse_fragment, paths
from quorate.model.cib.acl import CODE
from quorate.model.cib.document import CONFIGURATION_SECTIONS, Element, ancestors, attributes_of
from quorate.model.cib.edit import CROWDED
from quorate.model.cib.edit import crowded as flaw_of_crowded
from quorate.model.cib.operations import Operation, apply
from quorate.model.messages import protocol
from quorate.model.patterns import lazy_pattern
from quorate.model.reports import ExitCode, Flaw
from quorate.model.sentences import Said, Sentence, say

RC_PERMISSION, RC_USAGE, RC_DATA = ExitCode.INSUFFICIENT_PRIV.value, ExitCode.USAGE.value, ExitCode.DATAERR.value
RC_CONFIGURATION, RC_NO_SUCH = ExitCode.CONFIG.value, ExitCode.NOSUCH.value

SEARCHING = ("create", "modify", "replace", "delete", "delete-all")  # changes of what an XPath finds
ELEMENTS_MAX = 2_000  # of a change by a restricted user
FOUND_MAX = 500  # by the XPath of one
SEARCHES_MAX = 100  # of a patch set by one, among its paths
BYTES_MAX = (
    8 * 2**20
)  # of the configuration, and of the status: many small changes of one user must not fill the memory of all nodes
DEPTH_MAX = 64  # of elements inside each other: of 256 nobody can read the document any more, neither from the disk nor from another node
ATTRIBUTES_MAX = 200  # of one element: far more than any has that the cluster knows, and few enough to go through all of them for each
_TOO_DEEP = etree.XPath(f"boolean({'/'.join('*' * DEPTH_MAX)})")
_UTF_8 = lazy_pattern(rb"\s*<[^?\0]")  # without a declaration it can be nothing else


class ChangeRefusal(msgspec.Struct, frozen=True):
    """The answer to a change that is not logged; rc 0: there is nothing to do."""

    rc: int
    message: Said


def not_quick(search: str) -> ChangeRefusal:
    return ChangeRefusal(RC_USAGE, say("refusals.slow-search", search=search[:200]))


def clearing_refused(
    cib: Cib, cleared: entries.HistoryCleared, user: str, groups: tuple[str, ...], wall: int
) -> ChangeRefusal | None:
    """Who may delete a resource's history and fail counts may have them forgotten. So it is in Pacemaker."""
    if not acl.is_restricted(cib, user, wall):
        return None
    if refused := _writes_nothing(cib, user, groups):
        return refused
    permissions = acl.Permissions(cib, acl.permissions_of(cib, user, groups))
    if all(acl_changes.may_remove(permissions, each) for each in clearing.concerned(cib, cleared)):
        return None
    resource = cleared.resource or say("refusals.every-resource")  # no name of another: the user may not know it
    where = say("refusals.on-node", node=cleared.node) if cleared.node else ""
    return ChangeRefusal(RC_PERMISSION, say("refusals.clears-nothing", user=user, resource=resource, where=where))


def _writes_nothing(cib: Cib, user: str, groups: tuple[str, ...]) -> ChangeRefusal | None:
    if any(rule.kind is acl.Access.WRITE for rule in acl.permissions_of(cib, user, groups)):
        return None
    return ChangeRefusal(RC_PERMISSION, say("refusals.writes-nothing", user=user))


def _too_large(cib: Cib, request: protocol.CibChange) -> ChangeRefusal | None:
    """Every element is judged, by every node, and meanwhile their managers do nothing else."""
    count, room = _elements_in(request.xml or b""), ELEMENTS_MAX
    if count <= room:
        return None
    if request.kind == "replace" and request.xpath is None and request.section in (None, "all", "cib", "configuration"):
        room += sum(1 for _ in cib.root.iter())  # what is there is brought along
    return ChangeRefusal(RC_DATA, say("refusals.too-many-elements", count=count, most=room)) if count > room else None


def _elements_in(xml: bytes) -> int:
    """The number of elements in the XML. It is counted without parsing where an angle bracket can only be written as one. UTF-7 writes it
    in another way as well."""
    if _UTF_8.match(xml) is not None:
        return xml.count(b"<") - xml.count(b"</")
    try:
        return sum(1 for _ in parse_fragment(xml).iter())
    except CibError:
        return 0  # who applies it says what is wrong with it


def refusal(
    cib: Cib, request: protocol.CibChange, user: str, groups: tuple[str, ...], wall: int
) -> ChangeRefusal | None:
    """Why a change is refused, or None. It is judged by what the request says, whatever it would find."""
    is_restricted = acl.is_restricted(cib, user, wall)
    if is_restricted and (refused := _writes_nothing(cib, user, groups) or _too_large(cib, request)):
        return refused
    if request.xpath is not None and request.kind not in SEARCHING:
        return ChangeRefusal(RC_USAGE, say("refusals.takes-no-xpath", kind=request.kind, kinds=SEARCHING))
    if request.xpath is not None and not paths.is_quick(request.xpath):
        return not_quick(request.xpath)
    if request.kind == "patch" and (path := _search_in(request.xml, SEARCHES_MAX if is_restricted else None)):
        return ChangeRefusal(RC_DATA, say("refusals.no-patch-path", path=path[:200]))
    if not request.forced and (text := acl.objection(cib, request.xml)):
        return ChangeRefusal(RC_CONFIGURATION, say("refusals.stored-by-force", problem=text))
    return None


def _search_in(xml: bytes | None, searches_max: int | None) -> str:
    """The first path of a patch set that is no path; "" when there is none. `searches_max`: how many may have other tests than for ids and
    the like, so that all siblings are gone through."""
    try:
        top = parse_fragment(xml or b"")
    except CibError:
        return ""  # who applies it says what is wrong with it
    searched = 0
    for change in top.iterchildren("change"):
        path = change.get("path", "/cib")
        if paths.is_looked_up(path):
            continue
        searched += 1
        if not paths.is_path(path) or (searches_max is not None and searched > searches_max):
            return path
    return ""


def crowded(xml: bytes | None) -> ChangeRefusal | None:
    """One element with thousands of attributes, whoever brings it: libxml2 goes through all of them for each that is read or set. No
    element that the cluster knows has thirty."""
    if xml is None or not _may_be_crowded(xml):
        return None
    try:
        top = parse_fragment(xml)
    except CibError:
        return None  # who applies it says what is wrong with it
    for element in top.iter(etree.Element):
        if (len(element) if element.tag == "change-list" else len(element.attrib)) > ATTRIBUTES_MAX:
            return ChangeRefusal(RC_DATA, flaw_of_crowded(element, ATTRIBUTES_MAX).said)
    return None


def _may_be_crowded(xml: bytes) -> bool:
    """Whether the XML may have too many attributes, judged without parsing it: a tag with so many equals signs, or a patch set with so many
    attributes."""
    if _UTF_8.match(xml) is None or xml.count(b"<change-attr") > ATTRIBUTES_MAX:
        return True
    return any(tag.count(b"=") > ATTRIBUTES_MAX for tag in xml.split(b"<"))


def settled(cib: Cib, entry: entries.Change) -> entries.Change | ChangeRefusal:
    """The entry as it is logged: what it means is named by ids, and its author may do it."""
    if refused := crowded(entry.xml):
        return refused
    is_restricted = acl.is_restricted(cib, entry.user, entry.at)
    if entry.xpath is None and not is_restricted:
        return entry
    with own_sets_aside(cib):
        if entry.xpath is not None:
            found = paths.quick(cib.root, entry.xpath)
            if found is None:
                return not_quick(entry.xpath)
            if is_restricted:
                found = _readable(cib, entry, found)
                if entry.kind == "delete-all" and len(found) > FOUND_MAX:
                    return ChangeRefusal(RC_USAGE, say("refusals.too-many-found", count=len(found), most=FOUND_MAX))
            named = _by_ids(entry, found)
            if isinstance(named, ChangeRefusal):
                return named
            entry = named
        if is_restricted:
            if refused := _tried(cib, entry):
                return refused
    return entry


def _tried(cib: Cib, entry: entries.Change) -> ChangeRefusal | None:
    """Try a change on a copy, and return why it is refused, or None. What nobody foresaw is a refusal, as in the log: it must not end the
    manager of the node where somebody asks."""
    before = _concerned(cib, entry)
    try:
        after, reports = tried(before, entry.user, operation_of(entry), entry.groups)
    except MemoryError:
        raise
    except Exception as error:
        return ChangeRefusal(FAULT, say("refusals.fault", kind=type(error).__name__, error=str(error)))
    if reports and reports[0].code == CROWDED:
        return ChangeRefusal(RC_DATA, reports[0].said)
    if reports:
        return ChangeRefusal(RC_PERMISSION, say("refusals.denied", reason=reports[0].said))
    if not entry.kind.startswith("delete") and _TOO_DEEP(after.root):
        return ChangeRefusal(RC_DATA, say("refusals.too-deep", most=DEPTH_MAX))
    if _overfills(after.configuration, before.configuration) or _overfills(after.status, before.status):
        return ChangeRefusal(RC_DATA, say("refusals.configuration-full", most=BYTES_MAX // 2**20))
    keeps_status = brings_a_status(operation_of(entry))
    if refused := objection(before, after, entry.user, entry.groups, keeps_status=keeps_status):
        return ChangeRefusal(RC_PERMISSION, say("refusals.denied", reason=refused))
    return None


def _overfills(after: Element, before: Element) -> bool:
    """Each section by itself: the status of a large cluster is nobody's fault."""
    size = len(etree.tostring(after))
    return size > BYTES_MAX and size > len(etree.tostring(before))


def _by_ids(entry: entries.Change, found: list[Element]) -> entries.Change | ChangeRefusal:
    assert entry.xpath is not None
    chosen = paths.chosen(entry.kind, found)
    if not chosen:
        if entry.kind.startswith("delete"):
            return ChangeRefusal(0, "")
        return ChangeRefusal(RC_NO_SUCH, say("refusals.nothing-matches", xpath=entry.xpath))
    if (path := paths.path_to(chosen, entry.xpath)) is not None:
        return msgspec.structs.replace(entry, xpath=path)
    return msgspec.structs.replace(
        entry, kind="patch", section=None, xpath=None, xml=paths.deletions(chosen, entry.xpath)
    )


def _readable(cib: Cib, entry: entries.Change, found: list[Element]) -> list[Element]:
    """A restricted user finds nothing that he may not see, and nothing by a value that he may not see."""
    permissions = acl.Permissions(cib, acl.permissions_of(cib, entry.user, entry.groups))
    names = paths.tested(entry.xpath or "")
    return [
        each
        for each in found
        if permissions.may_read(each)
        and all(
            permissions.may_read(one, name) for one in ancestors(each) for name in names if one.get(name) is not None
        )
    ]


def _concerned(cib: Cib, entry: entries.Change) -> Cib:
    """The CIB on which to try a change. It is without the status, most of a large document, where the change can have nothing to do with
    that."""
    if entry.xpath is not None:
        is_inside = entry.xpath.startswith("/cib/configuration/")
    else:
        is_inside = entry.kind != "patch" and entry.section in ("configuration", *CONFIGURATION_SECTIONS)
    if not is_inside:
        return cib
    top = etree.Element("cib", dict(attributes_of(cib.root)))
    top.append(copy.deepcopy(cib.configuration))
    etree.SubElement(top, "status")
    return Cib(top)


def check(cib: Cib, user: str | None, operation: Operation, groups: Collection[str] = ()) -> list[Flaw]:
    """Complaints about an operation that a user asks for; the document stays as it is. None: it may be run."""
    return tried(cib, user, operation, groups)[1]


def tried(cib: Cib, user: str | None, operation: Operation, groups: Collection[str] = ()) -> tuple[Cib, list[Flaw]]:
    """Run an operation on a copy: the document that would come of it, and the complaints of `check`."""
    after = cib.copy()
    tried_one = msgspec.structs.replace(operation, user=user, groups=tuple(groups))
    outcome = apply(after, tried_one, with_patch=False, attributes_max=ATTRIBUTES_MAX)
    return after, [report for report in outcome.reports if report.code in (CODE, CROWDED)]


# What a right to write means in the status section, where the cluster keeps what it has found out.
# An access list cannot allow deletion alone. So who may have a resource's failures forgotten (`crm_resource --cleanup`) has the right to
# write its history and its fail counts, as in Pacemaker. Whoever writes a history, an attribute such as `terminate` or a promotion score
# by hand can have programs started and stopped that nobody has configured, and nodes fenced. That is not what such a right was given for:
# by hand, restricted users only delete whole histories and failures there, set attributes that a permission means by name, and write
# tickets. Who may write the resources can run every program as root, and is not held up.
# It is decided where a change arrives, and not again when the log is applied. Pacemaker has no such bounds (docs/decisions/0290).

ORDERS = frozenset(
    {"terminate", "shutdown"}
)  # attributes by which a node is fenced or stopped: there are requests for that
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
    if orders := _find_permanent_orders(after) - _find_permanent_orders(before):
        return say("refusals.attribute-by-hand", name=min(orders)[1])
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


def _find_permanent_orders(cib: Cib) -> set[tuple[str, str, str]]:
    """Return node, name and value of each of the `ORDERS` in the section `nodes`. The scheduler obeys them there as in the status."""

    def resolve(element: Element) -> Element:
        target = cib.find_id(reference) if (reference := element.get("id-ref")) else None
        return element if target is None else target

    return {
        (node.get("uname", ""), pair.get("name", ""), pair.get("value", ""))
        for node in cib.configuration.iterfind("nodes/node")
        for attributes in node.iterchildren("instance_attributes")
        for pair in map(resolve, resolve(attributes).iterchildren("nvpair"))
        if pair.get("name") in ORDERS
    }


def _names_of_failures(cib: Cib) -> set[tuple[str | None, ...]]:
    """Options and parameters of the configuration that look like a fail count. A permission for `-web#` everywhere would allow them."""
    pairs = cib.configuration.iter("nvpair")
    return {
        (each.get("id"), each.get("name"), each.get("value"))
        for each in pairs
        if _is_of_failures(each.get("name") or "")
    }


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
        if each.tag not in ("nvpair", "lrm_resource", "lrm_rsc_op")
        and not (each.tag in _HOLDERS and set(each.attrib) <= {"id"})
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


def _unnamed(cib: Cib, rules: list[acl.AclRule], changed: list[tuple[Element, str]]) -> Sentence | None:
    """Where a permission would allow any other attribute as well, it was given for failures."""
    strangers = []
    for state in {state: None for state, _ in changed}:
        holders = state.findall("transient_attributes/instance_attributes")
        for holder in holders or [
            etree.SubElement(etree.SubElement(state, "transient_attributes"), "instance_attributes")
        ]:
            strangers.append(
                etree.SubElement(holder, "nvpair", {"id": _STRANGER, "name": _STRANGER, "value": _STRANGER})
            )
    if not strangers:
        return None
    permissions = acl.Permissions(cib, rules)
    if any(permissions.may_write(each) for each in strangers):
        return say("refusals.attribute-unnamed", name=changed[0][1])
    return None


def _text(element: Element) -> bytes:
    text: bytes = etree.tostring(element, with_tail=False)
    return text

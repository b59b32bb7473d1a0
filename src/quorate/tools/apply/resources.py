"""Turn the `[resources]` table of a cluster document into one patch for the current CIB.

The document is the TOML file given to `quorate apply`. Its crm lines are loaded as by `crm configure load update` and
checked as at a commit. This module adds these rules:

- The keys `absent` and `prune` select objects to remove.
- An object whose meaning does not change is left untouched.
- A name that looks misspelt is an error, because nobody reads the warnings of an automated run.
- The state of resource agents stays unless the document names it, and a mask is never stored as a secret.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import closing

import msgspec
from lxml import etree

from quorate.core.scheduler import unpack
from quorate.model.cib import Cib, agent_state
from quorate.model.cib.initial_stickiness import is_initial_stickiness
from quorate.model.cib.masks import find_new_masks
from quorate.model.options.cluster import REFUSED, TWO_NODE_DEFENCE_OPTION
from quorate.model.self_fencing.promises import AUTO, FAILOVER_TIME
from quorate.model.settings.options import TOKEN_MS_VIRTUAL_IP
from quorate.model.words import in_words

from ..commands import resources
from ..failure import CommandFailed, Exit
from ..history import restore
from ..invocation import Invocation
from ..shell.configuration import StagedCib
from ..shell.default_stickiness import prefer_own_stickiness
from ..shell.inheritance import CONSTRAINT_KEYWORDS
from ..shell.language.kinds import (
    CONTAINER_TAGS,
    REFERENCE_TAGS,
    RESOURCE_TAGS,
    ConfigObject,
    Element,
    ids_in_use,
    members,
    objects,
)
from ..shell.language.lexer import LanguageError
from ..shell.language.others import PROPERTY_SET_ID
from ..shell.language.parse import parse
from ..shell.language.resources import MEMBER_PLACEHOLDER_TAG
from ..shell.levels.configure_load import LoadedLine, defined_object_keys, lines_in_load_order, stage_lines
from ..shell.session import Session
from ..shell.structure import delete, detach, ensure_section, find_object
from ..shell.token_advice import check_token
from . import operator_state
from .document import Document, ResourcesTable
from .operator_state import set_target_roles, stage_node_line

CLUSTER_WRITTEN_PROPERTIES = (
    "dc-version",
    "cluster-name",
    "cluster-id",
    "alerts-with-all-events",
    "replaces-original",
    "cluster-infrastructure",
    "have-watchdog",
    "last-lrm-refresh",
)
# The (name, value) pairs of the properties that a new cluster starts with. Any other value was set by the operator.
INITIAL_PROPERTIES = ((TWO_NODE_DEFENCE_OPTION, REFUSED), (FAILOVER_TIME, AUTO))
_OPTION_KEYWORDS = ("property", "rsc_defaults", "op_defaults")
_PARENT_KEYWORDS = ("group", "clone", "ms", "promotable", "bundle")
_ACL_SUBJECTS = ("user", "acl_target", "acl_group")
_LINE_PREFIX = re.compile(r"line (\d+): (.*)", re.DOTALL)


class ResourceChange(msgspec.Struct, frozen=True, kw_only=True):
    """A change to the CIB that a document asks for."""

    new_cib: Cib
    patch: bytes = b""  # Empty if the configuration does not change.
    diff_lines: tuple[str, ...] = ()  # The diff to show to the user.
    cleared_attributes: tuple[tuple[str, str], ...] = ()  # The transient attributes to delete, as (node, attribute).
    warnings: tuple[str, ...] = ()
    dangers: tuple[str, ...] = ()  # The changes to values that resource agents maintain.


class _ApplySession(Session):
    """A crm shell session on an in-memory CIB that collects its notes instead of printing them."""

    def __init__(self, call: Invocation, current_cib: Cib) -> None:
        super().__init__(call)
        self._current_cib = current_cib
        self.notes: list[str] = []
        self.kept_notes: list[str] = []  # These are reported even if nothing changes.

    def cib(self) -> Cib:
        return self._current_cib

    def note(self, text: str) -> None:
        self.notes.append(text)

    def note_kept_value(self, text: str) -> None:
        self.kept_notes.append(text)

    def info(self, text: str) -> None:
        """Discard the message: the diff already shows what else has changed."""


def plan_resource_change(
    call: Invocation, document: Document, current_cib: Cib, node_ids: Mapping[str, int], *, force: bool
) -> ResourceChange:
    """Compute the change to the CIB that a document asks for.

    `node_ids` has the id of each node that the cluster will have, by name. Some of those nodes may not be in the
    configuration yet. Raises CommandFailed.
    """
    session = _ApplySession(call, current_cib)
    staged = session.staged
    new_nodes = _add_nodes(staged, node_ids)
    try:
        cleared_attributes = _stage_table(session, document.resources)
    except LanguageError as error:
        raise CommandFailed(Exit.CONFIG, _format_with_location(document, str(error))) from None
    _refuse_masks(staged, document)
    configured_nodes = [node for node in new_nodes if len(node)]
    is_changed = _serialize_without_unconfigured_nodes(staged.cib, new_nodes, configured_nodes) != etree.tostring(
        current_cib.configuration
    )
    with closing(session):  # The check of the failover asks the cluster for its status.
        warnings = _verify_staged_cib(session, document, force) if is_changed else []
    for node in new_nodes:
        if node not in configured_nodes:
            detach(node)
    staged.cib.invalidate_caches()
    staged_change = (
        restore.stage_change(current_cib, staged.cib, call.now(), f"correct {document.source}") if is_changed else None
    )
    new_cib = current_cib.copy() if staged_change is None else staged_change.new_cib
    diff_lines = [] if staged_change is None else staged_change.diff_lines
    for uname, name in cleared_attributes:
        for pair in operator_state.transient_pairs(new_cib, uname, name):
            diff_lines += [f"- node {uname}: {name}={pair.get('value')} until it reboots"]
            detach(pair)
    new_cib.invalidate_caches()
    warnings += _check_running_removals(staged, call.now(), force)
    return ResourceChange(
        new_cib=new_cib,
        patch=b"" if staged_change is None else staged_change.patch,
        diff_lines=tuple(diff_lines),
        cleared_attributes=cleared_attributes,
        warnings=(*warnings, *session.kept_notes),
        dangers=tuple(
            in_words(change.description)
            for change in agent_state.find_state_changes(current_cib.configuration, new_cib.configuration)
        ),
    )


def _refuse_masks(staged: StagedCib, document: Document) -> None:
    """Raise CommandFailed if a mask would be stored in place of a secret. No option overrides this."""
    errors = [
        _format_with_location(document, in_words(mask.refusal), staged.source_lines.get(mask.owner))
        for mask in find_new_masks(staged.original.configuration, staged.configuration)
    ]
    if errors:
        raise CommandFailed(Exit.CONFIG, "\n".join(errors))


def _add_nodes(staged: StagedCib, node_ids: Mapping[str, int]) -> list[Element]:
    """Add an element for each new node, so that crm lines can refer to it, and return the added elements.

    Normally a new node gets its element only when it joins.
    """
    known_names, nodes_section = staged.node_names(), ensure_section(staged.configuration, "nodes")
    new_elements = [
        etree.SubElement(nodes_section, "node", id=str(id), uname=name)
        for name, id in node_ids.items()
        if name not in known_names
    ]
    staged.cib.invalidate_caches()
    return new_elements


def _serialize_without_unconfigured_nodes(cib: Cib, new_nodes: list[Element], configured_nodes: list[Element]) -> bytes:
    """Serialize the configuration without those `new_nodes` that are not in `configured_nodes`."""
    unconfigured_names = {node.get("uname") for node in new_nodes if node not in configured_nodes}
    configuration = cib.copy().configuration if unconfigured_names else cib.configuration
    for node in configuration.findall("nodes/node"):
        if node.get("uname") in unconfigured_names:
            detach(node)
    return etree.tostring(configuration)


def _format_with_location(document: Document, text: str, line: int | None = None) -> str:
    """Prefix a message with the document's file name and the line number in that file.

    `text` may begin with "line N: ", counted within the crm text. That number overrides `line`.
    """
    if match := _LINE_PREFIX.fullmatch(text):
        line, text = int(match[1]), match[2]
    lines_above = document.resources.crm_line_offset
    if line is None:
        return f"{document.source}: {text}"
    if lines_above is None:
        return f"{document.source}: resources.crm, line {line}: {text}"
    text = re.sub(r"(?<=is defined in line )\d+", lambda other: str(int(other[0]) + lines_above), text)
    return f"{document.source}, line {line + lines_above}: {text}"


def _stage_table(session: _ApplySession, table: ResourcesTable) -> tuple[tuple[str, str], ...]:
    """Apply the `[resources]` table to the session's staged CIB.

    Return the transient attributes to delete, as (node, attribute). Raises LanguageError.
    """
    staged = session.staged
    # Comments belong to the document and are not stored in the CIB.
    lines = [msgspec.structs.replace(line, comments=()) for line in lines_in_load_order(session, table.crm)]
    defined_keys = defined_object_keys(lines) | {
        (element.tag, element.get("id") or "") for line in lines for element in _xml_members(staged, line)
    }
    if conflict := next((name for _, name in sorted(defined_keys) if name in table.absent), None):
        raise LanguageError(f"{conflict} is defined, and is also in absent", remedy="remove it from one of them")
    with staged.transaction():
        _remove_objects(staged, table, defined_keys)
        _release_members(staged, lines, {name for _, name in defined_keys})
        stage_lines(session, [line for line in lines if line.keyword != "node"], never_merge=False)
        cleared_attributes = tuple(
            attribute
            for line in lines
            if line.keyword == "node"
            for attribute in stage_node_line(session, line, _parse_line(staged, line))
        )
        prefer_own_stickiness(staged.original, staged.cib)
        if table.prune:
            _prune_options(staged, lines)
        session.notes += staged.convert_addresses()
    agent_state.add_missing_agent_state(staged.original.configuration, staged.configuration, table.absent)
    original_elements = {(item.keyword, item.id): item.element for item in objects(staged.original.configuration)}
    element_pairs = [
        (original_elements[item.keyword, item.id], item.element)
        for item in staged.objects()
        if (item.keyword, item.id) in original_elements
    ]
    used_ids = ids_in_use(staged.configuration)
    for old, new in element_pairs:
        if new.tag in RESOURCE_TAGS:
            operator_state.copy_operator_state(used_ids, old, new)
    set_target_roles(staged.configuration, table)
    _restore_unchanged(staged.cib, element_pairs)
    return cleared_attributes


def _parse_line(staged: StagedCib, line: LoadedLine) -> Element:
    try:
        return parse(line.tokens, staged.parse_context())
    except LanguageError as error:
        raise LanguageError(f"line {line.number}: {error}") from None


def _xml_members(staged: StagedCib, line: LoadedLine) -> list[Element]:
    """Return the resources nested in an `xml` line. A group written as XML also defines its members."""
    return list(_parse_line(staged, line).iterdescendants(*RESOURCE_TAGS)) if line.tokens[0] == "xml" else []


def _remove_objects(staged: StagedCib, table: ResourcesTable, defined_keys: set[tuple[str, str]]) -> None:
    """Delete the objects that `absent` and `prune` select.

    `defined_keys` has the (keyword, id) of each object that the document defines. The members of a group or clone are
    deleted with it, unless the document defines them.
    """
    existing_objects = [item for item in objects(staged.configuration) if item.keyword != "node"]
    if node := next(
        (
            name
            for name in staged.node_names()
            if name in table.absent and all(item.id != name for item in existing_objects)
        ),
        None,
    ):
        raise LanguageError(f"resources.absent: {node} is a node", remedy="leave it out of [[nodes]] to remove it")
    obsolete_objects = [
        item for item in existing_objects if (item.keyword, item.id) not in defined_keys and _should_remove(item, table)
    ]
    for item in obsolete_objects:
        if item.keyword in _ACL_SUBJECTS:  # delete by element, because a resource may have the same name
            detach(item.element)
    obsolete_ids = [item.id for item in obsolete_objects if item.keyword not in _ACL_SUBJECTS]
    restated_ids = [id for keyword, id in defined_keys if keyword in CONSTRAINT_KEYWORDS]
    delete(staged.configuration, obsolete_ids, restated_ids=restated_ids)
    staged.cib.invalidate_caches()


def _should_remove(item: ConfigObject, table: ResourcesTable) -> bool:
    """Return whether the document removes an object. Properties and defaults are pruned separately, one nvpair at a
    time.
    """
    if item.id in table.absent or any(
        parent.get("id") in table.absent for parent in item.element.iterancestors(*CONTAINER_TAGS)
    ):
        return True
    is_state = operator_state.is_move_constraint(item) or agent_state.is_agent_constraint(item.element)
    return table.prune and item.keyword not in _OPTION_KEYWORDS and not is_state


def _release_members(staged: StagedCib, lines: list[LoadedLine], defined_ids: set[str]) -> None:
    """Take members out of their previous groups and clones.

    This lets a member move from one group of the document to another, regardless of the order of their lines.
    """
    for line in (candidate for candidate in lines if candidate.keyword in _PARENT_KEYWORDS):
        for xml_member in _xml_members(staged, line):
            if (old_member := staged.cib.find_configured(xml_member.get("id") or "")) is not None:
                detach(old_member)
        element = _parse_line(staged, line)
        for reference in element.iterchildren(MEMBER_PLACEHOLDER_TAG):
            member = staged.cib.find_configured(reference.get("id") or "")
            parent = None if member is None else member.getparent()
            if (
                member is not None
                and parent is not None
                and parent.tag in CONTAINER_TAGS
                and parent.get("id") in defined_ids - {element.get("id")}
            ):
                ensure_section(staged.configuration, "resources").append(detach(member))
    staged.cib.invalidate_caches()


def _prune_options(staged: StagedCib, lines: list[LoadedLine]) -> None:
    """Reset the properties and defaults that no crm line sets.

    Other property sets are left alone, because agents keep their own data in them.
    """
    names_by_set: dict[str, set[str | None]] = {PROPERTY_SET_ID: set()}
    for line in (candidate for candidate in lines if candidate.keyword in _OPTION_KEYWORDS):
        ((_, name),) = defined_object_keys([line])
        names_by_set.setdefault(name, set()).update(
            pair.get("name") for pair in _parse_line(staged, line).iter("nvpair")
        )
    for item in list(objects(staged.configuration)):
        if item.keyword not in _OPTION_KEYWORDS or (item.keyword == "property" and item.id not in names_by_set):
            continue
        kept_names = {
            *names_by_set.get(item.id, ()),
            *operator_state.CLUSTER_STATE_OPTIONS,
            *operator_state.RESOURCE_STATE_ATTRIBUTES,
        }
        for pair in item.element.findall("nvpair"):
            if pair.get("name") not in kept_names and not is_set_by_cluster(pair) and not is_initial_stickiness(pair):
                detach(pair)
        if item.id not in names_by_set and item.element.find("nvpair") is None:
            detach(item.element)


def is_set_by_cluster(pair: Element) -> bool:
    """Return whether an nvpair is a property that the cluster writes itself."""
    return pair.get("name") in CLUSTER_WRITTEN_PROPERTIES or (pair.get("name"), pair.get("value")) in INITIAL_PROPERTIES


# Comparison of elements by meaning, so that an equivalent element in the cluster can stay as it is. crm, pcs and
# crm_resource generate different ids for the same things and write them in a different order. The comparison ignores
# ids and that order, as well as comments and empty sets. The order of members, of rules and of several sets of the same
# kind does matter.


_UNORDERED_TAGS = ("nvpair", "op")
_SET_TAGS = ("meta_attributes", "instance_attributes", "utilization", "operations")

# The canonical form of an element: its tag, its sorted attributes and its children.
CanonicalForm = tuple[str, tuple[tuple[str, str], ...], tuple["CanonicalForm", ...]]


def _restore_unchanged(cib: Cib, element_pairs: Iterable[tuple[Element, Element]]) -> None:
    """Restore the original XML of each object whose meaning has not changed, provided that its original ids are still
    free.

    Each pair holds the original element and its counterpart in `cib`.
    """
    cib.invalidate_caches()
    used_ids = set(cib.ids())
    referenced_ids = {element.get("id-ref") or "" for element in cib.configuration.iterfind(".//*[@id-ref]")}
    for old, new in element_pairs:
        if _is_equivalent(old, new, referenced_ids) and used_ids.isdisjoint(_own_ids(old) - _own_ids(new)):
            _restore_element(old, new)
    cib.invalidate_caches()


def _is_equivalent(old: Element, new: Element, referenced_ids: Container[str]) -> bool:
    """Return whether two objects have the same meaning.

    Members are compared by name only, because they are separate objects. Ids are ignored, except for `referenced_ids`,
    to which an `id-ref` points.
    """
    return _canonical_form(old, referenced_ids) == _canonical_form(new, referenced_ids)


def _restore_element(old: Element, new: Element) -> None:
    """Turn `new` into a copy of the equivalent element `old`, but keep the members of `new`."""
    new_members = iter(members(new))
    children = [next(new_members) if child.tag in RESOURCE_TAGS else copy.deepcopy(child) for child in old]
    new.attrib.clear()
    new.attrib.update({str(name): str(value) for name, value in old.attrib.items()})
    new[:] = children


def _own_ids(element: Element) -> set[str]:
    """Return the ids of the elements inside an object, excluding its members."""
    return {
        id
        for child in element.iterchildren(etree.Element)
        if child.tag not in RESOURCE_TAGS
        for id in ids_in_use(child)
    }


def _canonical_form(element: Element, referenced_ids: Container[str]) -> CanonicalForm:
    keeps_id = element.tag in REFERENCE_TAGS or element.get("id", "") in referenced_ids
    attributes = tuple(
        sorted((str(name), str(value)) for name, value in element.attrib.items() if name != "id" or keeps_id)
    )
    children: list[CanonicalForm] = []
    for child in element.iterchildren(etree.Element):
        form = (
            ("member", (("id", child.get("id", "")),), ())
            if child.tag in RESOURCE_TAGS
            else _canonical_form(child, referenced_ids)
        )
        if form[0] not in _SET_TAGS or form[1] or form[2]:
            children.append(form)
    children.sort(key=_sort_key)
    return str(element.tag), attributes, tuple(children)


def _sort_key(child: CanonicalForm) -> tuple[str, str, str]:
    """Return the sort key of a child. Two nvpairs with the same name keep their order, because the first one wins."""
    tag, attributes, _ = child
    values = dict(attributes) if tag in _UNORDERED_TAGS else {}
    return tag, values.get("name", ""), f"{values.get('interval')} {values.get('role')}"


def _verify_staged_cib(session: _ApplySession, document: Document, force: bool) -> list[str]:
    """Check the staged configuration and return the warnings. Raises CommandFailed with the errors, unless `force` is
    set.
    """
    staged = session.staged
    errors: list[str] = []
    warnings = [_format_with_location(document, note) for note in session.notes]
    # The shell judges the present token timeout, which the document may replace.
    has_own_token = document.values.get("token_ms", TOKEN_MS_VIRTUAL_IP) != TOKEN_MS_VIRTUAL_IP
    outdated_findings = list(check_token(staged.original, staged.cib, session.call.environ)) if has_own_token else []
    for finding in staged.commit_findings(is_forced=force):
        if finding in outdated_findings:
            continue
        line = staged.source_lines.get(finding.source_id)
        is_error = finding.is_error or (
            finding.is_misspelt and _is_about_new_attribute(staged, finding.source_id, finding.text)
        )
        (errors if is_error and not force else warnings).append(_format_with_location(document, finding.text, line))
    if errors:
        raise CommandFailed(Exit.CONFIG, "\n".join(errors))
    return warnings


def _is_about_new_attribute(staged: StagedCib, object_id: str, finding_text: str) -> bool:
    """Return whether a finding is about an attribute that the object did not already have.

    An attribute name that looks misspelt, but was accepted earlier, must not block every later change to the same
    object.
    """
    original = find_object(staged.original.configuration, object_id)
    return original is None or not any(
        f"'{pair.get('name')}'" in finding_text for pair in original.element.iter("nvpair")
    )


def _check_running_removals(staged: StagedCib, now: int, force: bool) -> Iterator[str]:
    """Refuse to remove a running resource, or yield a warning if `force` is set.

    A resource without a definition is stopped in arbitrary order, and in maintenance mode it is not stopped at all.
    """
    removed_ids = staged.removed_resources()
    cluster = unpack(staged.original.copy().root, now) if removed_ids else None
    running_ids = [name for name in removed_ids if cluster is not None and resources.running_nodes(cluster, name)]
    if running_ids and not force:
        raise CommandFailed(
            Exit.UNSAFE,
            f"it would remove {', '.join(running_ids)} while running; stop that first: crm resource stop {' '.join(running_ids)}",
        )
    if running_ids:
        yield f"removed while running: {', '.join(running_ids)}"

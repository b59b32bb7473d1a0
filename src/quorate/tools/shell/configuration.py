"""The crm shell's staged configuration: the cluster's CIB plus the changes that are not committed yet.

Changes are made to a copy of the CIB. A command that fails leaves the copy unchanged (see `StagedCib.transaction`). A
commit sends the difference as one patch. The cluster applies the patch atomically, and refuses it if the configuration
has changed since it was read.
"""

from __future__ import annotations

import copy
import fnmatch
import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

import msgspec
from lxml import etree

from quorate.model.cib import Cib, CibError, diff
from quorate.model.cib.remotes import names_in
from quorate.model.secrets import names_a_secret

from ..backends import Backend
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .agent_checks import Remark
from .agents import AgentRegistry
from .checks import check
from .insertion import find_existing, insert, merge, name_mismatch_notes, replace
from .language.kinds import Element, Object, ObjectKind, in_listing_order, objects
from .language.parse import keyword_of, kind_for, parse
from .language.render import is_xml, render
from .language.render_sets import Rendering, style_for
from .language.sets import Context
from .obscured import refuse_masked_urls, restore_secrets
from .structure import MERGED_KEYWORDS

if TYPE_CHECKING:
    from quorate.model.cib.patch_paths import Finder

CONFLICT_MESSAGE = "the configuration was changed by somebody else since it was read here"
COMMIT_ATTEMPTS = 50  # an attempt fails if another client commits first
SECRETS = "<secrets>"  # a special name pattern that matches passwords, keys and tokens
HIDDEN_DEFAULT = (SECRETS,)

# applies a parsed line to a CIB, and returns the resulting object with any notes
Change = Callable[[Cib, Element], tuple[Object, list[str]]]


def is_hidden(name: str, patterns: tuple[str, ...]) -> bool:
    """Return whether the value of the attribute `name` is masked in output."""
    return any(names_a_secret(name) if pattern == SECRETS else fnmatch.fnmatch(name, pattern) for pattern in patterns)


class ShellOptions(Protocol):
    """The shell options that the staged configuration uses."""

    display: str
    interactive: bool


class StagingSession(Protocol):
    """The part of the shell session that the staged configuration uses."""

    call: Invocation
    line: int

    @property
    def options(self) -> ShellOptions: ...

    @property
    def backend(self) -> Backend: ...

    def cib(self) -> Cib: ...

    def reopen(self) -> None: ...


class StagedCib:
    """A working copy of the CIB that collects changes until they are committed. The CIB is read on first use."""

    def __init__(self, session: StagingSession) -> None:
        self._session = session
        self.agent_registry = AgentRegistry(session.call.environ, is_silent=not session.call.asks_agents)
        self._original: Cib | None = None
        self._working: Cib | None = None
        # id of an object or option -> number of the input line that defined it
        self.origins: dict[str, int] = {}
        # resources that the operator chose to delete although they may be running
        self.released: set[str] = set()
        self._series: _Series | None = None
        self._in_step = False

    @property
    def original(self) -> Cib:
        """The CIB as it was read, without the staged changes."""
        if self._original is None:
            self._original = self._session.cib()
        return self._original

    @property
    def cib(self) -> Cib:
        """The CIB with the staged changes. Code that modifies it directly must call its `touch` method."""
        if self._working is None:
            self._working = self.original.copy()
        return self._working

    @property
    def configuration(self) -> Element:
        return self.cib.configuration

    @property
    def has_changes(self) -> bool:
        if self._working is None:
            return False
        if self.original.root.get("validate-with") != self._working.root.get("validate-with"):
            return True
        return _text(self.original.configuration) != _text(self.configuration)

    def refresh(self) -> None:
        """Discard the staged changes and the cached CIB."""
        self._session.reopen()
        self._original = self._working = self._series = None
        self.origins.clear()
        self.released.clear()

    def objects(self) -> list[Object]:
        """Return the objects in the order in which `show` lists them."""
        return in_listing_order(objects(self.configuration))

    def changed_objects(self) -> list[Object]:
        before = {(obj.keyword, obj.id): _text(obj.element) for obj in objects(self.original.configuration)}
        return [obj for obj in self.objects() if before.get((obj.keyword, obj.id)) != _text(obj.element)]

    def removed_resources(self) -> list[str]:
        """Return the ids of the primitives that a commit would delete, except those in `force_deleted`."""
        before, after = (
            {obj.id for obj in objects(configuration) if obj.keyword == "primitive"}
            for configuration in (self.original.configuration, self.configuration)
        )
        return sorted(before - after - self.released)

    def node_names(self) -> list[str]:
        """Return the names of the cluster nodes, followed by the remote and guest nodes."""
        cluster_nodes = [obj.id for obj in objects(self.configuration) if obj.keyword == "node"]
        return list(dict.fromkeys((*cluster_nodes, *names_in(self.configuration))))

    @contextmanager
    def step(self) -> Iterator[None]:
        """Run one command as a transaction: if it raises, the staged configuration is rolled back.

        A nested transaction is rolled back together with the outer one.
        """
        if self._in_step:
            yield
            self.cib.touch()
            return
        before = copy.deepcopy(self.configuration)
        self._in_step = True
        try:
            yield
            restore_secrets(self.configuration, self.original)
            refuse_masked_urls(self.configuration, self.original)
        except BaseException:
            self._restore(before)
            raise
        finally:
            self._in_step = False
        self.cib.touch()

    def _restore(self, before: Element) -> None:
        self.cib.root.replace(self.configuration, before)
        self.cib.touch()

    def _apply_line(self, change: Change, element: Element) -> tuple[Object, list[str]]:
        """Apply the change for one input line, and roll it back if it raises.

        A script has many lines, so the configuration is copied only before the first of a series of consecutive lines.
        To roll back, that copy is restored and the earlier lines are applied again.
        """
        if self._in_step:
            return self._apply_change(change, element)
        if self._series is None or self._series.changes != self.cib.configuration_changes:
            self._series = _Series(before=copy.deepcopy(self.configuration))
        series, element_copy = self._series, copy.deepcopy(element)
        try:
            obj = self._apply_change(change, element)
        except BaseException:
            self._series = None
            self._restore(series.before)
            for earlier_change, earlier_element in series.lines:
                self._apply_change(earlier_change, earlier_element)
            raise
        series.lines.append((change, element_copy))
        series.changes = self.cib.configuration_changes
        return obj

    def _apply_change(self, change: Change, element: Element) -> tuple[Object, list[str]]:
        obj, notes = change(self.cib, element)
        restore_secrets(obj.element, self.original)
        refuse_masked_urls(obj.element, self.original)
        self.cib.note_configuration_change()
        return obj, notes

    def context(self) -> Context:
        schema = self.cib.root.get("validate-with") or ""
        return Context(
            find=self.cib.find_configured, agent=self.agent_registry.resolve, old_acls=schema.startswith("pacemaker-1.")
        )

    def _parse_line(self, tokens: list[str], comments: tuple[str, ...]) -> Element:
        names = (
            self.node_names() if tokens and keyword_of(tokens[0]) == "fencing_topology" else ()
        )  # no other statement needs the node names
        element = parse(tokens, self.context(), nodes=names)
        _prepend_comments(element, comments)
        return element

    def create(self, tokens: list[str], comments: tuple[str, ...] = ()) -> tuple[Object, list[str]]:
        """Create an object from a tokenized line, and return it with any notes.

        Nodes, properties and defaults are merged into the existing object. Raises LanguageError.
        """
        element = self._parse_line(tokens, comments)
        names, kind = _pair_names(element), kind_for(tokens, element)
        obj, notes = self._apply_line(lambda cib, new_element: insert(cib, kind, new_element), element)
        if self._session.line:
            self.record_origin(obj, names, self._session.line)
        return obj, notes

    def record_origin(self, obj: Object, names: set[str], line: int) -> None:
        """Record that input line `line` defined the object and those of its options that are in `names`."""
        self.origins[obj.id] = line
        if obj.keyword in MERGED_KEYWORDS:
            pairs = obj.element.iter("nvpair")
            self.origins |= {pair.get("id") or "": line for pair in pairs if pair.get("name") in names}

    def put(
        self, tokens: list[str], comments: tuple[str, ...] = (), *, line: int, whole: bool = False
    ) -> tuple[Object, list[str]]:
        """Create the object that a tokenized line defines, or replace the existing one. Return it with any notes.

        With `whole`, nodes and option sets are also replaced instead of merged. `line` is the line number in the input
        file.
        """
        element = self._parse_line(tokens, comments)
        names, kind = _pair_names(element), kind_for(tokens, element)
        obj, notes = self._apply_line(lambda cib, new_element: _put(cib, kind, new_element, whole=whole), element)
        self.record_origin(obj, names, line)
        return obj, notes

    def rendering(self, *, hide: tuple[str, ...] = (), checked: bool = True) -> Rendering:
        referenced = {e.get("id-ref") or "" for e in self.configuration.iter(etree.Element) if e.get("id-ref")}
        return Rendering(
            # the same few names occur in every resource
            hidden=functools.cache(lambda name: is_hidden(name, hide)),
            referenced=referenced,
            nodes=self.node_names(),
            style=style_for(self._session.options.display),
            checked=checked,
            masks_urls=bool(hide),
        )

    def text(self, selection: list[Object], *, hide: tuple[str, ...] = (), plain: bool = False) -> str:
        """Return the objects in the configuration language. The values of names that match `hidden_patterns` are
        masked.
        """
        rendering = self.rendering(hide=hide)
        if plain:
            rendering = Rendering(
                hidden=rendering.hidden,
                referenced=rendering.referenced,
                nodes=rendering.nodes,
                masks_urls=rendering.masks_urls,
            )
        texts = [(obj.element, render(obj, rendering)) for obj in selection]
        xml_elements = {
            element for element, text in texts if is_xml(text)
        }  # the XML includes the nested resources, which must not be defined a second time
        return "\n".join(text for element, text in texts if xml_elements.isdisjoint(element.iterancestors()))

    def findings(self, *, all_objects: bool = False) -> list[Remark]:
        return check(
            self.cib,
            self.objects() if all_objects else self.changed_objects(),
            self.agent_registry,
            self._session.call.wall(),
        )

    def new_findings(self) -> list[Remark]:
        """Return the findings, without the notes that already applied before the changes. `verify` repeats those; a
        commit does not.
        """
        all_findings = self.findings()
        if not any(finding.is_note for finding in all_findings):
            return all_findings
        changed = {(obj.keyword, obj.id) for obj in self.changed_objects()}
        before = [obj for obj in objects(self.original.configuration) if (obj.keyword, obj.id) in changed]
        old_notes = {
            finding.text
            for finding in check(self.original, before, self.agent_registry, self._session.call.wall())
            if finding.is_note
        }
        return [finding for finding in all_findings if not finding.is_note or finding.text not in old_notes]

    def commit(self, *, replace_all: bool = False, forced: bool = False) -> None:
        """Send the staged changes to the cluster.

        Raises CommandFailed if the cluster refuses them, or if another client has changed the same elements. In the
        interactive shell, where the user may have been viewing a stale configuration for a long time, and with
        `replace_all`, any concurrent change is a conflict unless `forced` is set.
        """
        backend = self._session.backend
        for attempt in range(COMMIT_ATTEMPTS):
            current = backend.cib()
            is_stale = _text(current.configuration) != _text(self.original.configuration)
            if is_stale and not forced and (replace_all or self._session.options.interactive):
                retry_command = "commit force replace" if replace_all else "commit force"
                raise CommandFailed(
                    Exit.OLD, f"{CONFLICT_MESSAGE}; look at `diff`, then `{retry_command}`, or `refresh` to start again"
                )
            patch = b"" if replace_all else self._patch(current, is_stale=is_stale)
            try:
                if replace_all:
                    backend.change("replace", section="configuration", xml=_xml(self.configuration), forced=forced)
                else:
                    backend.change("patch", xml=patch)
            except CommandFailed as failure:
                if failure.code in (Exit.DIGEST, Exit.OLD) and attempt + 1 < COMMIT_ATTEMPTS and not replace_all:
                    continue
                raise
            break
        self.refresh()

    def _patch(self, current: Cib, *, is_stale: bool) -> bytes:
        target = current.copy()
        if is_stale:
            merged = apply_changes(self.original, self.cib, current)
            target.root.replace(target.configuration, merged)
        else:
            target.root.replace(target.configuration, copy.deepcopy(self.configuration))
        target.root.set("validate-with", self.cib.root.get("validate-with") or "")
        target.touch()
        patch = etree.fromstring(diff(current, target))
        for source in patch.iterfind("version/source"):
            del source.attrib["num_updates"]  # concurrent status updates do not matter
        return _xml(patch)


class _Series(msgspec.Struct):
    """Consecutive input lines that were applied since the configuration was last copied. They are kept for rollback."""

    before: Element  # the configuration before the first line
    lines: list[tuple[Change, Element]] = []
    changes: int = 0  # the CIB's `configuration_changes` counter after the last line


def _put(cib: Cib, kind: ObjectKind, element: Element, *, whole: bool) -> tuple[Object, list[str]]:
    """Insert the element, or else replace the existing object. Unless `whole` is set, nodes and option sets are merged."""
    old = find_existing(cib, kind, element)
    if old is None:
        return insert(cib, kind, element)
    notes = name_mismatch_notes(old, element)
    if kind.keyword in MERGED_KEYWORDS and not whole and old.kind == kind:
        merge(cib, old.element, element)
        return old, notes
    return replace(cib, old, element, kind), notes


class EditConflict(CommandFailed):
    """Another client has changed the same elements.

    `place` is a message suffix that names the elements, or says why the changes do not apply.
    """

    def __init__(self, code: int, place: str, remedy: str = "") -> None:
        super().__init__(code, f"{CONFLICT_MESSAGE}, in the same places{place}{remedy}")
        self.place = place


def apply_changes(original: Cib, changed: Cib, current: Cib) -> Element:
    """Apply the changes between `original` and `changed_cib` to `current`, and return the merged configuration.

    Raises CommandFailed if another client has changed an element that these changes modify or delete.
    """
    from quorate.model.cib import patch
    from quorate.model.cib.patch_paths import Finder

    merged = current.copy()
    merged.version = original.version
    base = original.copy()
    base.root.replace(base.status, copy.deepcopy(merged.status))
    desired = base.copy()
    desired.root.replace(desired.configuration, copy.deepcopy(changed.configuration))
    changes = diff(base, desired)
    finders = [Finder(cib.root) for cib in (original, changed, current)]
    for change in etree.fromstring(changes).iterchildren("change"):
        if _has_conflict(change, finders):
            raise EditConflict(Exit.OLD, f" ({change.get('path')})", "; `refresh`, or give the command again")
    try:
        outcome = patch(merged, changes)
    except CibError as error:
        raise EditConflict(Exit.DIGEST, f": {error}") from None
    if outcome.rc:
        raise EditConflict(outcome.rc, f": {outcome.message}")
    return copy.deepcopy(merged.configuration)


def _has_conflict(change: Element, finders: list[Finder]) -> bool:
    """Return whether one change of a patch conflicts with a concurrent change.

    A deleted element must still be as it was read, because it may be re-created elsewhere (as when a resource joins a
    group). A modified element may also already have the desired attributes, as when the same script runs on all nodes.

    `finders` look up paths in the original, the desired and the current CIB, in that order.
    """
    path, operation = change.get("path") or "", change.get("operation")
    if operation not in ("delete", "modify") or path.endswith("/comment"):
        return False
    before, desired, now = (finder.find(path) for finder in finders)
    if before is None or now is None:
        return before is not now
    if operation == "delete":
        return _text(before) != _text(now)
    return now.attrib != before.attrib and (desired is None or now.attrib != desired.attrib)


def _pair_names(element: Element) -> set[str]:
    return {pair.get("name") or "" for pair in element.iter("nvpair")}


def _prepend_comments(element: Element, comments: tuple[str, ...]) -> None:
    for text in reversed(comments):
        if "--" not in text:
            kept = "".join(
                char if char.isprintable() or char == "\t" else "?" for char in text
            )  # only characters that XML can hold
            element.insert(0, etree.Comment(kept))


def _text(element: Element) -> bytes:
    text: bytes = etree.tostring(element, with_tail=False)
    return text


def _xml(element: Element) -> bytes:
    text: bytes = etree.tostring(element, encoding="utf-8", xml_declaration=False, with_tail=False)
    return text

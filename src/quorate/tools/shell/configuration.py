"""The crm shell's staged configuration: the cluster's CIB plus the changes that are not committed yet.

Changes are made to a copy of the CIB. A command that fails leaves the copy unchanged (see `StagedCib.transaction`). A
commit sends the difference as one patch. The cluster applies the patch atomically, and refuses it if the configuration
has changed since it was read.

Several methods return notes, which are messages that tell the user about side effects.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

import msgspec
from lxml import etree

from quorate.model.cib import Cib, CibError, create_patchset
from quorate.model.cib.remotes import remote_and_guest_names
from quorate.model.cib.stored_secrets import StoredSecrets
from quorate.model.words import in_words

from ..backends import Backend
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .agent_checks import ConfigFinding
from .agents import AgentRegistry
from .checks import check_configuration
from .cloned_addresses import check_addresses, convert_addresses
from .default_stickiness import prefer_own_stickiness
from .insertion import find_existing, insert, merge, name_mismatch_notes, replace
from .language.kinds import ConfigObject, Element, ObjectKind, objects, sort_for_listing
from .language.parse import keyword_of, parse, parsed_object_kind
from .language.render import is_rendered_as_xml, render
from .language.render_sets import PLAIN_STYLE, RenderOptions, style_for
from .language.sets import ParseContext
from .obscured import is_unrestricted, refuse_masked_urls, refuse_masks, with_masks
from .structure import MERGED_KEYWORDS
from .token_advice import check_token

if TYPE_CHECKING:
    from quorate.model.cib.patch_paths import PathFinder

CONFLICT_MESSAGE = "the configuration was changed by somebody else since it was read here"
COMMIT_ATTEMPTS = 50  # an attempt fails if another client commits first

# applies a parsed line to a CIB, and returns the resulting object with any notes
LineChange = Callable[[Cib, Element], tuple[ConfigObject, list[str]]]


class ShellOptions(Protocol):
    """The shell options that the staged configuration uses."""

    display: str
    interactive: bool


class StagingSession(Protocol):
    """The part of the shell session that the staged configuration uses."""

    call: Invocation
    line_number: int  # in the input; 0 if there is no current line

    @property
    def options(self) -> ShellOptions: ...

    @property
    def backend(self) -> Backend: ...

    def cib(self) -> Cib: ...

    def reopen(self) -> None: ...

    def note_kept_value(self, text: str) -> None: ...


class StagedCib:
    """A working copy of the CIB that collects changes until they are committed. The CIB is read on first use."""

    def __init__(self, session: StagingSession) -> None:
        self._session = session
        self.agent_registry = AgentRegistry(session.call.environ, never_runs_agents=not session.call.may_run_agents)
        self._original: Cib | None = None
        self._working: Cib | None = None
        # id of an object or option -> number of the input line that defined it
        self.source_lines: dict[str, int] = {}
        # resources that the operator chose to delete although they may be running
        self.force_deleted: set[str] = set()
        self._rollback_log: _RollbackLog | None = None
        self._in_transaction = False
        self._stored_secrets: StoredSecrets | None = None  # what the masks in the input stand for
        self._kept_notes: list[str] = []  # about the masks that the current command has replaced

    @property
    def is_unrestricted(self) -> bool:
        return is_unrestricted(self._session.call, self.original)

    @property
    def original(self) -> Cib:
        """The CIB as it was read, without the staged changes."""
        if self._original is None:
            self._original = self._session.cib()
        return self._original

    @property
    def cib(self) -> Cib:
        """The CIB with the staged changes. Code that modifies it directly must call its `invalidate_caches` method."""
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
        return _serialize(self.original.configuration) != _serialize(self.configuration)

    def refresh(self) -> None:
        """Discard the staged changes and the cached CIB."""
        self._session.reopen()
        self._original = self._working = self._rollback_log = self._stored_secrets = None
        self.source_lines.clear()
        self.force_deleted.clear()

    def objects(self) -> list[ConfigObject]:
        """Return the objects in the order in which `show` lists them."""
        return sort_for_listing(objects(self.configuration))

    def changed_objects(self) -> list[ConfigObject]:
        original_xml = {(obj.keyword, obj.id): _serialize(obj.element) for obj in objects(self.original.configuration)}
        return [obj for obj in self.objects() if original_xml.get((obj.keyword, obj.id)) != _serialize(obj.element)]

    def removed_resources(self) -> list[str]:
        """Return the ids of the primitives that a commit would delete."""
        original_ids, staged_ids = (
            {obj.id for obj in objects(configuration) if obj.keyword == "primitive"}
            for configuration in (self.original.configuration, self.configuration)
        )
        return sorted(original_ids - staged_ids)

    def node_names(self) -> list[str]:
        """Return the names of the cluster nodes, followed by the remote and guest nodes."""
        cluster_nodes = [obj.id for obj in objects(self.configuration) if obj.keyword == "node"]
        return list(dict.fromkeys((*cluster_nodes, *remote_and_guest_names(self.configuration))))

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run one command as a transaction: if it raises, the staged configuration is rolled back.

        A nested transaction is rolled back together with the outer one.
        """
        if self._in_transaction:
            yield
            self.cib.invalidate_caches()
            return
        snapshot = copy.deepcopy(self.configuration)
        self._stored_secrets = StoredSecrets(snapshot, self.original.configuration, allows_edits=self.is_unrestricted)
        self._kept_notes.clear()
        self._in_transaction = True
        try:
            yield
            self._replace_masks(self.configuration)
        except BaseException:
            self._restore(snapshot)
            raise
        finally:
            self._in_transaction, self._stored_secrets = False, None
        self.cib.invalidate_caches()
        self._report_kept_values()

    def _replace_masks(self, root: Element) -> None:
        """Put the secrets back where the input has the masks of `show`, and refuse a URL that still has one."""
        if self._stored_secrets is None:
            self._stored_secrets = StoredSecrets(self.original.configuration, allows_edits=self.is_unrestricted)
        self._kept_notes += map(in_words, self._stored_secrets.restore(root))
        refuse_masked_urls(root, self.original)

    def _report_kept_values(self) -> None:
        for text in dict.fromkeys(self._kept_notes):
            self._session.note_kept_value(text)

    def _restore(self, snapshot: Element) -> None:
        self.cib.root.replace(self.configuration, snapshot)
        self.cib.invalidate_caches()

    def _apply_line(self, change: LineChange, element: Element) -> tuple[ConfigObject, list[str]]:
        """Apply the change for one input line, and roll it back if it raises.

        A script has many lines, so the configuration is copied only before the first of a series of consecutive lines.
        To roll back, that copy is restored and the earlier lines are applied again.
        """
        if self._in_transaction:
            return self._apply_change(change, element)
        if self._rollback_log is None or self._rollback_log.change_count != self.cib.configuration_changes:
            self._rollback_log = _RollbackLog(snapshot=copy.deepcopy(self.configuration))
        rollback_log, element_copy = self._rollback_log, copy.deepcopy(element)
        self._kept_notes.clear()
        try:
            obj = self._apply_change(change, element)
        except BaseException:
            self._rollback_log = None
            self._restore(rollback_log.snapshot)
            for earlier_change, earlier_element in rollback_log.lines:
                self._apply_change(earlier_change, earlier_element)
            raise
        rollback_log.lines.append((change, element_copy))
        rollback_log.change_count = self.cib.configuration_changes
        self._report_kept_values()
        return obj

    def _apply_change(self, change: LineChange, element: Element) -> tuple[ConfigObject, list[str]]:
        obj, notes = change(self.cib, element)
        self._replace_masks(obj.element)
        self.cib.note_configuration_change()
        return obj, notes

    def parse_context(self) -> ParseContext:
        schema = self.cib.root.get("validate-with") or ""
        return ParseContext(
            find_element=self.cib.find_configured,
            resolve_agent=self.agent_registry.resolve_agent_name,
            has_legacy_acls=schema.startswith("pacemaker-1."),
        )

    def _parse_line(self, tokens: list[str], comments: tuple[str, ...]) -> Element:
        names = (
            self.node_names() if tokens and keyword_of(tokens[0]) == "fencing_topology" else ()
        )  # no other statement needs the node names
        element = parse(tokens, self.parse_context(), nodes=names)
        _prepend_comments(element, comments)
        return element

    def create(self, tokens: list[str], comments: tuple[str, ...] = ()) -> tuple[ConfigObject, list[str]]:
        """Create an object from a tokenized line, and return it with any notes.

        Nodes, properties and defaults are merged into the existing object. Raises LanguageError.
        """
        element = self._parse_line(tokens, comments)
        names, kind = _pair_names(element), parsed_object_kind(tokens, element)
        obj, notes = self._apply_line(lambda cib, new_element: insert(cib, kind, new_element), element)
        if kind.keyword == "rsc_defaults":
            prefer_own_stickiness(self.original, self.cib)
        if self._session.line_number:
            self.record_origin(obj, names, self._session.line_number)
        return obj, notes

    def record_origin(self, obj: ConfigObject, names: set[str], line: int) -> None:
        """Record that input line `line` defined the object and those of its options that are in `names`."""
        self.source_lines[obj.id] = line
        if obj.keyword in MERGED_KEYWORDS:
            pairs = obj.element.iter("nvpair")
            self.source_lines |= {pair.get("id") or "": line for pair in pairs if pair.get("name") in names}

    def create_or_replace(
        self, tokens: list[str], comments: tuple[str, ...] = (), *, line: int, never_merge: bool = False
    ) -> tuple[ConfigObject, list[str]]:
        """Create the object that a tokenized line defines, or replace the existing one. Return it with any notes.

        With `never_merge`, nodes and option sets are also replaced instead of merged. `line` is the line number in the
        input file.
        """
        element = self._parse_line(tokens, comments)
        names, kind = _pair_names(element), parsed_object_kind(tokens, element)
        obj, notes = self._apply_line(
            lambda cib, new_element: _insert_or_replace(cib, kind, new_element, never_merge=never_merge), element
        )
        self.record_origin(obj, names, line)
        return obj, notes

    def render_options(self, *, hidden_patterns: tuple[str, ...] = (), checks_round_trip: bool = True) -> RenderOptions:
        referenced_ids = {e.get("id-ref") or "" for e in self.configuration.iter(etree.Element) if e.get("id-ref")}
        options = RenderOptions(
            referenced_ids=referenced_ids,
            nodes=self.node_names(),
            style=style_for(self._session.options.display),
            checks_round_trip=checks_round_trip,
        )
        return with_masks(options, hidden_patterns, only_passwords=self.is_unrestricted)

    def format_objects(
        self, selection: list[ConfigObject], *, hidden_patterns: tuple[str, ...] = (), plain: bool = False
    ) -> str:
        """Return the objects in the configuration language. The values of names that match `hidden_patterns` are
        masked.
        """
        options = self.render_options(hidden_patterns=hidden_patterns)
        if plain:
            options = msgspec.structs.replace(options, style=PLAIN_STYLE)
        texts = [(obj.element, render(obj, options)) for obj in selection]
        xml_elements = {
            element for element, text in texts if is_rendered_as_xml(text)
        }  # the XML includes the nested resources, which must not be defined a second time
        return "\n".join(text for element, text in texts if xml_elements.isdisjoint(element.iterancestors()))

    def findings(self, *, all_objects: bool = False) -> list[ConfigFinding]:
        checked_objects = self.objects() if all_objects else self.changed_objects()
        return self._check(self.cib, checked_objects)

    def _check(self, cib: Cib, checked_objects: list[ConfigObject]) -> list[ConfigFinding]:
        call = self._session.call
        return [
            *check_configuration(cib, checked_objects, self.agent_registry, call.now()),
            *check_addresses(self.original, cib, call.environ, call.now()),
            *check_token(self.original, cib, call.environ),
        ]

    def convert_addresses(self) -> list[str]:
        """Change the agent of each virtual IP that enters or leaves a load-sharing clone, and return what was done."""
        return convert_addresses(self.original, self.cib, self._session.call.environ)

    @contextmanager
    def converted_addresses(self) -> Iterator[list[str]]:
        """Convert as `convert_addresses` does, and undo that unless the block commits."""
        typed_cib = self.cib
        has_clones = any(cib.configuration.find("resources/clone") is not None for cib in (typed_cib, self.original))
        self._working = typed_cib.copy() if has_clones else typed_cib
        try:
            yield self.convert_addresses()
        finally:
            if self._original is not None:  # A commit discards it.
                self._working = typed_cib

    def new_findings(self) -> list[ConfigFinding]:
        """Check the changed objects, and return the errors, warnings and notes. Notes that applied before are left out.

        A commit prints these. The `verify` command prints all findings, including the old notes.
        """
        all_findings = self.findings()
        if not any(finding.is_note for finding in all_findings):
            return all_findings
        changed_keys = {(obj.keyword, obj.id) for obj in self.changed_objects()}
        original_objects = [
            obj for obj in objects(self.original.configuration) if (obj.keyword, obj.id) in changed_keys
        ]
        old_notes = {finding.text for finding in self._check(self.original, original_objects) if finding.is_note}
        return [finding for finding in all_findings if not finding.is_note or finding.text not in old_notes]

    def commit_findings(self, *, is_forced: bool) -> list[ConfigFinding]:
        """Return the new findings and, unless these already refuse the commit, the mistakes that would stop a service."""
        findings = self.new_findings()
        is_refused = not is_forced and any(finding.is_error for finding in findings)
        if is_refused or _serialize(self.original.configuration) == _serialize(self.cib.configuration):
            return findings
        from ..commands.change_check import check_change, check_failover

        call, mistakes = self._session.call, []
        if _resource_xml(self.original) != _resource_xml(self.cib):
            mistakes = check_change(call, self.original, self.cib, is_forced=is_forced)
        mistakes += check_failover(call, self._session.backend, self.original, self.cib)
        texts = {finding.text for finding in findings}
        objections = [
            ConfigFinding(
                is_error=objection.is_refusal,
                message=text,
                source_id=objection.resource,
                is_note=not objection.is_refusal,
            )
            for objection in mistakes
            if (text := in_words(objection.message)) not in texts
        ]
        # A refusal may quote one of the notes.
        return [
            finding
            for finding in findings
            if not (finding.is_note and any(finding.text in objection.text for objection in objections))
        ] + objections

    def commit(self, *, replace_all: bool = False, forced: bool = False) -> None:
        """Send the staged changes to the cluster.

        Raises CommandFailed if the cluster refuses them, or if another client has changed the same elements.

        In two cases, any concurrent change is a conflict unless `forced` is set. One is `replace_all`. The other is the
        interactive shell, where the user may have been viewing a stale configuration for a long time.
        """
        backend = self._session.backend
        for attempt in range(COMMIT_ATTEMPTS):
            patch = self.prepare_commit(replace_all=replace_all, forced=forced)
            try:
                if replace_all:
                    backend.change(
                        "replace", section="configuration", xml=_serialize_utf8(self.configuration), forced=forced
                    )
                else:
                    backend.change("patch", xml=patch)
            except CommandFailed as failure:
                if failure.code in (Exit.DIGEST, Exit.OLD) and attempt + 1 < COMMIT_ATTEMPTS and not replace_all:
                    continue
                raise
            break
        self.refresh()

    def prepare_commit(self, *, replace_all: bool, forced: bool) -> bytes:
        """Return the patch that `commit` would send now, if any. Raises the conflicts that `commit` describes."""
        refuse_masks(self.configuration, self.original)
        current_cib = self._session.backend.cib()
        is_stale = _serialize(current_cib.configuration) != _serialize(self.original.configuration)
        if is_stale and not forced and (replace_all or self._session.options.interactive):
            retry_command = "commit force replace" if replace_all else "commit force"
            raise CommandFailed(
                Exit.OLD, f"{CONFLICT_MESSAGE}; look at `diff`, then `{retry_command}`, or `refresh` to start again"
            )
        return b"" if replace_all else self._build_patch(current_cib, is_stale=is_stale)

    def _build_patch(self, current_cib: Cib, *, is_stale: bool) -> bytes:
        desired_cib = current_cib.copy()
        if is_stale:
            merged = rebase_changes(self.original, self.cib, current_cib)
            desired_cib.root.replace(desired_cib.configuration, merged)
        else:
            desired_cib.root.replace(desired_cib.configuration, copy.deepcopy(self.configuration))
        desired_cib.root.set("validate-with", self.cib.root.get("validate-with") or "")
        desired_cib.invalidate_caches()
        patch = etree.fromstring(create_patchset(current_cib, desired_cib))
        for source in patch.iterfind("version/source"):
            del source.attrib["num_updates"]  # concurrent status updates do not matter
        return _serialize_utf8(patch)


class _RollbackLog(msgspec.Struct):
    """Consecutive input lines that were applied since the configuration was last copied. They are kept for rollback."""

    snapshot: Element  # the configuration before the first line
    lines: list[tuple[LineChange, Element]] = []
    change_count: int = 0  # the CIB's `configuration_changes` counter after the last line


def _insert_or_replace(
    cib: Cib, kind: ObjectKind, element: Element, *, never_merge: bool
) -> tuple[ConfigObject, list[str]]:
    """Insert the element, or else replace the existing object.

    Unless `never_merge` is set, nodes and option sets are merged.
    """
    existing_object = find_existing(cib, kind, element)
    if existing_object is None:
        return insert(cib, kind, element)
    notes = name_mismatch_notes(existing_object, element)
    if kind.keyword in MERGED_KEYWORDS and not never_merge and existing_object.kind == kind:
        merge(cib, existing_object.element, element)
        return existing_object, notes
    return replace(cib, existing_object, element, kind), notes


class EditConflict(CommandFailed):
    """Another client has changed the same elements.

    `detail` is a message suffix that names the elements, or says why the changes do not apply.
    """

    def __init__(self, code: int, detail: str, remedy: str = "") -> None:
        super().__init__(code, f"{CONFLICT_MESSAGE}, in the same places{detail}{remedy}")
        self.detail = detail


def rebase_changes(original: Cib, changed_cib: Cib, current_cib: Cib) -> Element:
    """Apply the changes between `original` and `changed_cib` to `current_cib`, and return the merged configuration.

    Raises CommandFailed if another client has changed an element that these changes modify or delete.
    """
    from quorate.model.cib import apply_patchset
    from quorate.model.cib.patch_paths import PathFinder

    merged_cib = current_cib.copy()
    merged_cib.version = original.version
    base = original.copy()
    base.root.replace(base.status, copy.deepcopy(merged_cib.status))
    desired_cib = base.copy()
    desired_cib.root.replace(desired_cib.configuration, copy.deepcopy(changed_cib.configuration))
    changes = create_patchset(base, desired_cib)
    finders = [PathFinder(cib.root) for cib in (original, changed_cib, current_cib)]
    for change in etree.fromstring(changes).iterchildren("change"):
        if _has_conflict(change, finders):
            raise EditConflict(Exit.OLD, f" ({change.get('path')})", "; `refresh`, or give the command again")
    try:
        outcome = apply_patchset(merged_cib, changes)
    except CibError as error:
        raise EditConflict(Exit.DIGEST, f": {error}") from None
    if outcome.rc:
        raise EditConflict(outcome.rc, f": {outcome.message}")
    return copy.deepcopy(merged_cib.configuration)


def _has_conflict(change: Element, finders: list[PathFinder]) -> bool:
    """Return whether one change of a patch conflicts with another client's concurrent change.

    A deletion conflicts if the element has changed in any way since it was read. A patch moves an element by deleting
    and re-creating it, for example when a resource joins a group. That would silently drop the other client's change.

    A modification conflicts if the element's attributes have changed, unless they already have the desired values. That
    happens when the same script runs on all nodes.

    `finders` look up paths in the original, the desired and the current CIB, in that order.
    """
    path, operation = change.get("path") or "", change.get("operation")
    if operation not in ("delete", "modify") or path.endswith("/comment"):
        return False
    original_element, desired_element, current_element = (finder.find(path) for finder in finders)
    if original_element is None or current_element is None:
        return original_element is not current_element
    if operation == "delete":
        return _serialize(original_element) != _serialize(current_element)
    return current_element.attrib != original_element.attrib and (
        desired_element is None or current_element.attrib != desired_element.attrib
    )


def _resource_xml(cib: Cib) -> list[bytes]:
    return [_serialize(section) for section in cib.configuration.iterchildren("resources")]


def _pair_names(element: Element) -> set[str]:
    return {pair.get("name") or "" for pair in element.iter("nvpair")}


def _prepend_comments(element: Element, comments: tuple[str, ...]) -> None:
    for text in reversed(comments):
        element.insert(0, etree.Comment(text))


def _serialize(element: Element) -> bytes:
    text: bytes = etree.tostring(element, with_tail=False)
    return text


def _serialize_utf8(element: Element) -> bytes:
    text: bytes = etree.tostring(element, encoding="utf-8", xml_declaration=False, with_tail=False)
    return text

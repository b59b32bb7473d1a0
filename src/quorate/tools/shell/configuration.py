"""The staged configuration: what is in the cluster, with the changes that are not committed yet.

A change works on a copy; a command that fails leaves the copy as it was (`step`). A commit sends the difference as one
patch: the cluster applies all of it or nothing, and refuses it when the configuration has changed since it was read.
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
from .agents import AgentBook
from .checks import check
from .language.kinds import Element, Object, ObjectKind, listed, objects
from .language.parse import keyword_of, kind_for, parse
from .language.render import is_xml, render
from .language.render_sets import Rendering, style_for
from .language.sets import Context
from .obscured import refuse_masked_urls, reveal
from .putting import existing, insert, merge, other_name, replace
from .structure import MERGED

if TYPE_CHECKING:
    from quorate.model.cib.paths import Finder

OVERTAKEN = "the configuration was changed by somebody else since it was read here"
COMMIT_ATTEMPTS = 50  # each is lost to somebody who was faster
SECRETS = "<secrets>"  # among patterns of names: those of passwords, keys and tokens
HIDDEN_DEFAULT = (SECRETS,)

Change = Callable[[Cib, Element], tuple[Object, list[str]]]


def is_hidden(name: str, patterns: tuple[str, ...]) -> bool:
    """Whether the value of an attribute is obscured where it is shown."""
    return any(names_a_secret(name) if each == SECRETS else fnmatch.fnmatch(name, each) for each in patterns)


class Manners(Protocol):
    display: str
    interactive: bool


class Workplace(Protocol):
    """What a staged configuration needs of its session."""

    call: Invocation
    line: int

    @property
    def options(self) -> Manners: ...

    @property
    def backend(self) -> Backend: ...

    def cib(self) -> Cib: ...

    def reopen(self) -> None: ...


class StagedCib:
    def __init__(self, session: Workplace) -> None:
        self._session = session
        self.book = AgentBook(session.call.environ, is_silent=not session.call.asks_agents)
        self._original: Cib | None = None
        self._working: Cib | None = None
        self.origins: dict[str, int] = {}  # id of an object, or of an option -> the line of the input that defined it
        self.released: set[str] = set()  # resources that are taken out though they may run, by the operator's word
        self._series: _Series | None = None
        self._in_step = False

    @property
    def original(self) -> Cib:
        """The CIB as it was read."""
        if self._original is None:
            self._original = self._session.cib()
        return self._original

    @property
    def cib(self) -> Cib:
        """The CIB with the changes; whoever changes it by other means than here calls `touch`."""
        if self._working is None:
            self._working = self.original.copy()
        return self._working

    @property
    def configuration(self) -> Element:
        return self.cib.configuration

    @property
    def changed(self) -> bool:
        if self._working is None:
            return False
        if self.original.root.get("validate-with") != self._working.root.get("validate-with"):
            return True
        return _text(self.original.configuration) != _text(self.configuration)

    def refresh(self) -> None:
        """Drop all changes and what was read."""
        self._session.reopen()
        self._original = self._working = self._series = None
        self.origins.clear()
        self.released.clear()

    def objects(self) -> list[Object]:
        """The objects, in the order of a listing."""
        return listed(objects(self.configuration))

    def changed_objects(self) -> list[Object]:
        before = {(each.keyword, each.id): _text(each.element) for each in objects(self.original.configuration)}
        return [each for each in self.objects() if before.get((each.keyword, each.id)) != _text(each.element)]

    def removed_resources(self) -> list[str]:
        """Primitives that a commit would take out, but for those that are `released`."""
        before, after = (
            {each.id for each in objects(configuration) if each.keyword == "primitive"}
            for configuration in (self.original.configuration, self.configuration)
        )
        return sorted(before - after - self.released)

    def node_names(self) -> list[str]:
        """Members, then remote and guest nodes."""
        found = [each.id for each in objects(self.configuration) if each.keyword == "node"]
        return list(dict.fromkeys((*found, *names_in(self.configuration))))

    @contextmanager
    def step(self) -> Iterator[None]:
        """One command: what raises in it leaves no trace. A step within another one is taken back with it."""
        if self._in_step:
            yield
            self.cib.touch()
            return
        before = copy.deepcopy(self.configuration)
        self._in_step = True
        try:
            yield
            reveal(self.configuration, self.original)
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

    def _line(self, change: Change, element: Element) -> tuple[Object, list[str]]:
        """Put one object in, or leave no trace. A script has many lines, so that the configuration is copied before the first of a series
        only. To take one back, those before it go in again."""
        if self._in_step:
            return self._changed(change, element)
        if self._series is None or self._series.changes != self.cib.configuration_changes:
            self._series = _Series(before=copy.deepcopy(self.configuration))
        series, again = self._series, copy.deepcopy(element)
        try:
            found = self._changed(change, element)
        except BaseException:
            self._series = None
            self._restore(series.before)
            for done, given in series.lines:
                self._changed(done, given)
            raise
        series.lines.append((change, again))
        series.changes = self.cib.configuration_changes
        return found

    def _changed(self, change: Change, element: Element) -> tuple[Object, list[str]]:
        found, notes = change(self.cib, element)
        reveal(found.element, self.original)
        refuse_masked_urls(found.element, self.original)
        self.cib.note_configuration_change()
        return found, notes

    def context(self) -> Context:
        schema = self.cib.root.get("validate-with") or ""
        return Context(find=self.cib.configured, agent=self.book.resolve, old_acls=schema.startswith("pacemaker-1."))

    def _parsed(self, words: list[str], comments: tuple[str, ...]) -> Element:
        names = (
            self.node_names() if words and keyword_of(words[0]) == "fencing_topology" else ()
        )  # nothing else needs them
        element = parse(words, self.context(), nodes=names)
        _comment(element, comments)
        return element

    def create(self, words: list[str], comments: tuple[str, ...] = ()) -> tuple[Object, list[str]]:
        """A new object from a line; nodes, properties and defaults are added to. LanguageError."""
        element = self._parsed(words, comments)
        names, kind = _pair_names(element), kind_for(words, element)
        found, notes = self._line(lambda cib, given: insert(cib, kind, given), element)
        if self._session.line:
            self.remember(found, names, self._session.line)
        return found, notes

    def remember(self, found: Object, names: set[str], line: int) -> None:
        """Remember that the line has defined the object, and in it the options of these names."""
        self.origins[found.id] = line
        if found.keyword in MERGED:
            pairs = found.element.iter("nvpair")
            self.origins |= {pair.get("id") or "": line for pair in pairs if pair.get("name") in names}

    def put(
        self, words: list[str], comments: tuple[str, ...] = (), *, line: int, whole: bool = False
    ) -> tuple[Object, list[str]]:
        """Create the object, or make it what the line says. `whole`: also nodes and options lose what is not said. `line`: of a file."""
        element = self._parsed(words, comments)
        names, kind = _pair_names(element), kind_for(words, element)
        found, notes = self._line(lambda cib, given: _put(cib, kind, given, whole=whole), element)
        self.remember(found, names, line)
        return found, notes

    def rendering(self, *, hide: tuple[str, ...] = (), checked: bool = True) -> Rendering:
        referenced = {e.get("id-ref") or "" for e in self.configuration.iter(etree.Element) if e.get("id-ref")}
        return Rendering(
            hidden=functools.cache(lambda name: is_hidden(name, hide)),  # the same few names stand in every resource
            referenced=referenced,
            nodes=self.node_names(),
            style=style_for(self._session.options.display),
            checked=checked,
            masks_urls=bool(hide),
        )

    def text(self, chosen: list[Object], *, hide: tuple[str, ...] = (), plain: bool = False) -> str:
        how = self.rendering(hide=hide)
        if plain:
            how = Rendering(hidden=how.hidden, referenced=how.referenced, nodes=how.nodes, masks_urls=how.masks_urls)
        texts = [(each.element, render(each, how)) for each in chosen]
        whole = {
            element for element, text in texts if is_xml(text)
        }  # with the resources in it, which would be made twice
        return "\n".join(text for element, text in texts if whole.isdisjoint(element.iterancestors()))

    def findings(self, *, all_objects: bool = False) -> list[Remark]:
        return check(
            self.cib, self.objects() if all_objects else self.changed_objects(), self.book, self._session.call.wall()
        )

    def new_findings(self) -> list[Remark]:
        """The findings, without the notes that were true of the configuration before: `verify` repeats them, a commit does not."""
        found = self.findings()
        if not any(each.is_note for each in found):
            return found
        changed = {(each.keyword, each.id) for each in self.changed_objects()}
        before = [each for each in objects(self.original.configuration) if (each.keyword, each.id) in changed]
        known = {
            each.text for each in check(self.original, before, self.book, self._session.call.wall()) if each.is_note
        }
        return [each for each in found if not each.is_note or each.text not in known]

    def commit(self, *, replace_all: bool = False, forced: bool = False) -> None:
        """Send the changes. CommandFailed when the cluster refuses them, or somebody else has changed the same places; in the
        interactive shell, where a configuration may have been looked at for long, when they have changed anything."""
        backend = self._session.backend
        for attempt in range(COMMIT_ATTEMPTS):
            current = backend.cib()
            overtaken = _text(current.configuration) != _text(self.original.configuration)
            if overtaken and not forced and (replace_all or self._session.options.interactive):
                again = "commit force replace" if replace_all else "commit force"
                raise CommandFailed(
                    Exit.OLD, f"{OVERTAKEN}; look at `diff`, then `{again}`, or `refresh` to start anew"
                )
            patch = b"" if replace_all else self._patch(current, overtaken=overtaken)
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

    def _patch(self, current: Cib, *, overtaken: bool) -> bytes:
        target = current.copy()
        if overtaken:
            mixed = apply_changes(self.original, self.cib, current)
            target.root.replace(target.configuration, mixed)
        else:
            target.root.replace(target.configuration, copy.deepcopy(self.configuration))
        target.root.set("validate-with", self.cib.root.get("validate-with") or "")
        target.touch()
        patch = etree.fromstring(diff(current, target))
        for source in patch.iterfind("version/source"):
            del source.attrib["num_updates"]  # what happens to the status meanwhile does not matter
        return _xml(patch)


class _Series(msgspec.Struct):
    """Lines that went in one after the other. `before`: the configuration without them; `changes`: of the document, after the last one."""

    before: Element
    lines: list[tuple[Change, Element]] = []
    changes: int = 0


def _put(cib: Cib, kind: ObjectKind, element: Element, *, whole: bool) -> tuple[Object, list[str]]:
    old = existing(cib, kind, element)
    if old is None:
        return insert(cib, kind, element)
    notes = other_name(old, element)
    if kind.keyword in MERGED and not whole and old.kind == kind:
        merge(cib, old.element, element)
        return old, notes
    return replace(cib, old, element, kind), notes


class Overtaken(CommandFailed):
    """Somebody else has changed the same elements. `place`: which, or why the changes do not fit, as it ends a sentence."""

    def __init__(self, code: int, place: str, remedy: str = "") -> None:
        super().__init__(code, f"{OVERTAKEN}, in the same places{place}{remedy}")
        self.place = place


def apply_changes(original: Cib, changed: Cib, current: Cib) -> Element:
    """The configuration of `current` with what turned `original` into `changed`. CommandFailed when somebody else has
    changed what it alters or takes away."""
    from quorate.model.cib import patch
    from quorate.model.cib.paths import Finder

    mixed = current.copy()
    mixed.version = original.version
    base = original.copy()
    base.root.replace(base.status, copy.deepcopy(mixed.status))
    wanted = base.copy()
    wanted.root.replace(wanted.configuration, copy.deepcopy(changed.configuration))
    changes = diff(base, wanted)
    finders = [Finder(cib.root) for cib in (original, changed, current)]
    for change in etree.fromstring(changes).iterchildren("change"):
        if _collides(change, finders):
            raise Overtaken(Exit.OLD, f" ({change.get('path')})", "; `refresh`, or give the command again")
    try:
        outcome = patch(mixed, changes)
    except CibError as error:
        raise Overtaken(Exit.DIGEST, f": {error}") from None
    if outcome.rc:
        raise Overtaken(outcome.rc, f": {outcome.message}")
    return copy.deepcopy(mixed.configuration)


def _collides(change: Element, finders: list[Finder]) -> bool:
    """What is taken away must be as it was read: it may come back in another place (a resource that joins a group). What is
    altered may also be as it is wanted: the same script runs on all nodes. `finders`: in what was read, is wanted, and is there."""
    path, operation = change.get("path") or "", change.get("operation")
    if operation not in ("delete", "modify") or path.endswith("/comment"):
        return False
    before, wanted, now = (each.find(path) for each in finders)
    if before is None or now is None:
        return before is not now
    if operation == "delete":
        return _text(before) != _text(now)
    return now.attrib != before.attrib and (wanted is None or now.attrib != wanted.attrib)


def _pair_names(element: Element) -> set[str]:
    return {pair.get("name") or "" for pair in element.iter("nvpair")}


def _comment(element: Element, comments: tuple[str, ...]) -> None:
    for text in reversed(comments):
        if "--" not in text:
            kept = "".join(
                letter if letter.isprintable() or letter == "\t" else "?" for letter in text
            )  # what XML can hold
            element.insert(0, etree.Comment(kept))


def _text(element: Element) -> bytes:
    text: bytes = etree.tostring(element, with_tail=False)
    return text


def _xml(element: Element) -> bytes:
    text: bytes = etree.tostring(element, encoding="utf-8", xml_declaration=False, with_tail=False)
    return text

"""Staged configurations: given as a whole, kept as the patch that they are for the present one.

Decided here: how many, how large and for how long (`KEPT_MAX`, `BYTES_MAX`, `KEPT_S`), and who sees one: who has staged it, and whoever may
read everything. Where there is no room for one more, who has most loses his oldest.
"""

from __future__ import annotations

import os
import re
import secrets
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import msgspec
from lxml import etree

from quorate.core.access.changes import crowded
from quorate.core.replication.stored import carry_out
from quorate.model.cib import Cib, CibError, parse_fragment
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.untrusted import decode_json
from quorate.tools.failure import CommandFailed
from quorate.tools.masks import HIDDEN, Masks
from quorate.tools.shell.obscured import refuse_masked_urls
from quorate.tools.shell.obscured import reveal as reveal_pairs

from ..cluster import CommandRefused
from ..reading.look import document
from ..values import Change, Effects
from .plan import Setting, add_sections, effects_of
from .trial import change_of, difference_between

# Where staged changes lie while no console runs: a file in the state directory, which was opened with root's rights.
# A line for each change, and one for each that was dropped. It may hold secrets of the configuration, so that nobody else may read it.


FORMAT = 1  # docs/upgrade.md lists it
FILE_BYTES_MAX = 64 * 1024 * 1024  # then it is written anew
_TITLE = "quorate-staged"


class StagedChange(msgspec.Struct, frozen=True, kw_only=True):
    """A staged change of the configuration. `epoch`: of the configuration for which the patch is. `shown`: its effects when it was
    staged."""

    id: str
    by: str
    created_at: int
    patch: bytes
    lines: tuple[str, ...]
    epoch: tuple[int, int]
    shown: Effects | None = None


class _Line(msgspec.Struct, frozen=True, omit_defaults=True):
    staged: StagedChange | None = None
    dropped: str = ""


class StagedStore:
    """`path` None: nothing outlives the process. `complain` is told why the file cannot be used."""

    def __init__(self, path: Path | None = None, complain: Callable[[str], None] = lambda text: None) -> None:
        self.found: dict[str, StagedChange] = {}
        self._complain = complain
        self._file = -1
        if path is None:
            return
        try:
            self.found = _read(path)
            new = path.with_name(f"{path.name}.new")
            new.unlink(missing_ok=True)
            self._file = os.open(new, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC, 0o600)
            self.write_anew(self.found.values())
            if self._file >= 0:  # else the disk is full, and the former file has more
                os.replace(new, path)
        except (OSError, ValueError) as error:
            self._give_up(f"{path}: {error}")

    @property
    def file(self) -> int:
        """The descriptor of the file; -1 if there is none."""
        return self._file

    def add(self, staged: StagedChange) -> None:
        self._write(_Line(staged))

    def drop(self, name: str) -> None:
        self._write(_Line(dropped=name))

    def is_full(self) -> bool:
        return self._file >= 0 and os.fstat(self._file).st_size > FILE_BYTES_MAX

    def write_anew(self, known: Iterable[StagedChange]) -> None:
        if self._file >= 0:
            os.ftruncate(self._file, 0)
            self._put(f"{_TITLE} {FORMAT}".encode())
            for each in known:
                self._write(_Line(each))

    def _write(self, line: _Line) -> None:
        self._put(msgspec.json.encode(line))

    def _put(self, text: bytes) -> None:
        if self._file < 0:
            return
        data = memoryview(text + b"\n")
        try:
            while data:
                data = data[os.write(self._file, data) :]
        except OSError as error:
            self._give_up(str(error))

    def _give_up(self, reason: str) -> None:
        self._complain(f"staged changes end with this console: {reason}")
        if self._file >= 0:
            os.close(self._file)
        self._file = -1


def _read(path: Path) -> dict[str, StagedChange]:
    """Read the staged changes from their file. Raises OSError, and ValueError for what another version has written. A line that was cut
    off, as by a power failure, is skipped."""
    if not path.exists():
        return {}
    title, *lines = path.read_bytes().split(b"\n")
    if lines and title != f"{_TITLE} {FORMAT}".encode():
        raise ValueError(f"it begins with {title[:40]!r}, and this release reads format {FORMAT}")
    found: dict[str, StagedChange] = {}
    for text in filter(None, lines):
        try:
            line = decode_json(text, _Line)
        except msgspec.MsgspecError:
            continue
        if line.staged is not None:
            found[line.staged.id] = line.staged
        found.pop(line.dropped, None)
    return found


KEPT_MAX = 32
BYTES_MAX = 32 * 1024 * 1024  # of all together
KEPT_S = 86_400


def effects(change: StagedChange, setting: Setting) -> Effects:
    """The effects of a staged change on the cluster as it is now. CommandFailed when it would be refused."""
    return effects_of(setting, change.patch, (), change.lines, (), change.id)


def applied(change: StagedChange, setting: Setting) -> bytes:
    """The whole document with it. CommandFailed when the cluster would refuse it."""
    whole = document(setting.whole)
    if refused := carry_out(whole, change_of(change.patch, setting.now), is_new=True):
        raise CommandFailed(ExitCode.CONFIG, refused)
    return whole.serialize()


def staged(setting: Setting, given: bytes) -> StagedChange:
    """CommandFailed for what is no configuration, changes nothing, or would be refused."""
    present = setting.present()
    found = difference_between(present, wanted(present, given), setting.now, is_whole=setting.is_whole)
    if not found.patch:
        raise CommandRefused(ExitCode.EXISTS, say("reasons.nothing-new"))
    change = StagedChange(
        id=secrets.token_hex(8),
        by=setting.user,
        created_at=int(setting.now),
        patch=found.patch,
        lines=found.lines,
        epoch=epoch_of(present),
    )
    return msgspec.structs.replace(change, shown=effects(change, setting))


class Changes:
    def __init__(self, store: StagedStore) -> None:
        self._staged_store = store
        self._kept = store.found

    def keep(self, change: StagedChange) -> None:
        self._kept = {key: each for key, each in self._kept.items() if change.created_at - each.created_at < KEPT_S}
        while self._kept and _size(change, *self._kept.values()) > BYTES_MAX:
            self._forget_one()
        self._kept[change.id] = change
        if self._staged_store.is_full():
            self._staged_store.write_anew(self._kept.values())
        else:
            self._staged_store.add(change)

    def _forget_one(self) -> None:
        """The oldest of who has most."""
        owners = {each.by for each in self._kept.values()}
        most = max(sorted(owners), key=lambda owner: _size(*(each for each in self._kept.values() if each.by == owner)))
        del self._kept[next(name for name, each in self._kept.items() if each.by == most)]

    def find(self, setting: Setting, name: str) -> StagedChange:
        """CommandFailed for one that does not exist, or that somebody else has staged."""
        found = self._kept.get(name)
        if found is None or not self.is_open(setting, name):
            raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-change", change=name))
        return found

    def is_open(self, setting: Setting, name: str) -> bool:
        return name in self._kept and (self._kept[name].by == setting.user or setting.is_whole)

    def drop(self, name: str) -> None:
        if self._kept.pop(name, None) is not None:
            self._staged_store.drop(name)


def _size(*changes: StagedChange) -> int:
    """The bytes that staged changes count for. Each counts for as much as it has where there are `KEPT_MAX`."""
    return sum(max(BYTES_MAX // KEPT_MAX, len(each.patch) + sum(map(len, each.lines))) for each in changes)


def epoch_of(cib: Cib) -> tuple[int, int]:
    return cib.version.admin_epoch, cib.version.epoch


def wanted(present: Cib, given: bytes) -> Cib:
    """The present document with the configuration that was given, as `<cib>` or `<configuration>`. Values that were masked stay."""
    if refused := crowded(given):  # the manager would refuse it, and until then it takes long
        raise CommandRefused(refused.rc, refused.message)
    try:
        top = parse_fragment(given)
    except CibError as error:
        raise CommandFailed(ExitCode.DATAERR, f"This is no XML that a configuration can be: {error}") from None
    configuration = top if top.tag == "configuration" else top.find("configuration") if top.tag == "cib" else None
    if configuration is None:
        raise CommandFailed(ExitCode.DATAERR, f"Give a <cib> or a <configuration>, not <{top.tag}>")
    add_sections(
        configuration, present.configuration, only_empty=True
    )  # who may see nothing of a section was not given it
    target = present.copy()
    if schema := top.get("validate-with"):
        target.root.set("validate-with", schema)
    target.root.replace(target.configuration, configuration)
    _reveal(configuration, present)
    refuse_masked_urls(configuration, present)
    target.touch()
    return target


def fresh(change: StagedChange) -> Change:
    """One that was staged just now."""
    assert change.shown is not None
    return Change(id=change.id, by=change.by, created_at=change.created_at, effects=change.shown, is_stale=False)


def as_value(change: StagedChange, setting: Setting) -> Change:
    """One that was overtaken keeps the effects that it had: it cannot be committed any more."""
    is_stale = epoch_of(setting.present()) != change.epoch
    found = change.shown if is_stale and change.shown is not None else effects(change, setting)
    return Change(id=change.id, by=change.by, created_at=change.created_at, effects=found, is_stale=is_stale)


# Values that were masked on their way out, and come back in a configuration: they get what they have in the present one.
# Only what will be masked again: under another name a secret would be shown to who may not see it, and the mask stays.


Element = etree._Element
Place = tuple[str, ...]
_PIECES_MAX = 8  # that are found again when the text around them has changed


class _Value:
    """An attribute, or (with the name "") the text of a comment."""

    def __init__(self, element: Element, name: str) -> None:
        self._element, self._name = element, name

    @property
    def text(self) -> str:
        return (self._element.get(self._name) if self._name else self._element.text) or ""

    @text.setter
    def text(self, text: str) -> None:
        if self._name:
            self._element.set(self._name, text)
        else:
            self._element.text = text

    @property
    def place(self) -> Place:
        parent = self._element.getparent()
        holder = self._element if self._name or parent is None else parent
        return str(holder.tag), holder.get("id") or "", self._name


def _reveal(configuration: Element, present: Cib) -> None:
    known: dict[Place, list[tuple[str, str]]] = {}
    for value, shown in zip(_values(present.configuration), _masked(present.configuration), strict=True):
        if value.text != shown:
            known.setdefault(value.place, []).append((value.text, shown))
    values = list(_values(configuration))
    given = [value.text for value in values]
    for value, text in zip(values, given, strict=True):
        for original, shown in known.get(value.place, ()) if HIDDEN in text else ():
            if (found := _restored(text, original, shown)) != text:
                value.text = found
                break
    reveal_pairs(configuration, present)  # in sets that have got other ids
    for value, text, shown in zip(values, given, _masked(configuration), strict=True):
        if value.text != text != shown:
            value.text = text


def _values(root: Element) -> Iterator[_Value]:
    for element in root.iter():
        if isinstance(element, etree._Comment):
            yield _Value(element, "")
        elif isinstance(element.tag, str):
            yield from (_Value(element, str(name)) for name in element.attrib)


def _masked(root: Element) -> list[str]:
    return [value.text for value in _values(etree.fromstring(Masks().xml(etree.tostring(root, with_tail=False))))]


def _restored(text: str, original: str, shown: str) -> str:
    """`text` with what `original` has where `shown` has masks."""
    if text == shown:
        return original
    count = shown.count(HIDDEN)
    if not 0 < count <= _PIECES_MAX or text.count(HIDDEN) != count:
        return text
    found = re.fullmatch("(.*)".join(map(re.escape, shown.split(HIDDEN))), original, re.DOTALL)
    pieces = iter(found.groups() if found is not None else (HIDDEN,) * count)
    return re.sub(re.escape(HIDDEN), lambda _: next(pieces), text)

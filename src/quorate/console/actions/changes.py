"""Staged configuration changes: uploaded through the web console's API, previewed, and committed later.

A user uploads a complete configuration, which is stored as a patch against the current one. Its *effects* are what the
cluster would do because of it. This module sets the limits on number, size and age (`STAGED_COUNT_MAX`,
`STAGED_BYTES_MAX`, `STAGED_AGE_MAX_S`). To make room for a new change, the oldest change of the heaviest user is
evicted. A staged change is visible to the user who staged it and to users who may read the whole CIB.
"""

from __future__ import annotations

import os
import re
import secrets
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import msgspec
from lxml import etree

from quorate.console.reading.snapshot import parse_cib
from quorate.core.access.changes import attribute_limit_refusal
from quorate.model.cib import Cib, CibError, parse_fragment
from quorate.model.cib.agent_state import find_state_changes, has_services, keep_agent_state
from quorate.model.cib.masks import MaskedValue, find_new_masks, find_starred_attributes
from quorate.model.cib.stored_secrets import StoredSecrets, describe_kept
from quorate.model.encoding.untrusted import decode_json
from quorate.model.masking.masks import HIDDEN, SecretMasker
from quorate.model.masking.passwords import mask_passwords
from quorate.model.reports import ExitCode
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed
from quorate.tools.shell.obscured import refuse_masked_urls

from ..cluster import CommandRefused
from ..reading.texts import message_text
from ..reading.titles import format_title
from ..values import Change, Effects, Text
from .plan import PlanContext, add_sections, effects_of
from .trial import apply_patch, difference_between

# Staged changes survive a restart of the console in a file in the state directory, which is opened with root
# privileges. The file has one line for each staged change and one for each dropped change. It may contain secrets from
# the configuration, so no other user may read it.


FORMAT_VERSION = 1  # The version of the file format, as listed in docs/dev/stored-formats.md.
FILE_BYTES_MAX = 64 * 1024 * 1024  # The file is compacted when it grows beyond this size.
_FILE_HEADER = "quorate-staged"


class StagedChange(msgspec.Struct, frozen=True, kw_only=True):
    """A staged change of the configuration."""

    id: str
    author: str = msgspec.field(name="by")  # The user who staged it.
    created_at: int
    patch: bytes
    diff_lines: tuple[str, ...] = msgspec.field(name="lines")  # The difference in readable form.
    epoch: tuple[int, int]  # (admin_epoch, epoch) of the configuration that the patch applies to.
    staged_effects: Effects | None = msgspec.field(default=None, name="shown")  # Its effects at the time it was staged.
    notes: tuple[Text, ...] = ()  # The warnings of the checks that were made when it was staged.


class _StagedFileRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """One line of the file: either a staged change, or the id of a dropped one."""

    staged: StagedChange | None = None
    dropped: str = ""


class StagedChangeFile:
    """An append-only file of staged changes.

    If `path` is None, nothing is persisted. `report_error` is called with the reason when the file cannot be used.
    """

    def __init__(self, path: Path | None = None, report_error: Callable[[str], None] = lambda text: None) -> None:
        self.loaded_changes: dict[str, StagedChange] = {}
        self._report_error = report_error
        self._fd = -1
        if path is None:
            return
        try:
            self.loaded_changes = _read_changes(path)
            temporary_path = path.with_name(f"{path.name}.new")
            temporary_path.unlink(missing_ok=True)
            self._fd = os.open(temporary_path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC, 0o600)
            self.rewrite(self.loaded_changes.values())
            if self._fd >= 0:  # Otherwise the disk is full, and the old file is more complete.
                os.replace(temporary_path, path)
        except (OSError, ValueError) as error:
            self._stop_persisting(f"{path}: {error}")

    @property
    def descriptor(self) -> int:
        """The file descriptor, or -1 if there is no file."""
        return self._fd

    def add(self, staged: StagedChange) -> None:
        self._append_record(_StagedFileRecord(staged))

    def drop(self, change_id: str) -> None:
        self._append_record(_StagedFileRecord(dropped=change_id))

    def is_full(self) -> bool:
        return self._fd >= 0 and os.fstat(self._fd).st_size > FILE_BYTES_MAX

    def rewrite(self, changes: Iterable[StagedChange]) -> None:
        """Replace the content of the file with `changes`."""
        if self._fd >= 0:
            os.ftruncate(self._fd, 0)
            self._append_line(f"{_FILE_HEADER} {FORMAT_VERSION}".encode())
            for change in changes:
                self._append_record(_StagedFileRecord(change))

    def _append_record(self, record: _StagedFileRecord) -> None:
        self._append_line(msgspec.json.encode(record))

    def _append_line(self, text: bytes) -> None:
        if self._fd < 0:
            return
        data = memoryview(text + b"\n")
        try:
            while data:
                data = data[os.write(self._fd, data) :]
        except OSError as error:
            self._stop_persisting(str(error))

    def _stop_persisting(self, reason: str) -> None:
        self._report_error(f"staged changes will be lost when this console exits: {reason}")
        if self._fd >= 0:
            os.close(self._fd)
        self._fd = -1


def _read_changes(path: Path) -> dict[str, StagedChange]:
    """Read the staged changes from their file, skipping any line that was truncated (by a power failure, for example).

    Raises OSError, and ValueError if the file has the format of another release.
    """
    if not path.exists():
        return {}
    header, *lines = path.read_bytes().split(b"\n")
    if lines and header != f"{_FILE_HEADER} {FORMAT_VERSION}".encode():
        raise ValueError(f"it begins with {header[:40]!r}, and this release reads format {FORMAT_VERSION}")
    changes: dict[str, StagedChange] = {}
    for text in filter(None, lines):
        try:
            record = decode_json(text, _StagedFileRecord)
        except msgspec.MsgspecError:
            continue
        if record.staged is not None:
            changes[record.staged.id] = record.staged
        changes.pop(record.dropped, None)
    return changes


STAGED_COUNT_MAX = 32
STAGED_BYTES_MAX = 32 * 1024 * 1024  # The total for all staged changes.
STAGED_AGE_MAX_S = 86_400


def staged_effects(change: StagedChange, context: PlanContext) -> Effects:
    """Return the effects of a staged change on the cluster in its current state. Raises CommandFailed if the change
    would be refused.
    """
    if epoch_of(context.visible_cib()) != change.epoch:
        raise CommandRefused(ExitCode.OLD, say("pages.stale"))
    return effects_of(context, change.patch, (), change.diff_lines, change.notes, change.id)


def cib_with_change(change: StagedChange, context: PlanContext) -> bytes:
    """Return the complete CIB with the change applied. Raises CommandFailed if the cluster would refuse the change."""
    full_cib = parse_cib(context.full_status)
    apply_patch(full_cib, change.patch, context.now)
    return full_cib.serialize()


def stage_configuration(context: PlanContext, xml: bytes) -> StagedChange:
    """Build a staged change from an uploaded configuration.

    Raises CommandFailed if `xml` is not a configuration, changes nothing, or would be refused.
    """
    current_cib = context.visible_cib()
    target, notes = target_cib(current_cib, xml)
    if has_services(current_cib.configuration):  # The file may be old.
        state_changes = find_state_changes(current_cib.configuration, target.configuration)
        notes += tuple(message_text(say("state.kept", change=each.description), "warning") for each in state_changes)
        keep_agent_state(current_cib.configuration, target.configuration)
        target.invalidate_caches()
    return stage_cib(context, current_cib, target, notes)


def stage_cib(context: PlanContext, current_cib: Cib, target: Cib, notes: tuple[Text, ...] = ()) -> StagedChange:
    """Build the staged change that leads to `target`. Raises CommandFailed if it changes nothing or would be refused."""
    if masks := find_new_masks(current_cib.configuration, target.configuration):
        raise CommandRefused(ExitCode.DATAERR, masks[0].refusal)
    state_changes = find_state_changes(current_cib.configuration, target.configuration)
    notes += tuple(message_text(state_change.description, "warning") for state_change in state_changes)
    difference = difference_between(current_cib, target, context.now, can_read_all=context.can_read_all)
    if not difference.patch:
        raise CommandRefused(ExitCode.EXISTS, say("reasons.nothing-new"))
    change = StagedChange(
        id=secrets.token_hex(8),
        author=context.user,
        created_at=int(context.now),
        patch=difference.patch,
        diff_lines=difference.lines,
        epoch=epoch_of(current_cib),
        notes=notes,
    )
    return msgspec.structs.replace(change, staged_effects=staged_effects(change, context))


class StagedChanges:
    """The staged changes in memory, with their limits and access checks. Additions and drops are also written to the
    store.
    """

    def __init__(self, store: StagedChangeFile) -> None:
        self._staged_store = store
        self._by_id = store.loaded_changes
        # For a change from edits: the id of the draft that it extends, and its compressed base. These are not stored.
        self._origins: dict[str, tuple[str, bytes]] = {}

    def add(self, change: StagedChange) -> None:
        """Add a change, after discarding expired ones and evicting others as needed to make room."""
        self._by_id = {
            key: stored_change
            for key, stored_change in self._by_id.items()
            if change.created_at - stored_change.created_at < STAGED_AGE_MAX_S
        }
        while self._by_id and _accounted_bytes(change, *self._by_id.values()) > STAGED_BYTES_MAX:
            self._evict_one()
        self._by_id[change.id] = change
        if self._staged_store.is_full():
            self._staged_store.rewrite(self._by_id.values())
        else:
            self._staged_store.add(change)

    def record_origin(self, change_id: str, draft_id: str, base: bytes) -> None:
        """Note what a change was made from. One earlier state of a draft is kept, for the browser's Back button."""
        self._drop_one(self._origin_of(draft_id)[0])
        self._origins = {key: origin for key, origin in self._origins.items() if key in self._by_id}
        self._origins[change_id] = draft_id, base

    def _origin_of(self, change_id: str) -> tuple[str, bytes]:
        return self._origins.get(change_id, ("", b""))

    def base_of(self, change_id: str) -> bytes:
        return self._origin_of(change_id)[1]

    def latest_of(self, user: str, now: int) -> list[StagedChange]:
        """Return a user's changes, newest first, without those that another one extends."""
        extended_ids = {self._origin_of(change_id)[0] for change_id in self._by_id}
        return [
            change
            for change in reversed(self._by_id.values())
            if change.author == user and change.id not in extended_ids and now - change.created_at < STAGED_AGE_MAX_S
        ]

    def _evict_one(self) -> None:
        """Discard the oldest change of the user whose changes take up the most space."""
        owners = {change.author for change in self._by_id.values()}
        heaviest_owner = max(
            sorted(owners),
            key=lambda owner: _accounted_bytes(*(change for change in self._by_id.values() if change.author == owner)),
        )
        del self._by_id[next(change_id for change_id, change in self._by_id.items() if change.author == heaviest_owner)]

    def find(self, context: PlanContext, change_id: str) -> StagedChange:
        """Return the staged change with this id. Raises CommandFailed if it does not exist or the user may not see it."""
        change = self._by_id.get(change_id)
        if change is None or not self.is_visible(context, change_id):
            raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-change", change=change_id))
        return change

    def is_visible(self, context: PlanContext, change_id: str) -> bool:
        """Return whether the change exists and the user either staged it or may read the whole CIB."""
        return change_id in self._by_id and (self._by_id[change_id].author == context.user or context.can_read_all)

    def drop(self, change_id: str) -> None:
        """Discard a change, and the draft that it extends."""
        self._drop_one(self._origin_of(change_id)[0])
        self._drop_one(change_id)

    def _drop_one(self, change_id: str) -> None:
        self._origins.pop(change_id, None)
        if self._by_id.pop(change_id, None) is not None:
            self._staged_store.drop(change_id)


def _accounted_bytes(*changes: StagedChange) -> int:
    """Return how many bytes the changes count toward `STAGED_BYTES_MAX`.

    Each counts for at least `STAGED_BYTES_MAX // STAGED_COUNT_MAX` bytes, which also limits their number.
    """
    return sum(
        max(STAGED_BYTES_MAX // STAGED_COUNT_MAX, len(change.patch) + sum(map(len, change.diff_lines)))
        for change in changes
    )


def format_command(change: StagedChange) -> str:
    """Return what the history and the incidents show for a change, in place of a command line."""
    source = "web console"
    for note in change.notes:
        if isinstance(note.localized_text, Sentence) and note.code == "forms.restores":
            source += f", restore of #{note.localized_text.fields['number']}"
    return f"{in_words(format_title(change.diff_lines))} ({source})"


def epoch_of(cib: Cib) -> tuple[int, int]:
    return cib.version.admin_epoch, cib.version.epoch


def target_cib(current_cib: Cib, xml: bytes) -> tuple[Cib, tuple[Text, ...]]:
    """Return a copy of the current CIB with the configuration from `xml`, a `<cib>` or `<configuration>` element.

    Secrets that are masked in `xml` keep their current values. The notes that are also returned name them.
    """
    if refusal := attribute_limit_refusal(
        xml
    ):  # The cluster would refuse such a document anyway, and it is slow to process.
        raise CommandRefused(refusal.rc, refusal.message)
    try:
        uploaded_root = parse_fragment(xml)
    except CibError as error:
        raise CommandFailed(ExitCode.DATAERR, f"This is not valid XML for a configuration: {error}") from None
    configuration = (
        uploaded_root
        if uploaded_root.tag == "configuration"
        else uploaded_root.find("configuration")
        if uploaded_root.tag == "cib"
        else None
    )
    if configuration is None:
        raise CommandFailed(ExitCode.DATAERR, f"Give a <cib> or a <configuration>, not <{uploaded_root.tag}>")
    # ACLs may have hidden a whole section from the user's download.
    add_sections(configuration, current_cib.configuration, only_empty=True)
    target = current_cib.copy()
    if schema := uploaded_root.get("validate-with"):
        target.root.set("validate-with", schema)
    target.root.replace(target.configuration, configuration)
    masks = [(element, name, element.get(name, "")) for element, name in find_starred_attributes(configuration)]
    _restore_secrets(configuration, current_cib)
    refuse_masked_urls(configuration, current_cib)
    target.invalidate_caches()
    return target, tuple(
        message_text(describe_kept(MaskedValue.at(element, name), text, element.get(name, "")), "notice")
        for element, name, text in masks
        if element.get(name) != text
    )


def new_change_value(change: StagedChange) -> Change:
    """Return the API value for a change that has just been staged."""
    assert change.staged_effects is not None
    return Change(
        id=change.id, by=change.author, created_at=change.created_at, effects=change.staged_effects, is_stale=False
    )


def change_value(change: StagedChange, context: PlanContext) -> Change:
    """Return the API value for a staged change, with its current effects.

    A stale change (the configuration has changed since) can no longer be committed, so it keeps the effects that it had
    when it was staged.
    """
    is_stale = epoch_of(context.visible_cib()) != change.epoch
    current_effects = (
        change.staged_effects if is_stale and change.staged_effects is not None else staged_effects(change, context)
    )
    return Change(
        id=change.id, by=change.author, created_at=change.created_at, effects=current_effects, is_stale=is_stale
    )


# In a downloaded configuration, each secret is replaced with a placeholder, its *mask*. When the user uploads the
# configuration again, the masks are replaced with the current values. This happens only where the next download would
# mask the value again. Otherwise a user could reveal a password by renaming its parameter to `comment`, for example.


Element = etree._Element
ValueKey = tuple[str, ...]
_MASKS_MAX = 8  # If an edited value contains more masks than this, none of them is restored.


class _XmlString:
    """A string in the XML that can be read and replaced: an attribute value or, if `name` is empty, the text of a
    comment.
    """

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
    def key(self) -> ValueKey:
        """The tag and id of the enclosing element and the attribute name, which identify this value across documents."""
        parent = self._element.getparent()
        enclosing_element = self._element if self._name or parent is None else parent
        return str(enclosing_element.tag), enclosing_element.get("id") or "", self._name


def _restore_secrets(configuration: Element, current_cib: Cib) -> None:
    """Replace the masks in `configuration` with the values from `current_cib`, wherever those would be masked again."""
    secrets_by_key: dict[ValueKey, list[tuple[str, str]]] = {}
    for value, masked_text in zip(
        _xml_strings(current_cib.configuration), _masked_texts(current_cib.configuration), strict=True
    ):
        if value.text != masked_text:
            secrets_by_key.setdefault(value.key, []).append((value.text, masked_text))
    values = list(_xml_strings(configuration))
    uploaded_texts = [value.text for value in values]
    for value, text in zip(values, uploaded_texts, strict=True):
        for original, masked_text in secrets_by_key.get(value.key, ()) if HIDDEN in text else ():
            if (restored := _unmask(text, original, masked_text)) != text:
                value.text = restored
                break
    StoredSecrets(current_cib.configuration).restore(configuration)  # Handles attribute sets whose ids have changed.
    for value, text, masked_text in zip(values, uploaded_texts, _masked_texts(configuration), strict=True):
        # the restored secret would not be masked again, so put the mask back
        if value.text != text != masked_text and not _is_shown_by_shell(text, value.text, masked_text):
            value.text = text


def _is_shown_by_shell(text: str, value: str, masked_value: str) -> bool:
    """Return whether `text` is how `crm configure show` prints a value, and the console would reveal no more of it."""
    masker = SecretMasker()
    console_views = (HIDDEN, masker.mask_text(text), masker.mask_parameter("command", text))
    return text == mask_passwords(value) and masked_value in console_views


def _xml_strings(root: Element) -> Iterator[_XmlString]:
    for element in root.iter():
        if isinstance(element, etree._Comment):
            yield _XmlString(element, "")
        elif isinstance(element.tag, str):
            yield from (_XmlString(element, str(name)) for name in element.attrib)


def _masked_texts(root: Element) -> list[str]:
    return [
        value.text
        for value in _xml_strings(etree.fromstring(SecretMasker().mask_xml(etree.tostring(root, with_tail=False))))
    ]


def _unmask(text: str, original: str, masked: str) -> str:
    """Return `text` with its masks filled in from `original`. `masked` is the masked form of `original`."""
    if text in (masked, mask_passwords(original)):
        return original
    count = masked.count(HIDDEN)
    if not 0 < count <= _MASKS_MAX or text.count(HIDDEN) != count:
        return text
    match = re.fullmatch("(.*)".join(map(re.escape, masked.split(HIDDEN))), original, re.DOTALL)
    secret_parts = iter(match.groups() if match is not None else (HIDDEN,) * count)
    return re.sub(re.escape(HIDDEN), lambda _: next(secret_parts), text)

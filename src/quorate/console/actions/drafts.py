"""Lets a user add edits to a staged change, which is then called a *draft*.

Each addition gives a new staged change with a new id, so that an id always means what its preview showed. If the
configuration has changed in the meantime, the draft is rebased as in the crm shell, unless both touch the same object.
"""

from __future__ import annotations

import zlib

import msgspec
from lxml import etree

from quorate.model.cib import Cib, apply_patchset, parse_fragment
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.tools.history.difference import format_difference

from ..cluster import CommandRefused
from ..configuration_values import Definition, Definitions, Inheritance
from ..reading.definitions import definitions_of
from ..reading.inherited import inheritance_of
from ..reading.titles import changed_objects, object_names
from .changes import StagedChange, epoch_of
from .plan import PlanContext

DRAFT_OBJECTS_MAX = 100
DRAFT_BYTES_MAX = 8 * 1024 * 1024  # An uploaded configuration has the same limit.


class Draft(msgspec.Struct, frozen=True):
    """A staged change, with the compressed CIB on which it is based. Without that, it cannot be rebased."""

    change: StagedChange
    base: bytes = b""


def compress_base(context: PlanContext) -> bytes:
    cib = context.visible_cib()
    cib.status.clear()
    return zlib.compress(etree.tostring(cib.root), 1)


def drafted_cib(context: PlanContext, draft: Draft | None) -> Cib:
    """Return a private copy of the user's CIB, with the draft applied if there is one. Raises CommandFailed."""
    current = context.visible_cib()
    if draft is None:
        return current
    if epoch_of(current) == draft.change.epoch:
        return _patched_cib(current, draft.change)
    if not draft.base:
        raise CommandRefused(ExitCode.ERROR, say("pages.stale"))
    return _rebased_cib(Cib(parse_fragment(zlib.decompress(draft.base))), draft.change, current)


def drafted_definitions(context: PlanContext, draft: Draft | None, resource: str) -> Definitions:
    return definitions_of(drafted_cib(context, draft), resource)


def drafted_inheritance(context: PlanContext, draft: Draft | None, definition: Definition) -> Inheritance:
    inheritance = inheritance_of(drafted_cib(context, draft), definition, context.now)
    return msgspec.structs.replace(inheritance, is_partial=not context.can_read_all)


def _patched_cib(base: Cib, change: StagedChange) -> Cib:
    cib = base.copy()
    if apply_patchset(cib, change.patch).rc:  # The user's ACLs have changed.
        raise CommandRefused(ExitCode.ERROR, say("pages.stale"))
    cib.version = base.version
    return cib


def _rebased_cib(base: Cib, change: StagedChange, current: Cib) -> Cib:
    from quorate.tools.shell.configuration import EditConflict, rebase_changes

    own_keys, other_keys = changed_objects(change.diff_lines), changed_objects(format_difference(base, current))
    if names := object_names(key for key in own_keys if key in other_keys):
        raise CommandRefused(ExitCode.ERROR, say("forms.conflict", names=names))
    try:
        configuration = rebase_changes(base, _patched_cib(base, change), current)
    except EditConflict:
        raise CommandRefused(ExitCode.ERROR, say("pages.stale")) from None
    current.root.replace(current.configuration, configuration)
    current.invalidate_caches()
    return current


def require_bounded(change: StagedChange) -> None:
    """Raise CommandRefused if a draft has grown too large."""
    if len(change.patch) > DRAFT_BYTES_MAX or len(changed_objects(change.diff_lines)) > DRAFT_OBJECTS_MAX:
        raise CommandRefused(ExitCode.DATAERR, say("forms.draft-full", count=DRAFT_OBJECTS_MAX))

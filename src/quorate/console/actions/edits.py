"""Turns the edits of a form or of the API into a staged change, after the checks that the crm shell makes at a commit.

The console may not run agents. If a check needs metadata that the caller has not supplied, the result names the missing
agents, and the caller tries again with them. The checks are imported late, so that only a worker process loads them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from lxml import etree

from quorate.model.agents import AgentMetadata
from quorate.model.cib import Cib
from quorate.model.reports import ExitCode
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import error_message
from quorate.tools.commands.resources import running_nodes
from quorate.tools.shell.agents import AgentRegistry
from quorate.tools.shell.language.kinds import objects
from quorate.tools.shell.language.lexer import LanguageError

from ..cluster import CommandRefused
from ..configuration_values import Edit, Edits
from ..reading.definitions import configuration_version
from ..reading.snapshot import build_snapshot
from ..reading.texts import mask_secrets, message_text, plain_text
from ..values import Text
from .changes import StagedChange, stage_cib
from .drafts import Draft, drafted_cib, require_bounded
from .editing import apply_edit, require_few_values
from .plan import PlanContext

if TYPE_CHECKING:
    from quorate.tools.shell.agent_checks import ConfigFinding

# An agent's metadata, or the reason why there is none.
MetadataByAgent = Mapping[str, AgentMetadata | str]


class _SuppliedAgents(AgentRegistry):
    """The agents whose metadata the caller has supplied. `missing` collects the others that were asked for."""

    def __init__(self, supplied: MetadataByAgent) -> None:
        super().__init__({})
        self._supplied = supplied
        self.missing: set[str] = set()

    def metadata(self, spec: str) -> AgentMetadata | None:
        if spec not in self._supplied:
            self.missing.add(spec)
        metadata = self._supplied.get(spec)
        return metadata if isinstance(metadata, AgentMetadata) else None

    def explain_missing_metadata(self, spec: str) -> str:
        return str(self._supplied.get(spec, ""))


def stage_edits(
    context: PlanContext, edits: Edits, metadata: MetadataByAgent, draft: Draft | None = None
) -> StagedChange | list[str]:
    """Return the staged change, or the agents whose metadata is still needed. Raises CommandFailed.

    The change includes `draft`, and is checked as a whole.
    """
    from quorate.tools.shell.cloned_addresses import convert_addresses

    require_few_values(edits.edits)
    current = context.visible_cib()
    _require_current_version(current, edits)
    start = current if draft is None else drafted_cib(context, draft)
    target, registry, notes = start.copy(), _SuppliedAgents(metadata), []
    for edit in edits.edits:
        try:
            notes += apply_edit(target, edit, registry)
        except (LanguageError, ValueError) as error:
            raise CommandRefused(ExitCode.DATAERR, _describe_error(edit, error)) from None
        target.invalidate_caches()
    notes += convert_addresses(current, target, {})
    # An upload or a restore, which has no base, may delete what runs. Its preview names the stops.
    _refuse_deleting_running(context, current if draft is not None and draft.base else start, target)
    findings = _new_findings(current, target, registry, context.now)
    if registry.missing:
        return sorted(registry.missing)
    if errors := tuple(line for finding in findings if finding.is_error for line in _lines_of(finding.message)):
        raise CommandRefused(ExitCode.CONFIG, say("checks.lines", lines=errors))
    # The shell's other notes are advice that the preview gets from the doctor.
    texts = [_warning(finding.message) for finding in findings if finding.is_from_metadata or not finding.is_note]
    texts += [plain_text(mask_secrets(note), "notice") for note in notes]
    texts += [
        message_text(say("forms.outer-space", name=edit.id, field=name), "warning")
        for edit in edits.edits
        for name, value in (*edit.parameters.items(), *edit.meta.items())
        if value != value.strip(" ")  # The keyboard of a phone adds a space after a completed word.
    ]
    if draft is None:
        return stage_cib(context, current, target, tuple(texts))
    earlier_texts = [note for note in draft.change.notes if note not in texts and _is_lasting(note, edits)]
    change = stage_cib(context, current, target, (*earlier_texts, *texts))
    require_bounded(change)
    return change


def _describe_error(edit: Edit, error: LanguageError | ValueError) -> LocalizedText:
    if isinstance(error.__context__ or error, ValueError):  # That is how lxml refuses control characters.
        return say("forms.control-character", name=edit.id)
    if str(error).startswith(f"{edit.id}: "):
        return error_message(error)
    return say("flaws.at", place=edit.id, problem=error_message(error))


def _lines_of(message: LocalizedText) -> tuple[LocalizedText, ...]:
    lines = message.fields["lines"] if isinstance(message, Sentence) and message.code == "checks.lines" else None
    return lines if isinstance(lines, tuple) else (message,)


def _warning(message: LocalizedText) -> Text:
    if isinstance(message, Sentence):
        return message_text(message, "warning")
    return plain_text(mask_secrets(message), "warning")


def _is_lasting(note: Text, edits: Edits) -> bool:
    """Return whether a note on a draft still applies after `edits`, and is not one that the checks make again."""
    message = note.localized_text
    if isinstance(message, Sentence) and message.code in ("forms.outer-space", "forms.restores-secret"):
        return not any(
            edit.id == message.fields["name"]
            and (edit.do == "delete" or message.fields["field"] in (*edit.parameters, *edit.meta))
            for edit in edits.edits
        )
    return note.level == "notice"


def _require_current_version(current: Cib, edits: Edits) -> None:
    if not edits.version and any(edit.do != "create" for edit in edits.edits):
        raise CommandRefused(ExitCode.DATAERR, say("forms.no-version"))
    if edits.version and edits.version != configuration_version(current):
        raise CommandRefused(ExitCode.OLD, say("forms.outdated", old=edits.version, new=configuration_version(current)))


def _refuse_deleting_running(context: PlanContext, current: Cib, target: Cib) -> None:
    names = [primitive.get("id", "") for primitive in current.configuration.iterfind("resources//primitive")]
    deleted_names = [name for name in names if target.find_configured(name) is None]
    if deleted_names:
        cluster = build_snapshot(context.full_status, context.now).cluster
        for name in deleted_names:
            if running_nodes(cluster, name):
                raise CommandRefused(ExitCode.UNSAFE, say("forms.still-runs", name=name))


def _new_findings(current: Cib, target: Cib, registry: AgentRegistry, now: int) -> list[ConfigFinding]:
    """Return the findings that the edits cause.

    Earlier findings do not block a change: a form can fix only one object at a time, and a reference to something that
    ACLs hide looks like an error.
    """
    from quorate.tools.shell.checks import check_configuration
    from quorate.tools.shell.cloned_addresses import check_addresses

    old_objects = {(obj.keyword, obj.id): obj for obj in objects(current.configuration)}
    changed, replaced = [], []
    for obj in objects(target.configuration):
        old_object = old_objects.get((obj.keyword, obj.id))
        if old_object is None:
            changed.append(obj)
        elif etree.tostring(old_object.element, with_tail=False) != etree.tostring(obj.element, with_tail=False):
            changed.append(obj)
            replaced.append(old_object)
    findings = [*check_configuration(target, changed, registry, now), *check_addresses(current, target, {}, now)]
    old_texts = {finding.text for finding in check_configuration(current, replaced, registry, now)} if findings else ()
    return [finding for finding in findings if finding.text not in old_texts]

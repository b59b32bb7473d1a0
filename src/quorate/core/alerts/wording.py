"""Words the summaries. `desc` is one line, and the field `explanation` has the rest."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from quorate.core.incidents import notices
from quorate.core.incidents.timeline import format_outcome, timeline_steps
from quorate.model.ids import SECOND
from quorate.model.incident_text.summary import format_downtime, format_summary, root_fact
from quorate.model.incidents import Incident
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.text.escaping import escape_one_line
from quorate.model.words import in_words

from .interface import Message

LINES_MAX = 60
LINE_CHARACTERS_MAX = 500


def describe_incident(incident: Incident, task: str, at: int, notes: Sequence[LocalizedText]) -> Message:
    """Return the message that an incident has begun, is lasting, or has ended. `at` is the wall-clock time in ns."""
    at = max(at, incident.last_activity_at)
    cause = root_fact(incident)
    title = say(
        f"protection.{task}",
        id=incident.id,
        cause=notices.format_cause(incident),
        services=format_downtime(incident, at),
    )
    lines = [*format_summary(incident, at), *map(in_words, notes), f"More: quorate explain --incident {incident.id}"]
    if task != "began":
        lines += ["", format_outcome(incident), "", *_format_steps(incident)]
    values = {"task": task, "node": cause.node or next(iter(cause.nodes), ""), "desc": _shorten(in_words(title))}
    values |= {"rsc": cause.resource} if cause.resource else {}
    return Message("incident", values, notices.list_alert_fields(incident, at) | {"explanation": _join(lines)})


def describe_protection(task: str, sentences: Sequence[Sentence], node: str) -> Message:
    """Return the message that protection is lost or restored."""
    more = say("protection.more", count=len(sentences) - 1) if sentences[1:] else ""
    title = say(f"protection.{task}", first=sentences[0], more=more)
    values = {"task": task, "node": node, "desc": _shorten(in_words(title))}
    return Message("protection", values, {"explanation": _join(map(in_words, sentences))} if more else {})


def _format_steps(incident: Incident) -> Iterator[str]:
    for at, text, output in timeline_steps(incident):
        yield f"{(at - incident.started_at) / SECOND:+.1f} s: {text}"
        yield from (f"output: {line}" for line in output)


def _shorten(text: str) -> str:
    line = escape_one_line(text)
    return line if len(line) <= LINE_CHARACTERS_MAX else f"{line[: LINE_CHARACTERS_MAX - 3]}..."


def _join(lines: Iterable[str]) -> str:
    kept = [_shorten(line) for line in lines]
    if (omitted_count := len(kept) - LINES_MAX) > 0:
        kept[LINES_MAX:] = [in_words(say("protection.more", count=omitted_count)).strip()]
    return "\n".join(kept)

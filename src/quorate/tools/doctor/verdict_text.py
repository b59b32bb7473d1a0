"""Formats the doctor's verdict on a failover, as the first part of its report or as JSON."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from quorate.diagnosis.doctor import Finding, explanation_of
from quorate.diagnosis.doctor.drills import READINESS_CODES
from quorate.diagnosis.doctor.failover_verdict import FailoverVerdict, Overlap
from quorate.diagnosis.doctor.verdict_gaps import Effect, Gap
from quorate.diagnosis.doctor.verdict_sentences import VerdictParagraph, arrange_verdict, describe_service
from quorate.model.masking.masks import mask_commands
from quorate.model.sentences import LocalizedText, say
from quorate.model.state.failover_verdict import FailoverAnswer
from quorate.model.words import in_words
from quorate.model.words.english import format_short_list

from ..command_line.terminal import wrap_paragraph

SHOWN_GAPS_MAX = 6  # For each service. `quorate drill --check` can find dozens of differences.
_REPEATED_LINES_MAX = 2  # A longer remedy is only given with its finding.
_HEADINGS = {FailoverAnswer.NOT_READY: "NOT READY", FailoverAnswer.UNKNOWN: "UNKNOWN", FailoverAnswer.READY: "READY"}
_LABELS = {Effect.BLOCKS: "Blocked", Effect.TWICE: "Twice", Effect.DOUBT: "In doubt", Effect.CAVEAT: "Note"}


def format_failover(verdict: FailoverVerdict, findings: Sequence[Finding], width: int) -> list[str]:
    """Return the lines of the verdict. `findings` are those that the report lists after it."""
    if not verdict.services and not verdict.is_unprotected:
        return []
    lines = [in_words(say("verdict.question"))]
    if verdict.is_unprotected:
        lines += wrap_paragraph(_sentence(say("verdict.unprotected")), width, "  ")
    shown_findings: list[Finding] = []
    for paragraph in arrange_verdict(verdict):
        heading = format_heading(paragraph)
        lines += wrap_paragraph(f"{heading}: {', '.join(paragraph.services)}", width, "  ")
        lines += wrap_paragraph(" ".join(map(_sentence, paragraph.sentences)), width, "     ")
        for gap in paragraph.gaps[:SHOWN_GAPS_MAX]:
            if gap.finding in shown_findings:
                lines.append(f"     {_LABELS[gap.effect]} ({gap.finding.code}): as above.")
            else:
                lines += _format_gap(gap, width, is_listed=gap.finding in findings)
                shown_findings.append(gap.finding)
        if (hidden_count := len(paragraph.gaps) - SHOWN_GAPS_MAX) > 0:
            lines.append(f"     `quorate doctor --json` lists {hidden_count} more.")
    if verdict.coverage is not None:
        lines += wrap_paragraph(_sentence(say("verdict.coverage", what=verdict.coverage)), width, "  ")
    return [*lines, ""]


def format_heading(paragraph: VerdictParagraph) -> str:
    answer = "AT RISK" if paragraph.is_at_risk else _HEADINGS[paragraph.answer]
    return answer + (", COULD RUN TWICE" if paragraph.may_run_twice else "")


def format_brief_failover(verdict: FailoverVerdict) -> list[str]:
    """Return a sentence that names the services which are not ready or could run twice, if there are any."""
    blocked = tuple(entry.service for entry in verdict.services if entry.answer is FailoverAnswer.NOT_READY)
    twice = tuple(entry.service for entry in verdict.services if entry.overlap is Overlap.POSSIBLE)
    parts = [f"Failover is {in_words(say('verdict.line-not-ready', names=blocked))}"] if blocked else []
    return [*parts, *([f"{format_short_list(twice)} could run twice"] if twice else [])]


def _format_gap(gap: Gap, width: int, *, is_listed: bool) -> list[str]:
    finding, label = gap.finding, f"{_LABELS[gap.effect]} ({gap.finding.code})"
    remedy, commands = in_words(finding.remedy), finding.remedy_lines
    if is_listed and gap.effect is not Effect.BLOCKS and finding.code not in READINESS_CODES:
        text = f"{label}: {in_words(explanation_of(finding.code))}."  # The finding has the details.
    else:
        text = f"{label}: {_sentence(finding.problem)}"
    if not is_listed or finding.code in READINESS_CODES:
        commands = tuple(line for line in commands if line not in remedy)
        text += f" {_sentence(remedy, ':' if commands else '.')}"
    elif 0 < len(commands) <= _REPEATED_LINES_MAX and gap.effect is not Effect.CAVEAT:
        text += " Read its finding below, and then:"
    else:
        text, commands = f"{text} Its finding below says what to do.", ()
    return [*wrap_paragraph(text, width, "     ", finding.remedy_lines), *(f"       {line}" for line in commands)]


def _sentence(message: LocalizedText, end: str = ".") -> str:
    text = in_words(message).rstrip()
    return text if text.endswith((".", ":")) else text + end


def failover_as_dict(verdict: FailoverVerdict) -> dict[str, Any]:
    return {
        "unprotected": verdict.is_unprotected,
        "compared": None if verdict.coverage is None else in_words(verdict.coverage),
        "services": [
            {
                "service": service.service,
                "answer": service.answer.value,
                "at_risk": service.is_at_risk,
                "lost_node": service.takeover.lost_node if service.takeover is not None else None,
                "targets": service.takeover.target_nodes if service.takeover is not None else (),
                "estimate_ms": service.outage_ms,
                "twice": service.overlap.value,
                "text": " ".join(map(_sentence, describe_service(service))),
                "gaps": list(map(_gap_as_dict, service.gaps)),
            }
            for service in verdict.services
        ],
    }


def _gap_as_dict(gap: Gap) -> dict[str, Any]:
    return {
        "effect": gap.effect.name.lower(),
        "code": gap.finding.code,
        "what": mask_commands(in_words(gap.finding.problem)),
        "remedy": mask_commands(in_words(gap.finding.remedy)),
        "lines": list(map(mask_commands, gap.finding.remedy_lines)),
    }

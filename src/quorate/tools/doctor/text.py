"""Formats the findings of `quorate doctor` as a report, as JSON or as one line, and derives the exit code."""

from __future__ import annotations

import json
from collections import Counter
from typing import Any

from msgspec.structs import replace

from quorate.diagnosis.doctor import (
    UNKNOWN_STATE_CODES,
    DoctorDiagnosis,
    Finding,
    Severity,
    format_point,
    format_unmeasured,
)
from quorate.diagnosis.doctor.failover_verdict import NO_VERDICT, FailoverVerdict
from quorate.model.masking.masks import mask_commands
from quorate.model.text.escaping import escape_one_line
from quorate.model.words import in_words
from quorate.model.words.english import format_short_list

from ..command_line.terminal import BOLD, BOLD_RED, GREEN, YELLOW, make_colour_rule, wrap_paragraph
from .gathering import GatheredFacts
from .verdict_text import failover_as_dict, format_failover

REPORT_WIDTH = 100
EXIT_SOUND, EXIT_WARNING, EXIT_UNSAFE, EXIT_UNKNOWN = 0, 1, 2, 3  # exit codes, by the convention of monitoring plugins
_DOWN = "DOWN"
# How the summary words an outage, by the code of its point. Any other service is "down".
_OUTAGE_STATES = {"stuck": "blocked", **dict.fromkeys((*UNKNOWN_STATE_CODES, "down-here"), "down or unreachable")}
_HEADINGS = {
    Severity.BROKEN: "CANNOT RUN",
    Severity.UNSAFE: "UNSAFE",
    Severity.WARNING: "warning",
    Severity.ADVICE: "advice",
}
COLOURS = (
    make_colour_rule(r"^(?:CANNOT RUN|DOWN|UNSAFE)(?=  )", BOLD_RED),
    make_colour_rule(r"^warning(?=  )", YELLOW),
    make_colour_rule(r"^advice(?=  )", BOLD),
    make_colour_rule(r"^(?:NOT SAFE:|UNKNOWN:|!! ).*", BOLD_RED),
    make_colour_rule(r"^USABLE:.*", YELLOW),
    make_colour_rule(r"^SOUND:.*", GREEN),
    make_colour_rule(r"^  (?:NOT READY|\w+, COULD RUN TWICE).*", BOLD_RED),
    make_colour_rule(r"^  UNKNOWN: .*", YELLOW),
    make_colour_rule(r"^  READY: .*", GREEN),
    make_colour_rule(r"^(?: {4}| {7})(\S.*)", BOLD),  # a command to copy
)


def exit_code(diagnosis: DoctorDiagnosis, gathered: GatheredFacts) -> int:
    """Return the exit code. An unsafe finding takes precedence, then an incomplete check, then warnings.

    Transient findings (such as a service that is starting) and states that the operator intended do not count, because
    they are no reason to alert anybody.
    """
    worst_severity = max(
        (finding.severity for finding in diagnosis.findings if not (finding.is_transient or finding.is_intended)),
        default=None,
    )
    if worst_severity is not None and worst_severity >= Severity.UNSAFE:
        return EXIT_UNSAFE
    return EXIT_UNKNOWN if gathered.uninspected else EXIT_SOUND if worst_severity is None else EXIT_WARNING


def format_verdict(diagnosis: DoctorDiagnosis, gathered: GatheredFacts) -> str:
    """Return the one-line summary of a diagnosis."""
    counts = Counter(
        finding.severity
        for finding in diagnosis.findings
        if not (finding.is_down or finding.is_transient or finding.is_intended)
    )
    parts = []
    names_by_state: dict[str, dict[str, None]] = {}
    for point in diagnosis.outages:
        names_by_state.setdefault(_OUTAGE_STATES.get(point.code, "down"), {}).update(dict.fromkeys(point.services))
    for state, services in names_by_state.items():
        subject = format_short_list(tuple(services)) if services else "all services"
        parts.append(f"{subject} {'is' if len(services) == 1 else 'are'} {state}")
    down_findings = [finding for finding in diagnosis.findings if finding.is_down]
    parts += [
        f"{in_words(finding.location)} runs twice" for finding in down_findings if finding.code == "service-twice"
    ]
    if down_findings and not parts:
        parts.append("the cluster cannot start services")
    if counts[Severity.BROKEN]:
        parts.append(f"{_format_count(counts[Severity.BROKEN], 'thing keeps', 'things keep')} this node from running")
    if counts[Severity.UNSAFE]:
        parts.append(f"{_format_count(counts[Severity.UNSAFE], 'thing is', 'things are')} unsafe")
    if down_findings:  # Lesser findings would only distract from an outage.
        return f"NOT SAFE: {', '.join(parts)}"
    if counts[Severity.WARNING]:
        parts.append(_format_count(counts[Severity.WARNING], "warning", "warnings"))
    if counts[Severity.ADVICE]:
        parts.append(_format_count(counts[Severity.ADVICE], "piece of advice", "pieces of advice"))
    if transient_count := sum(finding.is_transient for finding in diagnosis.findings):
        parts += [
            *([] if parts else ["nothing is missing"]),
            _format_count(transient_count, "thing is under way", "things are under way"),
        ]
    if intended_count := sum(finding.is_intended and not finding.is_suggestion for finding in diagnosis.findings):
        parts += [
            *([] if parts else ["nothing is missing"]),
            _format_count(intended_count, "thing to know", "things to know"),
        ]
    if diagnosis.accepted_findings:
        parts.append(f"{len(diagnosis.accepted_findings)} accepted")
    if gathered.uninspected:
        parts.append("not everything could be inspected")
    if gathered.unchecked:
        parts.append(f"{_format_count(len(gathered.unchecked), 'thing was', 'things were')} not checked")
    if gathered.unmeasured:
        names = (*gathered.unmeasured.service_names, *gathered.unmeasured.nodes)
        parts.append(f"the memory of {format_short_list(names)} is not measured")
    code = exit_code(diagnosis, gathered)
    heading = {EXIT_SOUND: "SOUND", EXIT_WARNING: "USABLE", EXIT_UNSAFE: "NOT SAFE", EXIT_UNKNOWN: "UNKNOWN"}[code]
    verdict = f"{heading}: {', '.join(parts) or 'nothing is missing'}"
    if diagnosis.harmless_services and code in (EXIT_SOUND, EXIT_WARNING):
        verdict += f"; safe for these services (overlap=harmless): {format_short_list(diagnosis.harmless_services)}"
    return verdict


def format_outages(diagnosis: DoctorDiagnosis, gathered: GatheredFacts) -> list[str]:
    """Return a line for each outage, with its age and cause. The next step is left to the findings."""
    return [in_words(format_point(replace(point, next_step=""), gathered.facts.now)) for point in diagnosis.outages]


def _format_count(count: int, singular: str, plural: str) -> str:
    return f"{count} {singular if count == 1 else plural}"


def format_report(
    diagnosis: DoctorDiagnosis,
    gathered: GatheredFacts,
    width: int = REPORT_WIDTH,
    failover: FailoverVerdict = NO_VERDICT,
) -> str:
    settings = gathered.facts.settings
    lines = [f"!! {line}" for line in format_outages(diagnosis, gathered)]
    lines += format_failover(failover, diagnosis.findings, width)
    lines.append(f"{settings.node} of cluster {settings.cluster}. Looked at: {gathered.sources}.")
    for finding in diagnosis.findings:
        lines += _format_consequence(finding, width) if finding.caused_by else ["", *_format_finding(finding, width)]
    lines.append("")
    for finding, reason in diagnosis.accepted_findings:
        lines.append(f"accepted  {finding.code} ({in_words(finding.location)}): {reason}")
    lines += [f"not seen  {item}" for item in gathered.uninspected]
    lines += [f"not checked  {escape_one_line(item)}" for item in gathered.unchecked]
    lines += [f"not measured  {item}" for item in format_unmeasured(gathered.unmeasured)]
    if diagnosis.accepted_findings or gathered.uninspected or gathered.unchecked or gathered.unmeasured:
        lines.append("")
    if any(not finding.is_intended for finding in diagnosis.findings):
        lines.append(_next_step(diagnosis, gathered))
    return "\n".join([*lines, format_verdict(diagnosis, gathered)])


def _next_step(diagnosis: DoctorDiagnosis, gathered: GatheredFacts) -> str:
    if diagnosis.worst_severity is Severity.BROKEN:
        return "Next: fix what keeps this node from running, then run `quorate doctor` again."
    if gathered.is_stopped:
        return "Next: start every node (`systemctl enable --now quorate`; without systemd `quorate run`), then run `quorate doctor` again."
    return "Next: fix the first finding above, then run `quorate doctor` again."


def _format_finding(finding: Finding, width: int) -> list[str]:
    remedy = in_words(finding.remedy)
    # do not repeat lines that the remedy already contains
    lines = [line for line in finding.remedy_lines if line not in remedy]
    return [
        f"{_DOWN if finding.is_down else _HEADINGS[finding.severity]}  {finding.code}  [{in_words(finding.location)}]",
        *wrap_paragraph(_punctuate(in_words(finding.problem)), width, "  "),
        *wrap_paragraph("To do: " + _punctuate(remedy, ":" if lines else "."), width, "  ", finding.remedy_lines),
        *(f"    {line}" for line in lines),  # never wrapped, so that they can be copied
    ]


def _format_consequence(finding: Finding, width: int) -> list[str]:
    """Return a finding that is folded under its root cause. Its own remedy would lead the wrong way."""
    return wrap_paragraph(f"Related ({finding.code}): {_punctuate(in_words(finding.problem))}", width, "  ")


def _punctuate(sentence: str, end: str = ".") -> str:
    sentence = sentence.rstrip()
    return sentence if sentence.endswith((".", ":")) else sentence + end


def format_json(diagnosis: DoctorDiagnosis, gathered: GatheredFacts, failover: FailoverVerdict = NO_VERDICT) -> str:
    settings = gathered.facts.settings
    report = {
        "verdict": format_verdict(diagnosis, gathered),
        "exit_code": exit_code(diagnosis, gathered),
        "cluster": settings.cluster,
        "node": settings.node,
        "running": gathered.facts.running_cluster is not None,
        "failover": failover_as_dict(failover),
        "findings": [_finding_as_dict(finding) for finding in diagnosis.findings],
        "accepted": [
            {**_finding_as_dict(finding), "reason": mask_commands(reason)}
            for finding, reason in diagnosis.accepted_findings
        ],
        "unseen": list(map(mask_commands, gathered.uninspected)),
        "not_checked": list(map(mask_commands, gathered.unchecked)),
        "not_measured": gathered.unmeasured.to_dict(),
    }
    return json.dumps(report, indent=2)


def _finding_as_dict(finding: Finding) -> dict[str, Any]:
    return {
        "code": finding.code,
        "severity": finding.severity.name.lower(),
        "what": mask_commands(in_words(finding.problem)),
        "where": mask_commands(in_words(finding.location)),
        "remedy": mask_commands(in_words(finding.remedy)),
        "lines": list(map(mask_commands, finding.remedy_lines)),
        "caused_by": finding.caused_by or None,
    }

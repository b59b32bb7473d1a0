"""The doctor's findings in the web console: their own page, their section of the overview, and their effect on its
headline.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.messages.doctor_report import (
    DoctorReport,
    ReportedFailover,
    ReportedFinding,
    SeverityName,
    Translations,
)
from quorate.model.sentences import Sentence, say
from quorate.model.state.failover_verdict import FailoverAnswer

from ..reading.texts import message_text
from ..values import Level, Text
from ..web.elements import Child, Element, element, with_commands
from ..web.page import ENGLISH
from . import paths
from .document import PageView, hidden_fields, page_document, section, status_row
from .language import Localizer
from .marks import icon

# With working fencing, the loss of the only heartbeat link costs a failover, like the loss of a node. Fencing that is
# missing, broken or untested has findings of its own.
_SINGLE_LINK_WARNING = ("one-path", "warning")
_SEVERITIES: Mapping[SeverityName, tuple[Level, str]] = {
    "down": ("error", "forms.severity-down"),
    "broken": ("error", "forms.severity-broken"),
    "unsafe": ("error", "forms.severity-unsafe"),
    "warning": ("warning", "forms.severity-warning"),
    "advice": ("notice", "forms.severity-advice"),
}
_ANSWER_LEVELS: Mapping[FailoverAnswer, Level] = {
    FailoverAnswer.NOT_READY: "error",
    FailoverAnswer.UNKNOWN: "warning",
    FailoverAnswer.READY: "ok",
}
_FoldedFinding = tuple[ReportedFinding, list[ReportedFinding]]  # A root cause and its consequences.


def qualify_verdict(verdict: Text, report: DoctorReport | None) -> Text:
    """Return the headline of the overview. It says that all is well only if the doctor agrees."""
    message = verdict.localized_text
    if not isinstance(message, Sentence) or (verdict.level != "ok" and message.code != "verdict.failover-unknown"):
        return verdict
    state = Sentence("forms.running", message.fields) if message.code == "cluster.well" else message
    if report is None:
        return message_text(state, "notice")
    problems = {(finding.code, finding.severity) for finding in report.findings if finding.severity != "advice"}
    if problems - {_SINGLE_LINK_WARNING} or (problems and report.accepted):
        return message_text(say("forms.doctor-objects", state=state, count=len(_root_problems(report))), "warning")
    is_ready = all(entry.answer is FailoverAnswer.READY and not entry.may_run_twice for entry in report.failover)
    if report.uninspected or not is_ready or verdict.level != "ok":
        return message_text(state, "notice")
    return message_text(state, "ok") if problems else verdict


def _root_problems(report: DoctorReport) -> list[ReportedFinding]:
    return [
        root
        for root, consequences in _fold(report.findings)
        if any(finding.severity != "advice" for finding in (root, *consequences))
    ]


def doctor_section(view: PageView, report: DoctorReport | None) -> Element:
    """Return one row that leads to the findings. It quotes the first problem, unless the headline reports one."""
    i18n = view.i18n
    if report is None or not report.findings:
        row = status_row("off", _format_no_findings(i18n, report), href=paths.DOCTOR)
    else:
        severities = {finding.severity for finding in report.findings}
        level = next(level for severity, (level, _) in _SEVERITIES.items() if severity in severities)
        problems = _root_problems(report) if view.status.verdict.level in ("ok", "notice") else []
        lines = [_localize(i18n, root.problem) for root in problems[:1]]
        lines.append(i18n("forms.doctor-all", count=len(_fold(report.findings))))
        row = status_row(level, *lines, href=paths.DOCTOR)
    return section(i18n("forms.doctor"), element("ul", row, class_="rows"), name="doctor", class_="quiet")


def doctor_page(view: PageView, report: DoctorReport) -> Element:
    i18n = view.i18n
    cards = [_finding_card(i18n, root, consequences) for root, consequences in _fold(report.findings)]
    about = i18n("forms.about-doctor", node=view.status.node, at=i18n.format_time(report.at))
    lists = (
        ("uninspected", i18n("forms.doctor-uninspected"), [*report.uninspected, *report.unmeasured]),
        ("accepted", i18n("forms.doctor-accepted"), [f"{code}: {reason}" for code, reason in report.accepted]),
    )
    return page_document(
        view,
        i18n("forms.doctor"),
        element("h1", i18n("forms.doctor")),
        element("p", with_commands(about), class_="soft"),
        _failover_section(i18n, report),
        element("ol", cards, class_="history findings") if cards else element("p", _format_no_findings(i18n, report)),
        [
            section(title, [element("p", i18n.english(line), class_="note") for line in lines], name=name)
            for name, title, lines in lists
            if lines
        ],
        _check_form(view) if view.may_act else None,
        auto_update=False,
    )


def _check_form(view: PageView) -> Element:
    submit = element("button", view.i18n("forms.doctor-run"), type="submit", class_="button")
    fields = hidden_fields(view.hidden_fields)
    return element("form", fields, element("p", submit, class_="choices"), method="post", action=paths.DOCTOR)


def _failover_section(i18n: Localizer, report: DoctorReport) -> Element | None:
    if not report.failover and not report.is_unprotected:
        return None
    warning = element("p", element("strong", i18n("verdict.unprotected"))) if report.is_unprotected else None
    cards = [_failover_card(i18n, verdict) for verdict in report.failover]
    coverage = element("p", _localize(i18n, report.coverage), class_="soft") if report.coverage else None
    return section(
        i18n("verdict.question"), warning, element("ol", cards, class_="history findings"), coverage, name="failover"
    )


def _failover_card(i18n: Localizer, verdict: ReportedFailover) -> Element:
    level = "error" if verdict.may_run_twice else _ANSWER_LEVELS[verdict.answer]
    answer = "at-risk" if verdict.is_at_risk else verdict.answer.value
    heading: Child = [icon(level), i18n(f"verdict.answer-{answer}"), " "]
    return element(
        "li",
        element("h3", heading, [[element("code", name), " "] for name in verdict.services]),
        [element("p", _localize(i18n, sentence)) for sentence in verdict.sentences],
        [
            [
                element("p", element("code", gap.code), " ", _localize(i18n, gap.problem)),
                element("p", element("strong", i18n("pages.remedy")), " ", _localize(i18n, gap.remedy)),
                _command_block(gap),
            ]
            for gap in verdict.gaps
        ],
        class_="card",
    )


def _command_block(finding: ReportedFinding) -> Element | None:
    lines = [element("span", f"{line}\n") for line in finding.lines]
    return element("pre", lines, class_="by-line", lang="en") if lines else None


def _format_no_findings(i18n: Localizer, report: DoctorReport | None) -> str:
    if report is None:
        return i18n("forms.doctor-unknown")
    return i18n("forms.doctor-incomplete" if report.uninspected else "forms.doctor-sound")


def _fold(findings: Sequence[ReportedFinding]) -> list[_FoldedFinding]:
    folded: list[_FoldedFinding] = []
    for finding in findings:
        if finding.is_consequence and folded:
            folded[-1][1].append(finding)
        else:
            folded.append((finding, []))
    return folded


def _finding_card(i18n: Localizer, finding: ReportedFinding, consequences: Sequence[ReportedFinding]) -> Element:
    """Return a root cause with its remedy. The remedies of its consequences would lead the wrong way."""
    return element(
        "li",
        element("h2", icon(_SEVERITIES[finding.severity][0]), _heading(i18n, finding)),
        element("p", _localize(i18n, finding.location), class_="soft"),
        element("p", _localize(i18n, finding.problem)),
        element("p", element("strong", i18n("pages.remedy")), " ", _localize(i18n, finding.remedy)),
        _command_block(finding),
        [
            element("p", i18n("forms.as-result", name=other.code), " ", _localize(i18n, other.problem), class_="soft")
            for other in consequences
        ],
        class_="card",
    )


def _heading(i18n: Localizer, finding: ReportedFinding) -> Child:
    return [i18n(_SEVERITIES[finding.severity][1]), " ", element("code", finding.code)]


def _localize(i18n: Localizer, texts: Translations) -> Child:
    return with_commands(texts[i18n.language]) if i18n.language in texts else i18n.english(texts[ENGLISH])

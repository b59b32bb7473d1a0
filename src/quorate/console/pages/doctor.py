"""The doctor's findings in the web console: their own page, their section of the overview, and their effect on its
headline.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.messages.doctor_report import DoctorReport, ReportedFinding, SeverityName, Translations
from quorate.model.sentences import Sentence, say

from ..reading.texts import message_text
from ..values import Level, Text
from ..web.elements import Child, Element, element, with_commands
from ..web.page import ENGLISH
from . import paths
from .document import PageView, back_link, button, page_document, section, status_row
from .language import Localizer
from .marks import icon

OVERVIEW_FINDINGS_MAX = 3
_SEVERITIES: Mapping[SeverityName, tuple[Level, str]] = {
    "down": ("error", "forms.severity-down"),
    "broken": ("error", "forms.severity-broken"),
    "unsafe": ("error", "forms.severity-unsafe"),
    "warning": ("warning", "forms.severity-warning"),
    "advice": ("notice", "forms.severity-advice"),
}
_FoldedFinding = tuple[ReportedFinding, list[ReportedFinding]]  # A root cause and its consequences.


def qualify_verdict(verdict: Text, report: DoctorReport | None) -> Text:
    """Return the headline of the overview. It says that all is well only if the doctor agrees."""
    message = verdict.localized_text
    if verdict.level != "ok" or not isinstance(message, Sentence):
        return verdict
    state = Sentence("forms.running", message.fields) if message.code == "cluster.well" else message
    count = sum(
        any(finding.severity != "advice" for finding in (root, *consequences))
        for root, consequences in (_fold(report.findings) if report else ())
    )
    if count:
        return message_text(say("forms.doctor-objects", state=state, count=count), "warning")
    return message_text(state, "notice") if report is None or report.uninspected else verdict


def doctor_section(view: PageView, report: DoctorReport | None) -> Element:
    i18n = view.i18n
    roots = [root for root, _ in _fold(report.findings)] if report else []
    rows = [
        status_row(
            _SEVERITIES[root.severity][0],
            _heading(i18n, root),
            _localize(i18n, root.location),
            _localize(i18n, root.problem),
        )
        for root in roots[:OVERVIEW_FINDINGS_MAX]
    ]
    label = i18n("forms.doctor-all", count=len(roots)) if roots else i18n("forms.doctor-run")
    return section(
        i18n("forms.doctor"),
        element("ul", rows, class_="rows") if rows else element("p", _format_no_findings(i18n, report), class_="soft"),
        element("p", button(label, paths.DOCTOR), class_="choices"),
        name="doctor",
    )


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
        back_link(i18n, "/"),
        element("h1", i18n("forms.doctor")),
        element("p", with_commands(about), class_="soft"),
        element("ol", cards, class_="history findings") if cards else element("p", _format_no_findings(i18n, report)),
        [
            section(title, [element("p", i18n.english(line), class_="note") for line in lines], name=name)
            for name, title, lines in lists
            if lines
        ],
        element("p", button(i18n("forms.doctor-run"), paths.DOCTOR), class_="choices"),
        auto_update=False,
    )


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
    lines = [element("span", f"{line}\n") for line in finding.lines]
    return element(
        "li",
        element("h2", icon(_SEVERITIES[finding.severity][0]), _heading(i18n, finding)),
        element("p", _localize(i18n, finding.location), class_="soft"),
        element("p", _localize(i18n, finding.problem)),
        element("p", element("strong", i18n("pages.remedy")), " ", _localize(i18n, finding.remedy)),
        element("pre", lines, class_="by-line", lang="en") if lines else None,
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

"""The web console's page of a proof (a simulation of every single fault). It lists what each fault would cause, the
worst first.

A fault's *verdict* is its outcome; "not-played" means that it could not be simulated.

A proof is either of the current configuration or of a *staged change*, an uploaded configuration that is not committed
yet. `proof.change` is the id of that staged change, or "". If the staged change alters a fault's outcome,
`fault.change` is "better" or "worse", and `fault.previous_verdict` is the previous outcome.

"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..values import Fault, Proof, Text
from ..web.elements import Child, Element, element
from . import paths
from .document import PageView, back_link, button, hidden_fields, page_document, section, status_row
from .language import Localizer
from .marks import IconName, icon

_ICONS_BY_VERDICT: Mapping[str, IconName] = {
    "unsafe": "error",
    "all-down": "error",
    "stays-down": "error",
    "at-risk": "warning",
    "outage": "notice",
    "survives": "ok",
    "not-played": "off",
}
_VERDICT_MESSAGES: Mapping[str, str] = {
    "unsafe": "pages.end-unsafe",
    "all-down": "pages.end-all-down",
    "stays-down": "pages.end-stays-down",
    "at-risk": "pages.end-at-risk",
    "outage": "pages.end-outage",
    "survives": "pages.end-survives",
    "not-played": "pages.end-not-played",
}
SEVERE_VERDICTS = ("unsafe", "all-down", "stays-down")
HEADLINE_FAULTS_MAX = 3  # The most faults that a headline names.


def proof_page(view: PageView, change_id: str, proof: Proof | None) -> Element:
    """Return the page of a proof. `change_id` is the id of the staged change, or "" for the current configuration."""
    i18n = view.i18n
    return page_document(
        view,
        i18n("pages.proof"),
        back_link(i18n, paths.change(change_id), i18n("pages.back")) if change_id else None,
        element(
            "section",
            icon(_proof_icon(proof)),
            element("h1", headline(i18n, proof)),
            _summary(i18n, proof),
            class_="verdict plain",
        ),
        _start_proof_form(view, change_id, proof)
        if view.may_act and (proof is None or proof.state != "running")
        else None,
        _fault_sections(view, proof) if proof is not None and proof.state == "done" else None,
    )


def headline(i18n: Localizer, proof: Proof | None) -> str:
    """Return the result in one sentence, or the page's title if there is no result yet."""
    if proof is None or proof.state != "done":
        return i18n("pages.proof")
    if bad_count := sum(_is_bad(proof, fault) for fault in proof.faults):
        return i18n("pages.proof-worse" if proof.change else "pages.proof-grave", count=bad_count)
    if unsimulated_faults := [
        i18n.plain(Text(text=fault.text, localized_text=fault.localized_text))
        for fault in proof.faults
        if fault.verdict == "not-played"
    ]:
        return i18n(
            "pages.proof-without",
            names=", ".join(
                [
                    *unsimulated_faults[:HEADLINE_FAULTS_MAX],
                    *(["..."] if unsimulated_faults[HEADLINE_FAULTS_MAX:] else []),
                ]
            ),
        )
    if proof.change:
        return i18n(
            "pages.proof-better" if any(fault.change == "better" for fault in proof.faults) else "pages.proof-same"
        )
    return i18n("pages.proof-good")


def _is_bad(proof: Proof, fault: Fault) -> bool:
    return fault.change == "worse" if proof.change else fault.verdict in SEVERE_VERDICTS


def _proof_icon(proof: Proof | None) -> IconName:
    if proof is None or proof.state != "done":
        return "notice" if proof is None else "busy" if proof.state == "running" else "warning"
    has_problems = bool(proof.fencing_problems) or any(
        _is_bad(proof, fault) or fault.verdict == "not-played" for fault in proof.faults
    )
    return "warning" if has_problems else "ok"


def _summary(i18n: Localizer, proof: Proof | None) -> Child:
    if proof is None:
        return element("p", i18n("pages.proof-about"))
    if proof.state == "running":
        return element("p", i18n("pages.proof-runs", at=i18n.format_time(proof.began_at)))
    if proof.state == "failed":
        return element("p", i18n.text(Text(text=proof.problem, localized_text=proof.localized_problem)))
    stale_note = element("p", i18n("pages.proof-old"), class_="soft") if proof.is_stale else None
    summary = i18n("pages.proof-at", at=i18n.format_time(proof.ended_at or proof.began_at), count=len(proof.faults))
    not_simulated_text = ", ".join(proof.not_simulated)
    return [
        stale_note,
        [element("p", i18n("pages.proof-powerless"), " ", i18n.english(warning)) for warning in proof.fencing_problems],
        # the cluster is in maintenance mode, and was simulated as if it were not
        element("p", i18n("pages.proof-maintained")) if proof.is_maintained else None,
        element("p", summary, class_="soft"),
        element("p", i18n("pages.proof-without", names=not_simulated_text)) if not_simulated_text else None,
    ]


def _start_proof_form(view: PageView, change_id: str, proof: Proof | None) -> Element:
    text = view.i18n("pages.do-prove" if proof is None else "pages.do-prove-again")
    return element(
        "form",
        hidden_fields({"change": change_id, **view.hidden_fields}),
        element(
            "p",
            element("button", text, type="submit", class_="button main" if proof is None else "button"),
            class_="choices",
        ),
        method="post",
        action=paths.proof(),
    )


def _fault_sections(view: PageView, proof: Proof) -> list[Element]:
    order = list(_ICONS_BY_VERDICT)
    faults = sorted(
        proof.faults,
        key=lambda fault: (fault.change != "worse", not fault.change, order.index(fault.verdict), -fault.seconds),
    )
    prominent_faults = [
        fault
        for fault in faults
        if fault.change or (not proof.change and fault.verdict not in ("survives", "not-played"))
    ]
    collapsed_faults = [fault for fault in faults if fault not in prominent_faults]
    return [
        *(
            [section(view.i18n("pages.faults"), _fault_list(view, prominent_faults), name="faults")]
            if prominent_faults
            else []
        ),
        *(
            [
                element(
                    "details",
                    element("summary", view.i18n("pages.more-faults", count=len(collapsed_faults))),
                    _fault_list(view, collapsed_faults),
                )
            ]
            if collapsed_faults
            else []
        ),
    ]


def _fault_list(view: PageView, faults: Sequence[Fault]) -> Element:
    return element("ul", [_fault_row(view, fault) for fault in faults], class_="rows")


def _fault_row(view: PageView, fault: Fault) -> Element:
    i18n = view.i18n
    outcome = i18n(_VERDICT_MESSAGES[fault.verdict], span=i18n.format_duration(fault.seconds))
    if fault.change:
        outcome = i18n(
            "pages.worse" if fault.change == "worse" else "pages.better",
            end=outcome,
            was=_format_previous_outcome(i18n, fault.previous_verdict),
        )
    remedy = [element("code", line) for line in fault.remedy]
    return status_row(
        _ICONS_BY_VERDICT[fault.verdict],
        i18n.text(Text(text=fault.text, localized_text=fault.localized_text)),
        outcome,
        i18n.text(Text(text=fault.why, localized_text=fault.localized_why)) if fault.why else None,
        [i18n("pages.remedy"), " ", remedy] if remedy else None,
    )


def _format_previous_outcome(i18n: Localizer, previous: str) -> str:
    """Translate the outcome that a fault had before the change. `previous` is a verdict in capitals, or the downtime of
    the services.
    """
    code = _VERDICT_MESSAGES.get(previous.lower().replace(" ", "-"))
    return i18n(code) if code else previous


def proof_paragraph(view: PageView, change_id: str, proof: Proof | None) -> Element:
    """Return the paragraph about the proof for the page of a staged change."""
    i18n = view.i18n
    is_done = proof is not None and proof.state == "done" and not proof.is_stale
    return element(
        "p",
        element("span", headline(i18n, proof), class_="soft") if is_done else None,
        button(i18n("pages.proof"), paths.proof(change_id)),
        class_="choices",
    )

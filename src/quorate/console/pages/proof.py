"""The page of a proof (a simulation of every single fault). It lists what each fault would cause, the worst first."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..values import Fault, Proof, Text
from ..web.elements import Child, Element, element
from . import paths
from .document import PageView, back, button, document, hidden_fields, row, section
from .language import Words
from .marks import Mark, picture

_MARKS: Mapping[str, Mark] = {
    "unsafe": "error",
    "all-down": "error",
    "stays-down": "error",
    "at-risk": "warning",
    "outage": "notice",
    "survives": "ok",
    "not-played": "off",
}
_ENDS: Mapping[str, str] = {
    "unsafe": "pages.end-unsafe",
    "all-down": "pages.end-all-down",
    "stays-down": "pages.end-stays-down",
    "at-risk": "pages.end-at-risk",
    "outage": "pages.end-outage",
    "survives": "pages.end-survives",
    "not-played": "pages.end-not-played",
}
GRAVE = ("unsafe", "all-down", "stays-down")
NAMED_MAX = 3  # The most faults that a headline names.


def proof(view: PageView, change: str, found: Proof | None) -> Element:
    """Return the page of a proof. `change` is the id of the staged change, or "" for the current configuration."""
    words = view.words
    return document(
        view,
        words("pages.proof"),
        back(words, paths.change(change), words("pages.back")) if change else back(words, "/"),
        element(
            "section",
            picture(_mark(found)),
            element("h1", headline(words, found)),
            _below(words, found),
            class_="verdict plain",
        ),
        _form(view, change, found) if view.may_act and (found is None or found.state != "running") else None,
        _faults(view, found) if found is not None and found.state == "done" else None,
    )


def headline(words: Words, found: Proof | None) -> str:
    """Return the result in one sentence or, if there is no result yet, the page's title question."""
    if found is None or found.state != "done":
        return words("pages.proof")
    if bad := sum(_is_bad(found, each) for each in found.faults):
        return words("pages.proof-worse" if found.change else "pages.proof-grave", count=bad)
    if unknown := [
        words.plain(Text(text=each.text, said=each.said)) for each in found.faults if each.verdict == "not-played"
    ]:
        return words(
            "pages.proof-without", names=", ".join([*unknown[:NAMED_MAX], *(["..."] if unknown[NAMED_MAX:] else [])])
        )
    if found.change:
        return words(
            "pages.proof-better" if any(each.change == "better" for each in found.faults) else "pages.proof-same"
        )
    return words("pages.proof-good")


def _is_bad(found: Proof, fault: Fault) -> bool:
    return fault.change == "worse" if found.change else fault.verdict in GRAVE


def _mark(found: Proof | None) -> Mark:
    if found is None or found.state != "done":
        return "notice" if found is None else "busy" if found.state == "running" else "warning"
    is_weak = bool(found.powerless) or any(
        _is_bad(found, each) or each.verdict == "not-played" for each in found.faults
    )
    return "warning" if is_weak else "ok"


def _below(words: Words, found: Proof | None) -> Child:
    if found is None:
        return element("p", words("pages.proof-about"))
    if found.state == "running":
        return element("p", words("pages.proof-runs", at=words.moment(found.began_at)))
    if found.state == "failed":
        return element("p", words.text(Text(text=found.problem, said=found.said_problem)))
    old = element("p", words("pages.proof-old"), class_="soft") if found.is_stale else None
    told = words("pages.proof-at", at=words.moment(found.ended_at or found.began_at), count=len(found.faults))
    left_out = ", ".join(found.not_simulated)
    return [
        old,
        [element("p", words("pages.proof-powerless"), " ", words.english(each)) for each in found.powerless],
        element("p", words("pages.proof-maintained")) if found.is_maintained else None,
        element("p", told, class_="soft"),
        element("p", words("pages.proof-without", names=left_out)) if left_out else None,
    ]


def _form(view: PageView, change: str, found: Proof | None) -> Element:
    text = view.words("pages.do-prove" if found is None else "pages.do-prove-again")
    return element(
        "form",
        hidden_fields({"change": change, **view.hidden}),
        element(
            "p",
            element("button", text, type="submit", class_="button main" if found is None else "button"),
            class_="choices",
        ),
        method="post",
        action=paths.proof(),
    )


def _faults(view: PageView, found: Proof) -> list[Element]:
    order = list(_MARKS)
    faults = sorted(
        found.faults,
        key=lambda each: (each.change != "worse", not each.change, order.index(each.verdict), -each.seconds),
    )
    first = [
        each for each in faults if each.change or (not found.change and each.verdict not in ("survives", "not-played"))
    ]
    rest = [each for each in faults if each not in first]
    return [
        *([section(view.words("pages.faults"), _list(view, first), name="faults")] if first else []),
        *(
            [
                element(
                    "details", element("summary", view.words("pages.more-faults", count=len(rest))), _list(view, rest)
                )
            ]
            if rest
            else []
        ),
    ]


def _list(view: PageView, faults: Sequence[Fault]) -> Element:
    return element("ul", [_fault(view, each) for each in faults], class_="rows")


def _fault(view: PageView, fault: Fault) -> Element:
    words = view.words
    end = words(_ENDS[fault.verdict], span=words.span(fault.seconds))
    if fault.change:
        end = words("pages.worse" if fault.change == "worse" else "pages.better", end=end, was=_ended(words, fault.was))
    remedy = [element("code", line) for line in fault.remedy]
    return row(
        _MARKS[fault.verdict],
        words.text(Text(text=fault.text, said=fault.said)),
        end,
        words.text(Text(text=fault.why, said=fault.said_why)) if fault.why else None,
        [words("pages.remedy"), " ", remedy] if remedy else None,
    )


def _ended(words: Words, was: str) -> str:
    """Translate the outcome that a fault had before the change. `previous` is a verdict in capitals, or the downtime of
    the services.
    """
    code = _ENDS.get(was.lower().replace(" ", "-"))
    return words(code) if code else was


def of_change(view: PageView, name: str, found: Proof | None) -> Element:
    """Return the paragraph about the proof for the page of a staged change."""
    words = view.words
    is_done = found is not None and found.state == "done" and not found.is_stale
    return element(
        "p",
        element("span", headline(words, found), class_="soft") if is_done else None,
        button(words("pages.proof"), paths.proof(name)),
        class_="choices",
    )

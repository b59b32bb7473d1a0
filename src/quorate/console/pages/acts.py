"""The pages on which a visitor acts, or decides on a staged change. A page shows what would follow; its
form does exactly that, or nothing.
"""

from __future__ import annotations

import secrets
from collections.abc import Collection, Iterable, Mapping

import msgspec

from ..cluster import Refused
from ..values import (
    Act,
    Answer,
    Change,
    Cleanup,
    Clear,
    ConfirmOff,
    Effects,
    Fence,
    Maintenance,
    Move,
    Run,
    Standby,
    Status,
    Text,
)
from ..web.elements import Child, Element, element
from . import paths
from .document import PageView, back, button, document, hidden_fields
from .language import Words
from .marks import picture

_TYPED = ("fence", "confirm")  # acts that want a word typed; the address of their first page has none


def read_act(kind: str, fields: Mapping[str, str]) -> Act:
    """The act that the fields of a form or an address describe. Raises Refused for what is no act."""
    given = {**({"confirm": ""} if kind in _TYPED else {}), **fields, "act": kind}
    try:
        act: Act = msgspec.convert(given, type=Act, strict=False)
    except msgspec.ValidationError as error:
        raise Refused(400, "bad-act", f"This address says nothing that can be done: {error}") from None
    return act


# What an act is called, and what a person who has never done it should know.


_ANSWERS = {"now": "pages.about-now", "no": "pages.about-no", "off": "pages.about-confirm"}


def _name_of(words: Words, act: Act, status: Status) -> Child:
    """The name of an act, as it stands on the button."""
    match act:
        case Standby(node=node, on=on):
            return words("pages.act-standby" if on else "pages.act-standby-off", node=node)
        case Maintenance():
            return _maintenance(words, act)
        case Move(resource=resource, node=node):
            return (
                words("pages.act-move", resource=resource, node=node)
                if node
                else words("pages.act-move-away", resource=resource)
            )
        case Clear(resource=resource):
            return words("pages.act-clear", resource=resource)
        case Cleanup(resource=resource):
            return words("pages.act-cleanup", resource=resource) if resource else words("pages.act-cleanup-all")
        case Run(resource=resource, on=on):
            return words("pages.act-start" if on else "pages.act-stop", resource=resource)
        case Fence(node=node, action=action):
            return words("pages.act-reboot" if action == "reboot" else "pages.act-off", node=node)
        case ConfirmOff(node=node):
            return words("pages.act-confirm", node=node)
        case Answer(question=question, word=word):
            texts = [
                choice.text
                for each in status.questions
                if each.id == question
                for choice in each.choices
                if choice.word == word
            ]
            return words.text(texts[0]) if texts else word


def _maintenance(words: Words, act: Maintenance) -> str:
    if name := act.node or act.resource:
        return words("pages.act-maintenance" if act.on else "pages.act-maintenance-off", name=name)
    return words("pages.act-maintenance-all" if act.on else "pages.act-maintenance-all-off")


def _about(words: Words, act: Act, status: Status) -> str | None:
    match act:
        case Answer(question=question, word=word) if word in _ANSWERS:
            nodes = [each.node for each in status.questions if each.id == question]
            return words(_ANSWERS[word], node=nodes[0]) if nodes else None
        case Standby(on=True):
            return words("pages.about-standby")
        case Maintenance(on=True):
            return words("pages.about-maintenance")
        case Cleanup():
            return words("pages.about-cleanup")
        case Clear():
            return words("pages.about-clear")
        case Fence(node=node):
            return words("pages.about-fence", node=node)
        case ConfirmOff(node=node):
            return words("pages.about-confirm", node=node)
    return None


def _to_type(act: Act, status: Status) -> str:
    """What a person has to type for it."""
    if isinstance(act, Fence | ConfirmOff):
        return act.node
    if isinstance(act, Answer):
        choices = (
            choice
            for each in status.questions
            if each.id == act.question
            for choice in each.choices
            if choice.word == act.word
        )
        return next((choice.confirm for choice in choices), "")
    return ""


def page_of(act: Act) -> str:
    """Where its subject is shown, before and after."""
    if isinstance(act, Answer):
        return "/"
    resource, node = getattr(act, "resource", ""), getattr(act, "node", "")
    return paths.resource(resource) if resource else paths.node(node) if node else "/"


# What would follow from an act or a staged change: the important first, each step and each line of the configuration on demand.


def effects(view: PageView, found: Effects) -> Element:
    """What stands above the buttons."""
    known = {each.command for each in found.leaves if each.command}  # what it leaves behind, the doctor finds again
    return element(
        "div",
        element("p", view.words.text(found.text), class_="lead"),
        _notes(view, [each for each in found.findings if each.command not in known]),
        _notes(view, found.leaves),
        class_="effects",
    )


def _notes(view: PageView, texts: Iterable[Text]) -> list[Element]:
    return [
        element(
            "p",
            picture(each.level),
            element("span", view.words.text(each), _command(each)),
            class_=f"note {each.level}",
        )
        for each in texts
    ]


def _command(text: Text) -> Child:
    return [" ", element("code", text.command)] if text.command else None


def _particulars(view: PageView, found: Effects) -> list[Element]:
    """What stands below them."""
    words, shown = view.words, []
    if len(found.stopped_s) > 1:
        longest = sorted(found.stopped_s.items(), key=lambda each: -each[1])
        rows = [element("div", element("dt", name), element("dd", words.span(seconds))) for name, seconds in longest]
        shown.append(element("details", element("summary", words("pages.each-away")), element("dl", rows)))
    if found.actions:
        steps = [element("li", words.text(each)) for each in found.actions]
        shown.append(
            element("details", element("summary", words("pages.steps", count=len(steps))), element("ol", steps))
        )
    if found.difference:
        lines = [
            element("span", f"{line}\n", class_={"+": "added", "-": "removed"}.get(line[:1]))
            for line in found.difference
        ]
        shown.append(
            element(
                "details",
                element("summary", words("pages.difference")),
                element("pre", lines, tabindex=0, role="region", aria_label=words("pages.difference")),
            )
        )
    return shown


MINUTES = (0, 60, 480)  # how long a move may bind; 0: until somebody takes it back


def ask(view: PageView, act: Act, found: Effects, refused: Refused | None = None) -> Element:
    """The page that shows the effects of an act and asks whether to do it. `refused`: why the last attempt did nothing."""
    words = view.words
    name = _name_of(words, act, view.status)
    return document(
        view,
        words("pages.ask-title"),
        back(words, page_of(act), words("pages.back")),
        _refusal_note(view, refused) if refused else None,
        element("h1", name, words("pages.ask-behind")),
        element("p", explained, class_="soft") if (explained := _about(words, act, view.status)) else None,
        effects(view, found),
        _how_long(view, act) if isinstance(act, Move) else None,
        element(
            "form",
            hidden_fields(_fields(view, act, found)),
            _typed(view, _to_type(act, view.status)),
            element(
                "p",
                element(
                    "button",
                    name,
                    type="submit",
                    class_=f"button main {'danger' if isinstance(act, Fence) else ''}".strip(),
                ),
                button(words("pages.cancel"), page_of(act)),
                class_="choices",
            ),
            method="post",
            action=paths.act(act).partition("?")[0],
        ),
        element("p", words("pages.nothing-yet"), class_="soft"),
        _particulars(view, found),
        follows=False,
    )


def _refusal_note(view: PageView, refused: Refused) -> Element:
    words = view.words
    text: Child = (
        words("pages.overtaken") if refused.status == 412 else [words("pages.not-done"), " ", words.text(refused.text)]
    )
    return element("p", picture("warning"), element("span", text), class_="note warning", role="alert")


def _fields(view: PageView, act: Act, found: Effects) -> dict[str, str]:
    """The act, bound to what is shown. A form that is sent twice acts once."""
    fields = paths.fields_of(act)
    del fields["act"]
    fields.pop("confirm", None)
    return {**fields, "etag": found.etag, "request": secrets.token_hex(16), **view.hidden}


def _typed(view: PageView, text: str) -> Element | None:
    if not text:
        return None
    return element(
        "p",
        element("label", view.words("pages.type", text=text), for_="confirm"),
        element(
            "input",
            id="confirm",
            name="confirm",
            required=True,
            autocomplete="off",
            autocapitalize="none",
            spellcheck="false",
        ),
        class_="typed",
    )


def _how_long(view: PageView, act: Move) -> Element:
    words = view.words
    choices = [
        element(
            "a",
            words("pages.hours", count=minutes // 60) if minutes else words("pages.until-clear"),
            href=paths.act(msgspec.structs.replace(act, minutes=minutes)),
            aria_current="true" if minutes == act.minutes else None,
        )
        for minutes in MINUTES
    ]
    return element(
        "p", element("span", words("pages.keep-there" if act.node else "pages.keep-away")), choices, class_="either"
    )


COMMIT, DROP = "commit", "drop"


def change(view: PageView, found: Change, refused: Refused | None = None, proof: Element | None = None) -> Element:
    """The page of a staged change. `proof`: what is known of faults with this change."""
    words = view.words
    stale = (
        element("p", picture("warning"), element("span", words("pages.stale")), class_="note warning")
        if found.is_stale
        else None
    )
    return document(
        view,
        f"{words('pages.change')} {found.id}",
        back(words, "/"),
        _refusal_note(view, refused) if refused else stale,
        element("h1", words("pages.change-ask", name=found.id)),
        element("p", words("pages.change-by", user=found.by, at=words.moment(found.created_at)), class_="soft"),
        effects(view, found.effects),
        proof,
        _form(view, found) if view.may_act else None,
        _particulars(view, found.effects),
        follows=False,
    )


def _form(view: PageView, found: Change) -> Element:
    """The form to commit or drop a staged change. A change of an earlier configuration can only be dropped."""
    words = view.words
    fields = {"etag": found.effects.etag, **view.hidden}
    return element(
        "form",
        hidden_fields(fields),
        element(
            "p",
            None
            if found.is_stale
            else element("button", words("pages.commit"), type="submit", name="do", value=COMMIT, class_="button main"),
            element("button", words("pages.drop"), type="submit", name="do", value=DROP, class_="button"),
            class_="choices",
        ),
        method="post",
        action=paths.change(found.id),
    )


# Maintenance that comes from above: it does not end for one service or node alone, so the page offers to end it where it began.


def maintenance_above(status: Status, nodes: Collection[str] = ()) -> Maintenance | None:
    """What ends it. `nodes`: where the service is."""
    if status.is_maintenance:
        return Maintenance(on=False)
    return next(
        (Maintenance(node=node.name, on=False) for node in status.nodes if node.is_maintenance and node.name in nodes),
        None,
    )


def maintenance_explained(view: PageView, act: Maintenance) -> Element:
    words = view.words
    text = words("pages.maintained-node", node=act.node) if act.node else words("pages.maintained-all")
    return element("p", text, class_="soft")


def end_maintenance(view: PageView, act: Maintenance) -> Element:
    return button(_name_of(view.words, act, view.status), paths.act(act))

"""The confirmation pages for actions (standby, move, fence and so on) and for staged changes.

A page shows the predicted effects. Submitting its form either has exactly those effects or does nothing.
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

# Actions that need a typed confirmation, which the URL of their preview page does not have.
_TYPED = ("fence", "confirm")


def read_act(kind: str, fields: Mapping[str, str]) -> Act:
    """Return the action that form fields or query parameters describe. Raises Refused if they describe none."""
    given = {**({"confirm": ""} if kind in _TYPED else {}), **fields, "act": kind}
    try:
        act: Act = msgspec.convert(given, type=Act, strict=False)
    except msgspec.ValidationError as error:
        raise Refused(400, "bad-act", f"This address says nothing that can be done: {error}") from None
    return act


# The label of each action, and an explanation for users who have never executed it.


_ANSWERS = {"now": "pages.about-now", "no": "pages.about-no", "off": "pages.about-confirm"}


def _name_of(words: Words, act: Act, status: Status) -> Child:
    """Return the label of an action's button."""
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
    """Return the text that the user must type to confirm the action, or "" if there is none."""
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
    """Return the URL of the page that shows the action's target. The user returns there after the action, or on
    cancelling it.
    """
    if isinstance(act, Answer):
        return "/"
    resource, node = getattr(act, "resource", ""), getattr(act, "node", "")
    return paths.resource(resource) if resource else paths.node(node) if node else "/"


# The effects of an action or staged change. The summary comes first; the single steps and the configuration diff are
# collapsed.


def effects(view: PageView, found: Effects) -> Element:
    """Return the summary of the effects, which appears above the buttons."""
    # The doctor also reports what the action leaves behind. Show it only once.
    known = {each.command for each in found.leaves if each.command}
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
    """Return the collapsed details of the effects, which appear below the buttons."""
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


MINUTES = (0, 60, 480)  # The lifetimes offered for a move. 0 means until it is cleared.


def ask(view: PageView, act: Act, found: Effects, refused: Refused | None = None) -> Element:
    """Return the page that shows an action's effects and asks for confirmation. `refusal` is why the previous attempt
    was refused.
    """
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
    """Return the hidden form fields: the action, the ETag of the displayed effects, and a key so that a form sent twice
    executes once.
    """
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
    """Return the page of a staged change. `proof` is the paragraph about its fault simulation."""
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
    """Return the form that commits or drops a staged change. A change based on an outdated configuration can only be
    dropped.
    """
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


# Maintenance mode that is inherited from the cluster or a node cannot be ended for a single service or node, so the
# page offers to end it where it was set.


def maintenance_above(status: Status, nodes: Collection[str] = ()) -> Maintenance | None:
    """Return the action that ends inherited maintenance mode, or None if there is none. `nodes` are the nodes that the
    service runs on.
    """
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

"""The page between the wish and the act."""

from __future__ import annotations

import secrets

import msgspec

from ...cluster import Refused
from ...values import Act, Effects, Fence, Move
from ...web.elements import Child, Element, element
from .. import paths
from ..document import View, back, button, document, hidden_fields
from ..marks import picture
from .effects import effects, particulars
from .naming import about, name_of, page_of, to_type

MINUTES = (0, 60, 480)  # how long a move may bind; 0: until somebody takes it back


def ask(view: View, act: Act, found: Effects, refused: Refused | None = None) -> Element:
    """The page that shows the effects of an act and asks whether to do it. `refused`: why the last attempt did nothing."""
    words = view.words
    name = name_of(words, act, view.status)
    return document(
        view,
        words("pages.ask-title"),
        back(words, page_of(act), words("pages.back")),
        refusal_note(view, refused) if refused else None,
        element("h1", name, words("pages.ask-behind")),
        element("p", explained, class_="soft") if (explained := about(words, act, view.status)) else None,
        effects(view, found),
        _how_long(view, act) if isinstance(act, Move) else None,
        element(
            "form",
            hidden_fields(_fields(view, act, found)),
            _typed(view, to_type(act, view.status)),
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
        particulars(view, found),
        follows=False,
    )


def refusal_note(view: View, refused: Refused) -> Element:
    words = view.words
    text: Child = (
        words("pages.overtaken")
        if refused.status == 412
        else [words("pages.not-done"), " ", words.text(refused.text)]
    )
    return element("p", picture("warning"), element("span", text), class_="note warning", role="alert")


def _fields(view: View, act: Act, found: Effects) -> dict[str, str]:
    """The act, bound to what is shown. A form that is sent twice acts once."""
    fields = paths.fields_of(act)
    del fields["act"]
    fields.pop("confirm", None)
    return {**fields, "etag": found.etag, "request": secrets.token_hex(16), **view.hidden}


def _typed(view: View, text: str) -> Element | None:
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


def _how_long(view: View, act: Move) -> Element:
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

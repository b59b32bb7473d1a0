"""A staged change: what it would do, and the two answers to it."""

from __future__ import annotations

from ..cluster import Refused
from ..values import Change
from ..web.elements import Element, element
from . import paths
from .acts.effects import effects, particulars
from .acts.page import refusal_note
from .document import View, back, document, hidden_fields
from .marks import picture

COMMIT, DROP = "commit", "drop"


def change(view: View, found: Change, refused: Refused | None = None, proof: Element | None = None) -> Element:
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
        refusal_note(view, refused) if refused else stale,
        element("h1", words("pages.change-ask", name=found.id)),
        element("p", words("pages.change-by", user=found.by, at=words.moment(found.created_at)), class_="soft"),
        effects(view, found.effects),
        proof,
        _form(view, found) if view.may_act else None,
        particulars(view, found.effects),
        follows=False,
    )


def _form(view: View, found: Change) -> Element:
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

"""Restore secrets that `show` obscured when its output is loaded again, as with `show > FILE` and `load replace FILE`.

An obscured parameter keeps the value that it has in the configuration. If it has none there, the placeholder is taken
literally, and `checks` warns about it. A URL with a masked secret gets the secret back only if the rest of the URL is
unchanged. Otherwise it is refused.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.cib import Cib
from quorate.model.masked_urls import has_masked_url, mask_urls

from ..failure import CommandFailed, Exit
from .language.kinds import Element
from .language.render import HIDDEN_VALUE


def obscured(element: Element) -> list[Element]:
    """Return the name-value pairs below `element` whose value is the placeholder for a secret."""
    return [pair for pair in element.iter("nvpair") if pair.get("value") == HIDDEN_VALUE]


def reveal(configuration: Element, original: Cib) -> None:
    """Replace the obscured values and masked URLs in `configuration` with their values in `original`."""
    for pair in obscured(configuration):
        known = next(
            (each.get("value") for each in _same(pair, original) if each.get("name") == pair.get("name")), None
        )
        if known is not None:
            pair.set("value", known)
    for element in _with_masked_urls(configuration):
        if element.tag == "recipient":
            _reveal_recipients(element, original)
            continue
        values = (
            pair.get("value") or "" for pair in _same(element, original) if pair.get("name") == element.get("name")
        )
        if known := next((value for value in values if mask_urls(value) == element.get("value")), None):
            element.set("value", known)


def refuse_masked_urls(configuration: Element, original: Cib) -> None:
    """Raise CommandFailed if a URL would be stored with a mask in place of its secret.

    A masked URL that `original` already contains is not an error.
    """
    for element in _with_masked_urls(configuration):
        value = element.get("value") or ""
        if all(stored.get("value") != value for stored in _with_masked_urls(original.configuration)):
            problem = f"{mask_urls(value)} has {HIDDEN_VALUE} in place of a secret that is not known for this URL"
            raise CommandFailed(Exit.DATAERR, f"{problem}; give the whole URL")


def _with_masked_urls(root: Element) -> list[Element]:
    return [element for element in root.iter("nvpair", "recipient") if has_masked_url(element.get("value") or "")]


def _reveal_recipients(recipient: Element, original: Cib) -> None:
    """Restore the URLs of those recipients of an alert that have the same masked URL as `recipient`.

    Recipient ids depend on their order, so the recipients are matched by position, and only if their number is
    unchanged.
    """
    alert, shown = recipient.getparent(), recipient.get("value") or ""
    former = None if alert is None else original.configured(alert.get("id") or "")
    if alert is None or former is None:
        return
    given = [element for element in alert.iterfind("recipient") if mask_urls(element.get("value") or "") == shown]
    stored = [
        value for element in former.iterfind("recipient") if mask_urls(value := element.get("value") or "") == shown
    ]
    if len(given) == len(stored):
        for element, value in zip(given, stored, strict=True):
            if element.get("value") == shown:
                element.set("value", value)


def _same(pair: Element, original: Cib) -> Iterator[Element]:
    """Yield the elements of `original` that may hold the value of `pair`.

    First comes the element with the same id, then all pairs in the owner's sets of the same kind. The second step is
    needed because the ids of sets and pairs can change when a text does not spell them out.
    """
    if (same := original.configured(pair.get("id") or "")) is not None:
        yield same
    holder = pair.getparent()
    owner = None if holder is None else holder.getparent()
    if holder is not None and owner is not None and (same := original.configured(owner.get("id") or "")) is not None:
        yield from same.iterfind(f"{holder.tag}/nvpair")

"""Restore secrets that `show` masked when its output is loaded again, as with `show > FILE` and `load replace FILE`.

A masked parameter keeps the value that it has in the configuration. If it has none there, the commit is
refused. A URL or a command with a masked password gets it back
only if the rest of the value is unchanged. Otherwise it is refused.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.cib import Cib
from quorate.model.cib.masks import find_masked_attributes, find_new_masks, owner_id
from quorate.model.masking.masked_urls import has_masked_url
from quorate.model.masking.masks import mask_secrets
from quorate.model.words import in_words

from ..failure import CommandFailed, Exit
from .language.kinds import Element
from .language.render import HIDDEN_VALUE


def masked_pairs(element: Element) -> list[Element]:
    """Return the name-value pairs below `element` whose value is the placeholder for a secret."""
    return [pair for pair in element.iter("nvpair") if pair.get("value") == HIDDEN_VALUE]


def restore_secrets(configuration: Element, original: Cib) -> None:
    """Replace the masked values and masked URLs in `configuration` with their values in `original`."""
    for pair in masked_pairs(configuration):
        secret = next(
            (
                candidate.get("value")
                for candidate in _original_candidates(pair, original)
                if candidate.get("name") == pair.get("name")
            ),
            None,
        )
        if secret is not None:
            pair.set("value", secret)
    for element, attribute in list(find_masked_attributes(configuration)):
        if element.tag == "recipient":
            _restore_recipients(element, original)
            continue
        if element.tag != "nvpair":
            _restore_attribute(element, attribute, original)
            continue
        values = (
            pair.get("value") or ""
            for pair in _original_candidates(element, original)
            if pair.get("name") == element.get("name")
        )
        if secret := next((value for value in values if mask_secrets(value) == element.get("value")), None):
            element.set("value", secret)


def refuse_masks(configuration: Element, original: Cib) -> None:
    """Raise CommandFailed if a mask would be stored in place of a secret."""
    if masks := find_new_masks(original.configuration, configuration):
        raise CommandFailed(Exit.DATAERR, "\n".join(in_words(mask.refusal) for mask in masks))


def refuse_masked_urls(configuration: Element, original: Cib) -> None:
    """Raise CommandFailed if a URL would be stored with a mask in place of its secret.

    A masked URL that `original` already contains is not an error.
    """
    for element in _elements_with_masked_urls(configuration):
        value = element.get("value") or ""
        if all(
            stored_element.get("value") != value
            for stored_element in _elements_with_masked_urls(original.configuration)
        ):
            problem = f"{mask_secrets(value)} has {HIDDEN_VALUE} in place of a secret that is not known for this URL"
            raise CommandFailed(Exit.DATAERR, f"{problem}; give the whole URL")


def _elements_with_masked_urls(root: Element) -> list[Element]:
    return [element for element in root.iter("nvpair", "recipient") if has_masked_url(element.get("value") or "")]


def _restore_attribute(element: Element, name: str, original: Cib) -> None:
    """Restore an XML attribute, such as a container's options, if exactly one stored value has this masked form."""
    owner = original.find_configured(element.get("id") or owner_id(element))
    stored_values = {stored.get(name, "") for stored in (() if owner is None else owner.iter(element.tag))}
    values = [value for value in stored_values if mask_secrets(value) == element.get(name)]
    if len(values) == 1:
        element.set(name, values[0])


def _restore_recipients(recipient: Element, original: Cib) -> None:
    """Restore the URLs of an alert's recipients that have the same masked URL as `recipient`.

    Recipient ids depend on the order of the recipients, so they are matched by position instead. Nothing is restored if
    the number of such recipients has changed.
    """
    alert, masked_url = recipient.getparent(), recipient.get("value") or ""
    original_alert = None if alert is None else original.find_configured(alert.get("id") or "")
    if alert is None or original_alert is None:
        return
    recipients = [
        element for element in alert.iterfind("recipient") if mask_secrets(element.get("value") or "") == masked_url
    ]
    stored_urls = [
        value
        for element in original_alert.iterfind("recipient")
        if mask_secrets(value := element.get("value") or "") == masked_url
    ]
    if len(recipients) == len(stored_urls):
        for element, value in zip(recipients, stored_urls, strict=True):
            if element.get("value") == masked_url:
                element.set("value", value)


def _original_candidates(pair: Element, original: Cib) -> Iterator[Element]:
    """Yield the elements of `original` that may hold the value of `pair`.

    The element with the same id comes first. Ids can differ, though, because the shell generates those that the loaded
    text omits. So all pairs of the same resource (or other owner) follow, from attribute sets of the same type.
    """
    if (counterpart := original.find_configured(pair.get("id") or "")) is not None:
        yield counterpart
    attribute_set = pair.getparent()
    owner = None if attribute_set is None else attribute_set.getparent()
    if (
        attribute_set is not None
        and owner is not None
        and (counterpart := original.find_configured(owner.get("id") or "")) is not None
    ):
        yield from counterpart.iterfind(f"{attribute_set.tag}/nvpair")

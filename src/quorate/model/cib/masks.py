"""Finds the masks that a change would store in place of secrets.

Everything that shows a configuration prints `******` for a password. If that output comes back as input, and the real
value is not known there, the mask must not become the password. Pacemaker's commands, such as `cibadmin`, store what
they are given and do not use this module.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.model.masked_urls import has_masked_url
from quorate.model.patterns import lazy_pattern
from quorate.model.secrets import MASKED, names_a_secret
from quorate.model.sentences import Sentence, say

from .document import Element

# an option with a masked value inside a longer value, as in "user=anna,password=******" or "--password ******"
_MASKED_OPTION = lazy_pattern(
    r"""(?i)(?<![\w.-])((?:pass (?=phrase))?[\w.-]++)\\?+["']?+[ \t=:>]++\\?+["']?+\*{6}(?!\*)"""
)


class MaskedValue(msgspec.Struct, frozen=True, kw_only=True):
    """A value that is a mask or contains one."""

    owner: str  # the id of the resource, alert or other object that has the value
    name: str

    @property
    def refusal(self) -> Sentence:
        return say("state.masked-value", owner=self.owner, name=self.name, mask=MASKED)


def find_new_masks(old_configuration: Element, new_configuration: Element) -> list[MaskedValue]:
    """Return the masked values that a change adds. A mask that is stored already does not block other changes."""
    stored_masks = set(_masked_values(old_configuration))
    return list(
        dict.fromkeys(mask for mask, text in _masked_values(new_configuration) if (mask, text) not in stored_masks)
    )


def _masked_values(configuration: Element) -> Iterator[tuple[MaskedValue, str]]:
    for element in configuration.iter("nvpair", "recipient"):
        if _has_mask(text := element.get("value") or ""):
            yield MaskedValue(owner=_owner_id(element), name=element.get("name") or str(element.tag)), text


def _has_mask(text: str) -> bool:
    return MASKED in text and (
        text == MASKED
        or has_masked_url(text)
        or any(names_a_secret(name.lstrip("-")) for name in _MASKED_OPTION.findall(text))
    )


def _owner_id(element: Element) -> str:
    owners = element.iterancestors("primitive", "template", "group", "clone", "master", "bundle", "alert", "node")
    owner = next(owners, element.getparent())
    return "" if owner is None else owner.get("uname") or owner.get("id") or ""

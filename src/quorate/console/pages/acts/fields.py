"""An act as fields of an address or a form."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from ...cluster import Refused
from ...values import Act

_TYPED = ("fence", "confirm")  # acts that want a word typed; the address of their first page has none


def read_act(kind: str, fields: Mapping[str, str]) -> Act:
    """The act that the fields of a form or an address describe. Raises Refused for what is no act."""
    given = {**({"confirm": ""} if kind in _TYPED else {}), **fields, "act": kind}
    try:
        act: Act = msgspec.convert(given, type=Act, strict=False)
    except msgspec.ValidationError as error:
        raise Refused(400, "bad-act", f"This address says nothing that can be done: {error}") from None
    return act

"""A finding about a configuration before it is committed."""

from __future__ import annotations

import msgspec


class Remark(msgspec.Struct, frozen=True, kw_only=True):
    """An error, a warning or a note about the configuration. `about`: the id by which the line to blame is known (`blamed`), where there is
    one. `is_note`: advice that crmsh does not give. `is_misspelt`: a warning about a name that is unknown, and probably a typing error."""

    error: bool
    text: str
    about: str = ""
    is_note: bool = False
    is_misspelt: bool = False


def error(text: str) -> Remark:
    return Remark(error=True, text=text)


def warning(text: str) -> Remark:
    return Remark(error=False, text=text)


def unknown_name(text: str, hint: str) -> Remark:
    """The warning about an unknown name. `hint`: which known name is similar, as it ends the sentence. Without one, it may be a name of the
    user's own."""
    return Remark(error=False, text=f"{text}{hint}", is_misspelt=bool(hint))

"""Checks the value that a command or a form gives to a meta attribute."""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.sentences import LocalizedText
from quorate.model.values import parse_score

from .lookup import RESOURCE_OPTIONS_BY_NAME
from .option import Option, OptionError, ValueKind


def invalid_value_warning(options: Mapping[str, Option], name: str, value: str) -> LocalizedText | None:
    """Return why a meta attribute cannot have this value, or None if it can or is not among `options`."""
    option = options.get(name)
    if option is None or value.lower() in ("default", "#default"):
        return None
    if option.kind is ValueKind.SCORE and parse_score(value) is not None:  # Resources accept more words for a score.
        return None
    try:
        option.parse(value)
    except OptionError as error:
        return error.localized_message
    return None


def invalid_number_warning(name: str, value: str) -> LocalizedText | None:
    """Return why a resource's numeric meta attribute is invalid. Only a command that sets it warns of that."""
    option = RESOURCE_OPTIONS_BY_NAME.get(name)
    is_numeric = option is not None and option.kind in (ValueKind.INTEGER, ValueKind.SCORE)
    return invalid_value_warning(RESOURCE_OPTIONS_BY_NAME, name, value) if is_numeric else None

"""Formats localized messages. The core and the model produce a message as a code with fields (`Sentence`), and this
package has the texts.

There is one table of templates for each language and component. A table is loaded on first use, so a process that shows
no messages keeps none in memory.

A template names its fields as for `str.format`. The format spec after the colon is one of:

- a format of the language (`FORMATS`);
- a singular and a plural form, as in `{names:is|are}`;
- anything that `format` accepts.

A line break in a template marks the start of the remedy. `problem_and_remedy` splits the message there. When the
message is shown whole, the line break is dropped. The entries of a node's log are formatted elsewhere, in `reports`.
"""

from __future__ import annotations

import importlib
import string
from collections.abc import Mapping
from functools import cache
from typing import Any

from quorate.model.sentences import LocalizedText, Sentence
from quorate.model.text.escaping import escape_one_line

LANGUAGES = ("english", "chinese")
# Codes that nothing produces any more, but that nodes have stored or that quorate.toml may accept as a finding.
RETIRED_CODES = (
    "address.expired",
    "addressing.no-refresh",
    "findings.address-no-lifetime",
    "findings.guest-on-several-hosts",
    "findings.reboot-resumes-guest",
    "findings.watchdog-short",
    "keys.make",
    "keys.make-key",
    "keys.make-or-copy",
    "keys.make-or-fetch",
    "manager.node-after-node",
    "pages.cause-path",
    "pages.cause-rebooted",
    "pages.cause-silent",
    "pages.step-node",
    "reasons.lost-again",
    "reasons.not-off",
    "reasons.older",
    "reasons.rc",
    "reasons.rc-why",
    "reports.address-restored",
    "reports.addresses-may-expire",
    "reports.fencing-withdrawn",
    "reports.wire-proving",
    "witness.cut-already",
)
_REMEDY_SEPARATOR = "\n"
_PROBLEM_SUFFIX, _REMEDY_SUFFIX = "/problem", "/remedy"  # suffixes of a message code that select only that part


def in_words(message: LocalizedText, language: str = LANGUAGES[0]) -> str:
    """Return the text of a message in a language. A plain string is returned unchanged."""
    if isinstance(message, str):
        return message
    return _Formatter(language).vformat(_template(message.code, language), (), message.fields)


def problem_and_remedy(message: LocalizedText) -> tuple[LocalizedText, LocalizedText]:
    """Split a message into the problem and the remedy. The remedy is "" if the template has no line break."""
    if isinstance(message, str) or _REMEDY_SEPARATOR not in _whole_template(message.code, LANGUAGES[0]):
        return message, ""
    return Sentence(message.code + _PROBLEM_SUFFIX, message.fields), Sentence(
        message.code + _REMEDY_SUFFIX, message.fields
    )


def _template(code: str, language: str) -> str:
    template = _whole_template(code.removesuffix(_PROBLEM_SUFFIX).removesuffix(_REMEDY_SUFFIX), language)
    problem, _, remedy = template.partition(_REMEDY_SEPARATOR)
    if code.endswith(_PROBLEM_SUFFIX):
        return problem.rstrip(" .。")
    return remedy if code.endswith(_REMEDY_SUFFIX) else problem + remedy


def _whole_template(code: str, language: str) -> str:
    component, _, name = code.partition(".")
    return table(language, component)[name]


@cache
def table(language: str, component: str) -> Mapping[str, str]:
    templates: Mapping[str, str] = importlib.import_module(f"{__name__}.{language}.{component}").SENTENCES
    return templates


def can_localize(message: LocalizedText, language: str) -> bool:
    """Return whether the message can be formatted in this language.

    The message and each nested message must have a template, and all the fields that the template uses. A message from
    another release may lack either.
    """
    if isinstance(message, str):
        return True
    component, _, name = message.code.removesuffix(_PROBLEM_SUFFIX).removesuffix(_REMEDY_SUFFIX).partition(".")
    template = table(language, component).get(name) if _has_table(language, component) else None
    if template is None or not template_fields(template) <= message.fields.keys():
        return False
    fields = (item for field in message.fields.values() for item in (field if isinstance(field, tuple) else (field,)))
    return all(can_localize(item, language) for item in fields if isinstance(item, Sentence))


@cache
def _has_table(language: str, component: str) -> bool:
    try:
        table(language, component)
    except ImportError:
        return False
    return True


def message_or_fallback(message: object, text: str) -> LocalizedText:
    """Return the message, or the fallback `text` if this release cannot format it because another release or a user
    wrote it.
    """
    if not isinstance(message, Sentence):
        return text
    try:
        in_words(message)
    except (LookupError, TypeError, ValueError, AttributeError, ImportError, RecursionError):
        return text
    return message


def template_fields(template: str) -> set[str]:
    return {field for _, field, _, _ in string.Formatter().parse(template) if field}


class _Formatter(string.Formatter):
    def __init__(self, language: str) -> None:
        self._language = language
        self._formats = importlib.import_module(f"{__name__}.{language}").FORMATS

    def format_field(self, value: Any, format_spec: str) -> str:
        if isinstance(value, Sentence):
            value = in_words(value, self._language)
        elif isinstance(value, tuple):
            value = tuple(escape_one_line(in_words(item, self._language)) for item in value)
        elif isinstance(value, str):
            value = escape_one_line(value)
        if (formatter := self._formats.get(format_spec)) is not None:
            return str(formatter(value))
        if "|" in format_spec:
            singular, plural = format_spec.split("|")
            return singular if value == 1 or (isinstance(value, tuple) and len(value) == 1) else plural
        if isinstance(value, tuple):  # A template that names no list format must not show a Python tuple.
            value = self._formats["row"](value)
        return str(super().format_field(value, format_spec))


# Exceptions that carry a localized message.


class LocalizedError(ValueError):
    """An error with a localized message. `str` formats it in English on demand."""

    def __init__(self, message: LocalizedText) -> None:
        super().__init__(message)
        self.localized_message = message

    def __str__(self) -> str:
        return in_words(self.localized_message)


def error_message(error: BaseException) -> LocalizedText:
    """Return the localized message of an error, or its plain text if it has none, as with errors from Python or a
    library.
    """
    message: LocalizedText | None = getattr(error, "localized_message", None)
    return str(error) if message is None else message

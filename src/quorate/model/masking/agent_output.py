"""Masks the passwords that an agent was given wherever it repeats them. This is the one rule for all kinds of agent."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from urllib.parse import unquote

from quorate.model.masking.masks import mask_secrets
from quorate.model.masking.passwords import find_passwords, is_secret_parameter
from quorate.model.secrets import MARK, MASKED
from quorate.model.text.patterns import lazy_pattern

# Such a password can be a part of another word, a path or a number by chance, as "mysql" or "1234" can.
_WORDLIKE = lazy_pattern(r"\S{1,5}|(?i:password|passwd|secret|postgres|mariadb|oracle|hacluster)")
# A mask for each "1" or "on" would garble the message, and tell the reader the password.
_TRIVIAL = lazy_pattern(r"[A-Za-z]{0,2}|\d{1,2}|\W{1,2}")
_PATH = r"(?<![\w:/])/[\w.-]++/[\w./-]*+"
_WORD_START = r"(?:(?<![\w-])(?<!\w\.)|(?<=[ '\"]-[A-Za-z]))"  # A short option may precede the word.
_WORD_END = r"(?![\w=]|[.-]\w)"
_HTTP_SCHEME = lazy_pattern(r"^(?:Bearer|Basic|[Tt]oken) +")


def collect_secrets(parameters: Mapping[str, str], configured: Mapping[str, str | None] = {}) -> tuple[str, ...]:
    """Return the secrets among an agent's parameters, and those inside them.

    `configured` has the parameters as they are in the CIB, which shows those that `cibsecret` has supplied.
    """
    secrets: list[str] = []
    for name, value in parameters.items():
        if configured.get(name) == MARK != value or is_secret_parameter(name, value):
            secrets += [value, *map(str.strip, value.splitlines())]  # An exit reason ends with its first line.
        for start, end, _ in find_passwords(value):
            password = _HTTP_SCHEME.sub("", value[start:end].strip("\"'\\"))
            secrets += [password, unquote(password)]
    return tuple(dict.fromkeys(filter(None, secrets)))


def mask_agent_output(text: str, secrets: Sequence[str], mask_others: Callable[[str], str] = mask_secrets) -> str:
    """Mask these secrets in an agent's message, and whatever else looks like one."""
    # Words come last, because the password "password" would hide the name by which another secret is recognized.
    return _mask_words(mask_others(_mask_distinctive(text, secrets)), secrets)


def mask_known_values(text: str, secrets: Sequence[str]) -> str:
    """Mask only these secrets."""
    return _mask_words(_mask_distinctive(text, secrets), secrets)


def _mask_distinctive(text: str, secrets: Sequence[str]) -> str:
    for secret in _longest_first(secret for secret in secrets if not _WORDLIKE.fullmatch(secret)):
        text = text.replace(secret, MASKED)
    return text


def _mask_words(text: str, secrets: Sequence[str]) -> str:
    if not (words := _longest_first(secret for secret in secrets if _WORDLIKE.fullmatch(secret) and secret in text)):
        return text
    pattern = rf"\*{{6}}|({_PATH})|{_WORD_START}(?:{'|'.join(map(re.escape, words))}){_WORD_END}"
    return re.sub(pattern, lambda match: match[1] or MASKED, text, flags=re.ASCII)


def _longest_first(secrets: Iterable[str]) -> list[str]:
    return sorted((secret for secret in secrets if not _TRIVIAL.fullmatch(secret)), key=len, reverse=True)

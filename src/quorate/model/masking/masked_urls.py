"""Find and mask the passwords and the secret query values in URLs."""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.secrets import MASKED, names_a_secret
from quorate.model.text.patterns import lazy_pattern

# A password may contain "@" and, contrary to RFC 3986, also "/", "?" and "#". Digits before a path are a port.
URL_PASSWORD = lazy_pattern(r"""(://[^\s/:?#\["]*+:)(?!\d+")([^\s/?#]+(?=@)|(?!\d+[/?#,])(?:(?!://)[^\s"@])++(?=@))""")
_URL_QUERY = lazy_pattern(r"""(://[^\s?#;"]*+)([^\s"]*+)""")
_PARAMETER_NAME = lazy_pattern(r"[?&;#]([\w.%\[\]-]++)=")
_SECRET_VALUE = lazy_pattern(r"""[^&#]*[^&#',)>\\]""")  # A ";" may be part of the value.
SECRET_PARAMETERS = frozenset(
    {"sig", "signature", "x-amz-signature", "x-goog-signature", "auth", "code", "jwt", "hmac", "pw"}
)


def mask_urls(
    text: str,
    is_secret_name: Callable[[str], bool] = names_a_secret,
    replacement: Callable[[str, str], str] = lambda name, value: MASKED,
) -> str:
    """Return a text with the passwords and the secret query values of its URLs masked.

    `is_secret_name` says which parameter names are those of secrets. `replacement` returns the mask for a value, given
    its name and the value.
    """
    if "://" not in text:
        return text

    def mask_query(query: str) -> str:
        pieces: list[str] = []
        copied_up_to = 0
        for name in _PARAMETER_NAME.finditer(query):
            is_secret = name.start() >= copied_up_to and (
                is_secret_name(name[1]) or name[1].lower() in SECRET_PARAMETERS
            )
            if is_secret and (value := _SECRET_VALUE.match(query, name.end())):
                pieces += [query[copied_up_to : name.end()], replacement(name[1], value[0])]
                copied_up_to = value.end()
        return "".join(pieces) + query[copied_up_to:]

    text = URL_PASSWORD.sub(lambda match: match[1] + replacement("password", match[2]), text)
    return _URL_QUERY.sub(lambda match: match[1] + mask_query(match[2]), text)


def has_masked_url(text: str) -> bool:
    """Return whether a URL in a text has a mask in place of a secret."""
    return MASKED in text and mask_urls(text, replacement=lambda name, value: value.replace(MASKED, "")) != text

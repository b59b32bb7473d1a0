"""Finds the passwords and the secret query values in URLs, and masks them."""

from __future__ import annotations

import re
from collections.abc import Callable

from quorate.model.patterns import lazy_pattern
from quorate.model.secrets import MASKED, names_a_secret

# A password may hold "@" and, against RFC 3986, "/", "?" and "#". Digits before a path are a port.
_URL_PASSWORD = lazy_pattern(r"""(://[^\s/:?#\["]*+:)(?!\d+")([^\s/?#]+(?=@)|(?!\d+[/?#,])(?:(?!://)[^\s"@])++(?=@))""")
_URL_QUERY = lazy_pattern(r"""(://[^\s?#"]*+)([^\s"]*+)""")
_URL_PARAMETER = lazy_pattern(r"""([?&;#]([\w.%\[\]-]++)=)([^&#]*[^&#',)>\\])""")
_SECRET_PARAMETERS = frozenset({"sig", "signature", "x-amz-signature", "x-goog-signature", "auth", "code", "jwt", "hmac", "pw"})


def mask_urls(
    text: str, hides: Callable[[str], bool] = names_a_secret, instead: Callable[[str, str], str] = lambda name, value: MASKED
) -> str:
    """Return a text without the passwords and the secret query values of its URLs.

    `hides` says which names are those of secrets. `instead` returns what stands for a value, given its name and the value.
    """
    if "://" not in text:
        return text

    def mask_parameter(match: re.Match[str]) -> str:
        is_secret = hides(match[2]) or match[2].lower() in _SECRET_PARAMETERS
        return match[1] + instead(match[2], match[3]) if is_secret else match[0]

    text = _URL_PASSWORD.sub(lambda match: match[1] + instead("password", match[2]), text)
    return _URL_QUERY.sub(lambda match: match[1] + _URL_PARAMETER.sub(mask_parameter, match[2]), text)


def has_masked_url(text: str) -> bool:
    """Return whether a URL in a text has a mask in place of a secret."""
    return MASKED in text and mask_urls(text, instead=lambda name, value: value.replace(MASKED, "")) != text

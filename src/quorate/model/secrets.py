"""Values that are not written into the CIB: what a secret is, and what stands there in its place.

The CIB holds `lrm://` for such a parameter. Each node keeps the value in a file that only root reads, named by resource and
parameter, and beside it the MD5 digest by which `cibsecret check` and the executor see damage (it is no protection).
Of two values the one with the higher version counts (`next_version`); a deletion is a change too, and is remembered as one.
"""

from __future__ import annotations

import fnmatch
import hashlib
import re
from collections.abc import Iterable

import msgspec

from quorate.model.ids import SECOND
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Sentence, say
from quorate.model.shared_settings import SHARED_KEYS

MARK = "lrm://"
ALTERED = "secrets.altered"  # the value on a node is not what was set
SUPERSEDED = "secrets.superseded"  # a node has not taken a change
VALUE_BYTES_MAX = 16 * 1024
SECRETS_MAX = 10_000
_NAME = lazy_pattern(r"[A-Za-z0-9_][A-Za-z0-9_.:@+-]{0,127}")


MASKED = "******"  # stands for a value that is not shown

# Agents seldom mark such a parameter as private. Some names of files and of public keys are among them: to hide those costs nothing.
SECRET_NAMES = (
    "*passw*", "*pass[ _.-]phrase*", "*passphrase*", "*secret*", "*token*", "*credential*", "*authorization",
    *(f"*{whose}key*" for whose in ("api", "auth", "access", "priv", "private", "ssh", "shared", "encryption")),
    *(form for word in ("key", "keys", "pass", "pwd", "psk", "pin", "community")
      for form in (word, f"*[_.-]{word}", f"{word}[_.-]*", f"*[_.-]{word}[_.-]*")),
)  # fmt: skip
_SECRET_NAME = lazy_pattern("|".join(fnmatch.translate(name) for name in SECRET_NAMES), re.IGNORECASE)
# What the cluster itself calls so, and what holds no secret: attributes of the CIB, times of quorate.toml and corosync.conf, and the
# codes at which lines of the log begin; and an error of Python.
OPEN_NAMES = frozenset({
    "transition-key", "operation_key", "internal_operation_key", "notify_key_operation", "notify_key_type",
    "token_ms", *SHARED_KEYS, "token_retransmit", "token_retransmits_before_loss_const", "token_coefficient", "token_warning",
    "keys-read", "keys-refused", "key-sends", "key-dropped", "key-waiting", "key-old", "wire-wrong-key", "wire-key-epoch", "KeyError",
})  # fmt: skip
_NEW_WORD = lazy_pattern(r"(?<=[a-z0-9])(?=[A-Z])")


def names_a_secret(name: str) -> bool:
    """Whether a value is a password, a pass phrase, a key or a token, by its name: the one rule for parameters of agents, for what is
    shown, and for reports."""
    if name in OPEN_NAMES:
        return False
    return _SECRET_NAME.fullmatch(name) is not None or _SECRET_NAME.fullmatch(_NEW_WORD.sub("_", name)) is not None


_WORDS = (
    "pass",
    "secret",
    "token",
    "credential",
    "authorization",
    "key",
    "pwd",
    "psk",
    "pin",
    "community",
)  # one is in each such name


def permission_xpath() -> str:
    """An XPath for access lists that names the options and parameters of the configuration whose names look like a secret's. XPath has no
    patterns, so a few more are among them. Fail counts are not: they have the names of resources."""
    kinds = (_WORDS, tuple(map(str.capitalize, _WORDS)), tuple(map(str.upper, _WORDS)))
    tests = (" or ".join(f"contains(@name,'{word}')" for word in words) for words in kinds)
    return " | ".join(f"/cib/configuration//nvpair[{test}]" for test in tests)


class Secret(msgspec.Struct, frozen=True, kw_only=True):
    """A secret parameter of a resource. `value` None: it was deleted. `changed_at` is its version (`next_version`). Whoever
    stores a change assigns it."""

    resource: str
    parameter: str
    value: str | None
    changed_at: int

    @property
    def key(self) -> tuple[str, str]:
        return self.resource, self.parameter


def next_version(known: Iterable[int], wall_ns: int) -> int:
    """Return the version of a change that follows the `known` versions of a secret, whatever the clock says.

    This is a hybrid logical clock. The wall time is only a floor: it orders changes that could not know of each other, and earlier releases
    use it as the version. The step is at least a second, because a version is stored as a file's time, which some file systems round. The
    clock's fraction of a second keeps two simultaneous changes from getting the same version.
    """
    return max([wall_ns, *(version + SECOND + wall_ns % SECOND for version in known)])


def problem_of(secret: Secret) -> Sentence | None:
    """Why it cannot be kept."""
    if not _NAME.fullmatch(secret.resource):
        return say("configuration.secret-resource", name=secret.resource)
    if not _NAME.fullmatch(secret.parameter):
        return say("configuration.secret-parameter", name=secret.parameter)
    if secret.value is not None:
        if len(secret.value.encode()) > VALUE_BYTES_MAX:
            return say("configuration.secret-long", most=VALUE_BYTES_MAX // 1024)
        if "\0" in secret.value:
            return say("configuration.secret-zero")
    return None


def digest(value: str) -> str:
    return hashlib.md5(value.encode(), usedforsecurity=False).hexdigest()

"""The keyed digests by which nodes compare files, with their passwords and without their comments.

The key is new for each check and is never stored or shown, so a digest lets nobody test a guess (docs/decisions/1010).
"""

from __future__ import annotations

import errno
import hmac
import re
from collections.abc import Collection, Iterable, Mapping, Sequence

from quorate.core.readiness.node_names import shared_networks
from quorate.model.comparison import BLANK
from quorate.model.secrets import names_a_secret

from .flat_settings import in_fixed_order
from .regular_files import open_regular_file

READ_BYTES_MAX = 1024**3  # per check
_DIGEST_BYTES = 8
_CHUNK_BYTES = 256 * 1024
_NODE_SPECIFIC_LINE = re.compile(r"^\W*(?:server|node|broker)[-_. ]?id\b|^\W*report[-_]host\b", re.IGNORECASE)
_NAME = re.compile(r"[\w.-]+")
_INDENTED_FORMATS = (".py", ".yaml", ".yml")
# The name of the setting in a line. It ends before a number, so that `server.1` and `server.2` are one setting.
_SETTING = re.compile(r"\W*(?:(?:export|set|define|environment)\W+)?([a-z_.-]*)", re.IGNORECASE)
# The formats of crypt(5), htpasswd and Mosquitto, of LDAP and Dovecot, and of PostgreSQL.
_SALTED_HASH = re.compile(
    r"(?:\$(?:[1567]|2[abxy]|g?y|apr1|argon2\w{1,2}|pbkdf2[\w-]{0,8}|scrypt)\$|\{S(?:SHA\d{0,3}|MD5)\}|SCRAM-SHA-256\$\d+:)"
    r"[\w./+=$,-]{16,}(?:(?<==):[\w/+]{43}=)?"
)


def without_salted_hashes(lines: Mapping[int, str]) -> dict[int, str]:
    """Return the lines without their password hashes, which differ each time that the same password is set."""
    return {number: _SALTED_HASH.sub("(hash)", line) for number, line in lines.items()}


def significant_lines(path: str, text: str) -> dict[int, str]:
    """Return the lines that affect a service by their number, without comments and layout."""
    lines = {}
    for number, line in enumerate(text.splitlines(), 1):
        words = " ".join(line.split())
        is_comment = words.startswith(("#", ";", "//")) and not (number == 1 and words.startswith("#!"))
        if words and not is_comment and not _NODE_SPECIFIC_LINE.match(words):
            lines[number] = _indentation(path, line) + _without_layout(words)
    return in_fixed_order(path, lines)


def _indentation(path: str, line: str) -> str:
    indentation = line[: len(line) - len(line.lstrip())]
    if path.endswith(".cf"):  # Postfix continues the previous line.
        return " " if indentation else ""
    return indentation if path.endswith(_INDENTED_FORMATS) else ""


def _without_layout(line: str) -> str:
    """Drop a trailing comment and the spaces around the first `=`, unless they may belong to a quotation or a password."""
    head, has_comment, _ = line.partition(" #")
    if has_comment and not (head.count('"') % 2 or head.count("'") % 2 or head.endswith((":", "="))):
        line = line if any(map(names_a_secret, _NAME.findall(head))) else head
    return re.sub(r"^([\w.-]+) ?= ?", r"\1=", line)


class FileDigester:
    """Computes keyed digests with which nodes compare files.

    `node_specific_words` are this node's names and addresses, which naturally differ between nodes. `peer_words` are
    those of the other nodes. They and this node's `other_addresses` count only in the digests of lines.
    """

    def __init__(
        self,
        key: bytes,
        node_specific_words: Sequence[str],
        peer_words: Collection[str] = (),
        other_addresses: Collection[str] = (),
    ) -> None:
        self._key = key
        self._remaining_bytes = READ_BYTES_MAX
        self._peer_words = frozenset(peer_words)
        self._networks = shared_networks((*node_specific_words, *other_addresses), peer_words)
        self._any_node_pattern = _node_word_pattern({*node_specific_words, *other_addresses, *peer_words})
        names = sorted({word for word in node_specific_words if len(word) > 1}, key=lambda word: (-len(word), word))
        self._node_specific_pattern = (
            re.compile("|".join(rf"(?<![\w.:])(?<! -){re.escape(word)}(?![\w:]|\.\w)" for word in names))
            if names
            else None
        )

    def is_node_specific(self, name: str) -> bool:
        """Return whether `name` contains the name or an address of a node."""
        return self._node_specific_pattern is not None and any(
            map(self._node_specific_pattern.search, (name, *re.split(r"[./_]", name)))
        )

    def without_own_names(self, text: str) -> str:
        return text if self._node_specific_pattern is None else self._node_specific_pattern.sub("(own)", text)

    def digest(self, text: str) -> str:
        return hmac.digest(self._key, text.encode(errors="backslashreplace"), "sha256")[:_DIGEST_BYTES].hex()

    def digest_of_bytes(self, path: str) -> str:
        """Return the digest of a regular file as it is. Raises OSError, also beyond the bound for one check."""
        with open_regular_file(path) as (file, size):
            if size > self._remaining_bytes:
                raise OSError(errno.EFBIG, f"one check reads at most {READ_BYTES_MAX >> 20} MiB")
            self._remaining_bytes -= size
            code = hmac.new(self._key, b"", "sha256")
            for _ in range(0, size, _CHUNK_BYTES):
                code.update(file.read(_CHUNK_BYTES))
        return code.digest()[:_DIGEST_BYTES].hex()

    def digest_of_lines(self, lines: Mapping[int, str], *, is_code: bool = False) -> str:
        """Return the digest of a whole text. If the nodes agree on it, they do not compare its lines.

        An exact copy of a setting that names one node is a mistake. In code, such a word is chance, as in `head -n1`.
        """
        text = "\n".join(lines.values())
        return self.digest(text if is_code else self.without_own_names(text)) if lines else BLANK

    def line_digests(self, lines: Mapping[int, str]) -> str:
        """Return `NUMBER:DIGEST` for each compared line, so that the first differing line can be found.

        A setting that names this node must name the other node there, and one that names a peer must name a peer. In a
        setting that names both, such as a list of members, it counts only how many names and addresses there are, and
        where they stand. An address must be in the same network on both nodes.
        """
        words_by_setting: dict[str, set[str]] = {}
        for line in lines.values():
            words_by_setting.setdefault(self._setting(line), set()).update(self._any_node_pattern.findall(line))
        roles = {setting: self._role(words) for setting, words in words_by_setting.items()}
        return " ".join(
            f"{number}:{self.digest(self._with_role(line, roles[self._setting(line)]))}"
            for number, line in lines.items()
        )

    def _setting(self, line: str) -> str:
        match = _SETTING.match(self._any_node_pattern.sub("0", line))
        return match[1] if match else ""

    def _role(self, words: set[str]) -> str:
        """Return whom a setting names with these names and addresses."""
        if words.isdisjoint(self._peer_words):
            return "own"
        return f"peer, one of {len(words)}" if words <= self._peer_words else f"member, one of {len(words)}"

    def _with_role(self, line: str, role: str) -> str:
        return self._any_node_pattern.sub(lambda match: f"({role}){self._networks.get(match[0], '')}", line)


def _node_word_pattern(words: Iterable[str]) -> re.Pattern[str]:
    """Return a pattern that finds these names and addresses, also before a domain or a port."""
    alternatives = (
        rf"(?<![\w.:]){re.escape(word)}(?![\w:])" if ":" in word else rf"(?<![\w.])(?<! -){re.escape(word)}(?!\w|\.\d)"
        for word in sorted(words, key=lambda word: (-len(word), word))
        if len(word) > 1
    )
    return re.compile("|".join(alternatives) or "(?!)")

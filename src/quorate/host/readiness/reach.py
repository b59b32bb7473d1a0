"""Which paths a service needs: those that its parameters name, those that these files name, and so on.

No knowledge of the service is used. A path counts if it is absolute, a pattern, or a word that is a file beside the file that names it.
"""

from __future__ import annotations

import glob
import os
import re
from collections import deque
from collections.abc import Iterable, Iterator, Mapping

import msgspec

from quorate.model.readiness import PATHS_MAX

DEPTH_MAX = 5
FILE_BYTES_MAX = 1024 * 1024
FOLDER_ENTRIES_MAX = 100
_WORDS_MAX = 20_000  # of one file
_NOT_LOOKED_AT = ("/proc", "/sys", "/dev", "/tmp", "/var/tmp")
_NOT_READ = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/run", "/var/run", "/var/log", "/var/cache", "/boot")
_ABSOLUTE = re.compile(r"""(?<![\w./}$)*-])/[^\s"'`<>|;,(){}\[\]\\]*""")
_BESIDE = re.compile(r"""(?<![\w./$\\{*-])[\w*][\w.+@*?-]*(?:/[\w.+@*?-]+)*""")
_ASSIGNED = re.compile(r"""^\s*(?:export\s+|Define\s+)?([A-Za-z_]\w*)(?:=|\s+)["']?([^\s"'$]+)""", re.MULTILINE)
_VARIABLE = re.compile(r"\$\{?([A-Za-z_]\w*)\}?")
_COMMENT = re.compile(r"^\s*(?:[#;].*|//.*)$", re.MULTILINE)
_PEM = re.compile(r"-----BEGIN [A-Z ]+-----.*?-----END [A-Z ]+-----", re.DOTALL)


class Reached(msgspec.Struct, frozen=True, kw_only=True):
    """How a path was reached. `by`: the parameter or the file that names it. `depth` 0: a parameter names it."""

    by: str
    depth: int = 0


def is_below(path: str, folders: Iterable[str]) -> bool:
    return any(path == folder or path.startswith(folder.rstrip("/") + "/") for folder in folders)


def text_of(path: str) -> str | None:
    """The text of a file. None: it is no text, too long, or cannot be read."""
    try:
        if not os.path.isfile(path) or os.path.getsize(path) > FILE_BYTES_MAX:
            return None
        with open(path, "rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError:
        return None
    if b"\0" in data[:4096] or len(data) > FILE_BYTES_MAX:
        return None
    return data.decode(errors="replace")


class Reach:
    """Finds the files that a service needs, from its parameters and the files that these name. `found`: by path, in the order in which they
    were named. `texts`: of the files that were read. `patterns`: what each has matched."""

    def __init__(self) -> None:
        self.found: dict[str, Reached] = {}
        self.texts: dict[str, str] = {}
        self.patterns: dict[str, list[str]] = {}
        self.is_cut = False
        self._variables: dict[str, str] = {}
        self._waiting: deque[tuple[str, str, tuple[str, ...], int]] = deque()  # text, who says it, folders, depth

    def follow(self, parameters: Mapping[str, str], files: Iterable[str] = ()) -> None:
        """Follow all paths in the parameters. `files`: named by something else than a parameter, such as the service's unit."""
        for name, value in parameters.items():
            self._variables.setdefault(name, value)
            self._waiting.append((value, name, (), 0))
        for path in files:
            self._name(path, path, (), 0)
        self._drain()
        late = [(path, text) for path, text in self.texts.items() if _VARIABLE.search(text)]
        for path, text in late:  # a variable may be set in a file that was read later
            self._waiting.append((text, path, (os.path.dirname(path),), self.found[path].depth + 1))
        self._drain()

    def _drain(self) -> None:
        while self._waiting:
            text, by, folders, depth = self._waiting.popleft()
            for path in self._named(text, folders):
                self._name(path, by, folders, depth)

    def _named(self, text: str, folders: tuple[str, ...]) -> Iterator[str]:
        text = _VARIABLE.sub(lambda match: self._variables.get(match[1], match[0]), text)
        for match in _ABSOLUTE.finditer(text):
            path = match[0].rstrip(".:=&!?")
            if path.startswith("//") or len(path) < 2 or "$" in path or "%" in path:
                continue
            yield from self._matching(os.path.normpath(path))
        if not folders:
            return
        words = dict.fromkeys(match[0].rstrip(".") for match in _BESIDE.finditer(text))
        for number, word in enumerate(words):
            if number >= _WORDS_MAX:
                return
            if len(word) < 3 or word.strip("*?.") == "":
                continue
            for folder in folders:
                path = os.path.normpath(os.path.join(folder, word))
                if "*" in word or "?" in word:
                    yield from self._matching(path)
                elif os.path.lexists(path):
                    yield path

    def _matching(self, path: str) -> Iterator[str]:
        if "*" not in path and "?" not in path:
            yield path
            return
        yield os.path.dirname(re.split(r"[*?]", path, maxsplit=1)[0] + "x")
        matches = sorted(glob.glob(path))
        if len(matches) <= FOLDER_ENTRIES_MAX and len(self.patterns) < PATHS_MAX:
            self.patterns[path] = matches
        yield from matches[:FOLDER_ENTRIES_MAX]

    def _name(self, path: str, by: str, folders: tuple[str, ...], depth: int) -> None:
        if path == "/" or path in self.found or is_below(path, _NOT_LOOKED_AT):
            return
        if len(self.found) >= PATHS_MAX:
            self.is_cut = True
            return
        self.found[path] = Reached(by=by, depth=depth)
        if depth >= DEPTH_MAX or is_below(path, _NOT_READ):
            return
        if os.path.isdir(path):
            self._list(path, folders, depth)
            return
        text = text_of(path)
        if text is None:
            return
        plain = _COMMENT.sub("", _PEM.sub("", text))
        self.texts[path] = plain
        for match in _ASSIGNED.finditer(plain):
            self._variables.setdefault(match[1], match[2])
        own = os.path.dirname(path)
        self._waiting.append((plain, path, tuple(dict.fromkeys((own, *folders)))[:3], depth + 1))

    def _list(self, path: str, folders: tuple[str, ...], depth: int) -> None:
        """A folder of settings below /etc is read whole."""
        if not path.startswith("/etc/"):
            return
        try:
            names = sorted(os.listdir(path))
        except OSError:
            return
        if len(names) > FOLDER_ENTRIES_MAX:
            return
        for name in names:
            inner = os.path.join(path, name)
            if depth and os.path.isdir(inner):
                continue
            self._name(inner, path, folders, depth + 1)

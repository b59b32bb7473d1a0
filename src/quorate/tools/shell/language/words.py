"""A cursor over the words of one line, with the checks that every parser needs."""

from __future__ import annotations

import difflib
from collections.abc import Callable, Iterable, Sequence

from .lexer import LanguageError


class Words:
    """The words of a line, which a parser takes one by one. `command` is the first word and names the line in messages."""

    def __init__(self, words: Sequence[str]) -> None:
        self.command = words[0] if words else ""
        self._words = list(words)
        self._place = 1

    def __len__(self) -> int:
        return len(self._words) - self._place

    def peek(self, ahead: int = 0) -> str | None:
        place = self._place + ahead
        return self._words[place] if place < len(self._words) else None

    def take(self, what: str) -> str:
        """The next word; LanguageError says that `what` is missing."""
        found = self.peek()
        if found is None:
            raise self.error(f"{what} is missing at the end of the line")
        self._place += 1
        return found

    def take_if(self, accepts: Callable[[str], bool]) -> str | None:
        found = self.peek()
        if found is not None and accepts(found):
            self._place += 1
            return found
        return None

    def keyword(self, *names: str) -> str | None:
        """The next word in lower case without a colon at its end, if it is one of `names`."""
        found = self.peek()
        if found is None:
            return None
        folded = found.lower().removesuffix(":")
        if folded in names:
            self._place += 1
            return folded
        return None

    def opens(self) -> bool:
        """Takes a `{` if it comes next. Where it or its `}` touches a word, both become words of their own."""
        first = self.peek()
        if first is None or not first.startswith("{"):
            return False
        end = self._closing()
        if end is None:
            if first != "{":
                return False
        elif self._words[end] != "}":
            self._words[end : end + 1] = [self._words[end][:-1], "}"]
        if self._words[self._place] != "{":
            self._words[self._place] = self._words[self._place][1:]
        else:
            self._place += 1
        return True

    def _closing(self) -> int | None:
        """The index of the word that closes the brace that comes next. A word with blanks or quotes was quoted: its braces are text."""
        for place in range(self._place, len(self._words)):
            text = self._words[place][1:] if place == self._place else self._words[place]
            if text.endswith("}") and text.count("}") > text.count("{") and not any(c.isspace() or c in "\"'" for c in text):
                return place
        return None

    def braced(self) -> list[str] | None:
        """The words between `{` and `}`; None when no brace comes next."""
        if not self.opens():
            return None
        found = []
        while (text := self.take("the closing }")) != "}":
            found.append(text)
        return found

    def rest(self) -> list[str]:
        taken = self._words[self._place :]
        self._place = len(self._words)
        return taken

    def done(self) -> None:
        """LanguageError when there are words left."""
        left = self.peek()
        if left is not None:
            raise self.error("cannot be understood here", near=left)

    def need(self, count: int, usage: str) -> None:
        if len(self) < count:
            raise self.error(f"needs more words: {self.command} {usage}")

    def error(self, message: str, *, near: str | None = None, remedy: str = "") -> LanguageError:
        return LanguageError(f"{self.command}: {message}", near=near, remedy=remedy)


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """The end of a sentence that suggests the nearest known word, or "". It is never the word itself: what is wrong with it is something
    else than its spelling."""
    close = difflib.get_close_matches(name, [each for each in known if each != name], n=1, cutoff=0.6)
    return f"; did you mean {close[0]}?" if close else ""

"""What the cluster waits for, as data, until a client asks for it or the log tells it."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.model.messages.protocol import Waiting
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import in_words


class Awaited(msgspec.Struct, frozen=True, kw_only=True):
    """One thing that the cluster waits for. `command` ends the wait, if there is such a command. `stops_all`: nothing at all is started
    here meanwhile."""

    code: str
    said: Sentence
    command: str = ""
    stops_all: bool = False

    @property
    def told(self) -> Waiting:
        """This wait in the form that a client gets."""
        return Waiting(code=self.code, text=in_words(self.said), command=self.command, stops_all=self.stops_all, said=self.said)


def shown(names: Sequence[str], most: int) -> Sentence:
    """A list of at most `most` of the names, with spaces between."""
    return _shown("manager.names", names, most)


def row(names: Sequence[Said], most: int) -> Sentence:
    """A list of at most `most` of the names, with commas between."""
    return _shown("manager.row", names, most)


def _shown(code: str, names: Sequence[Said], most: int) -> Sentence:
    more = say("manager.and-more", count=len(names) - most) if len(names) > most else ""
    return say(code, names=tuple(names[:most]), more=more)

"""A cause: the sentence, with what is needed to compare it with others and to judge a service by it."""

from __future__ import annotations

import msgspec

from quorate.model.agents.waits import Process
from quorate.model.sentences import Field, Sentence, say


def who(name: str, pid: int) -> Sentence:
    return say("slowness.process", name=name, pid=pid)


class Cause(msgspec.Struct, frozen=True):
    """The reason why a process waits. `code` is that of what is at the end of the chain. `subject` is the same for all that wait for the
    same thing."""

    code: str
    subject: tuple[str, ...]
    said: Sentence

    @classmethod
    def of(cls, code: str, process: Process, subject: str = "", /, **fields: Field) -> Cause:
        """Make the cause with this code for a process. `subject` is what is waited for, or "" if it is about the process alone."""
        said = say(f"slowness.{code}", process=who(process.name, process.pid), **fields)
        return cls(code, (code, subject or str(process.pid)), said)

    def behind(self, other: Cause | None) -> Cause:
        """The other one waits, and this is why."""
        return self if other is None else Cause(self.code, self.subject, say("slowness.behind", what=other.said, why=self.said))

    def and_full(self, places: tuple[str, ...]) -> Cause:
        """Two facts. Whether one is the cause of the other is not known."""
        return Cause("full", ("full", *places), say("slowness.and-full", what=self.said, places=", ".join(places)))

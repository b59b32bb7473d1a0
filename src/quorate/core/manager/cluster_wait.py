"""The description of one thing that the cluster waits for, and the lists of names in its message."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.model.messages.protocol import FencingHold, WaitReason
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words


class ClusterWait(msgspec.Struct, frozen=True, kw_only=True):
    """One thing that the cluster is waiting for."""

    code: str  # the kind of wait, such as "fencing" or "votes"
    localized_message: Sentence = msgspec.field(name="said")  # the localized message for the operator
    command: str = ""  # the command that ends the wait, if there is one
    blocks_all_starts: bool = msgspec.field(
        default=False, name="stops_all"
    )  # nothing is started in this partition meanwhile, except perhaps harmless services
    node: str = ""  # the lost node whose services wait, if the wait is about one
    holds: tuple[FencingHold, ...] = ()  # all holds on that node

    @property
    def for_client(self) -> WaitReason:
        """This wait in the form that is sent to clients."""
        return WaitReason(
            code=self.code,
            text=in_words(self.localized_message),
            command=self.command,
            blocks_all_starts=self.blocks_all_starts,
            localized_text=self.localized_message,
            node=self.node,
            holds=self.holds,
        )


def format_with_spaces(names: Sequence[str], limit: int) -> Sentence:
    """Return a message that lists at most `limit` of the names, separated by spaces."""
    return _format_list("manager.names", names, limit)


def format_with_commas(names: Sequence[LocalizedText], limit: int) -> Sentence:
    """Return a message that lists at most `limit` of the names, separated by commas."""
    return _format_list("manager.row", names, limit)


def _format_list(code: str, names: Sequence[LocalizedText], limit: int) -> Sentence:
    more = say("manager.and-more", count=len(names) - limit) if len(names) > limit else ""
    return say(code, names=tuple(names[:limit]), more=more)

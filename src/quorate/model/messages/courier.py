"""What the courier of a node is asked, and what it answers: secrets, what a report is made of, and whether other settings fit the node.

Two ways carry these values. On the local socket (root only) a program asks its own node's courier, `PeerRequest` and `PeerAnswers`.
Between nodes they ride as messages of the group `quorate.courier` on the cluster's own channel, `Ask`, `AnswerPiece` and `Offer`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.readiness import CouldStart
from quorate.model.secrets import Secret
from quorate.model.sentences import Said, Sentence, halves, say, with_remedy
from quorate.model.settings.agreed import Agreed
from quorate.model.state.drills import KeepDrills
from quorate.model.state.durations import Took
from quorate.model.state.fencings import Tried
from quorate.model.state.history import TakeFork
from quorate.model.words import in_words

GROUP: Final = "quorate.courier"
PIECE_BYTES: Final = 48 * 1024  # of an answer, in one message of the group
ANSWER_BYTES_MAX: Final = 16 * 1024 * 1024  # of one node
FRAME_BYTES_MAX: Final = 64 * ANSWER_BYTES_MAX
SOCKET_NAME: Final = "courier.sock"
NOT_UP: Final = say("errands.not-up")
WENT_AWAY: Final = say("errands.went-away")


class KeepSecrets(msgspec.Struct, frozen=True, kw_only=True, tag="keep-secrets"):
    """Keep these secrets. Answer: how many changed, as a number."""

    secrets: tuple[Secret, ...]


class ReadSecret(msgspec.Struct, frozen=True, kw_only=True, tag="read-secret"):
    """Read one secret. Answer: the value."""

    resource: str
    parameter: str


class AllSecrets(msgspec.Struct, frozen=True, kw_only=True, tag="all-secrets"):
    """List all secrets. Answer: list of Secret, deletions too."""


class Collect(msgspec.Struct, frozen=True, kw_only=True, tag="collect"):
    """What a report is made of on the node: name -> content. Times are wall seconds; `masks` are regular expressions for
    names whose values are left out. `parts`: only these files, by the beginning of their names (empty: all)."""

    since: int
    until: int
    masks: tuple[str, ...] = ()
    logs: tuple[str, ...] = ()
    parts: tuple[str, ...] = ()


class Examine(msgspec.Struct, frozen=True, kw_only=True, tag="examine"):
    """What `quorate doctor` wants to know of the node itself. Answer: `Examined`."""


class MachineProblem(msgspec.Struct, frozen=True, kw_only=True):
    """What `quorate check` finds on a machine. `said`: what is wrong and the remedy, to be taken apart with `halves`. `lines`: the
    commands to run, or the lines to write. `fatal`: the node cannot run. `is_refused`: who asked may not look there. `code`: as the
    doctor has it. `text`: all of it in English, which is what nodes of earlier releases send and read."""

    code: str = "machine"
    place: Said
    text: str = ""
    fatal: bool
    lines: tuple[str, ...] = ()
    said: Said = ""
    is_refused: bool = False

    @property
    def severity(self) -> str:
        return "error" if self.fatal else "warning"

    @property
    def reason(self) -> str:
        """The code of what is wrong; "" for a text."""
        what, _ = halves(self.said)
        return what.code if isinstance(what, Sentence) else ""

    @property
    def whole(self) -> Said:
        """The problem with its commands, in one sentence."""
        if not self.lines:
            return self.said or self.text
        if len(self.lines) == 1 and not halves(self.said)[1]:
            return with_remedy(self.said, self.lines[0])
        return say("flaws.so", problem=self.said, remedy="; ".join(self.lines))

    def __str__(self) -> str:
        return f"{self.severity}: {in_words(self.place)}: {in_words(self.whole)}"

    def for_any_release(self) -> MachineProblem:
        """The problem as it is sent to another node: with English texts, which any release can read."""
        return msgspec.structs.replace(self, place=in_words(self.place), text=in_words(self.whole))


class Examined(msgspec.Struct, frozen=True, kw_only=True):
    """A node's answer to `Examine`. `digest`: of the settings that must be equal. `wall_ms`: its clock at the end of the look, which has
    taken `took_ms`. `tried`: fencings it has heard of. `zone`: its time zone, with the offsets from UTC of the coming year. `took`: how
    long its agents have needed."""

    version: str
    digest: str
    wall_ms: int
    took_ms: int = 0
    problems: tuple[MachineProblem, ...] = ()
    tried: dict[str, Tried] = {}
    zone: str = ""
    offsets: tuple[int, ...] = ()
    took: dict[str, Took] = {}
    is_virtual: bool = False
    watchdog_identity: str = ""  # as its driver reports it
    renewal_gap_ms: int = 0  # as in its status


class Fit(msgspec.Struct, frozen=True, kw_only=True, tag="fit"):
    """Ask whether a node could live by these settings. Answer: `Fitness`."""

    agreed: Agreed


class Fitness(msgspec.Struct, frozen=True, kw_only=True):
    """A node's answer to `Fit`, in sentences without the node's name. `objections`: the change would cost this node its place. `keys`:
    fingerprints of the cluster's keys that it has. `file`: what its quorate.toml says, None when that cannot be used. `is_behind`: nobody
    has edited that file, it is written anew in a moment. `arbiters`: what is wrong with those that would be of no use to it; it stands in
    `warnings`, too, for a node of an earlier release. `wall_ms`: its clock at the end of the look, which has taken `took_ms`."""

    objections: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    arbiters: Mapping[str, str] = {}
    keys: tuple[str, ...] = ()
    file: Agreed | None = None
    is_behind: bool = False
    wall_ms: int = 0
    took_ms: int = 0


class Follow(msgspec.Struct, frozen=True, kw_only=True, tag="follow"):
    """Write quorate.toml anew from these settings. Answer: whether it had to change."""

    agreed: Agreed


class SeeOut(msgspec.Struct, frozen=True, kw_only=True, tag="see-out"):
    """Empty and stop this node, and take it out of the settings. Answer: what is against it, "" when it is done. It is
    this very node that asks, so that word does not arrive."""

    node: str
    force: bool = False


Work = Union[
    KeepSecrets, ReadSecret, AllSecrets, Collect, Examine, Fit, Follow, SeeOut, TakeFork, CouldStart, KeepDrills
]


class PeerRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Work that some nodes are asked to do. `nodes` None: all."""

    work: Work
    nodes: tuple[str, ...] | None = None
    timeout_ms: int = 30_000


class NodeAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """One node's answer to an errand. `data`: msgpack of what the work answers with; `problem`: why there is none; `said`: the same as code
    and fields, where it has them."""

    problem: str = ""
    data: bytes = b""
    said: Sentence | None = None

    @property
    def reason(self) -> str:
        """The code of the problem; "" where it has none."""
        what, _ = halves(self.said or "")
        return what.code if isinstance(what, Sentence) else ""


def refusal(said: Said) -> NodeAnswer:
    return NodeAnswer(problem=in_words(said), said=said if isinstance(said, Sentence) else None)


class PeerAnswers(msgspec.Struct, frozen=True, kw_only=True):
    """The result of an errand. `answers` by node, those that did not come with their problem; `node` is the one that was asked."""

    node: str = ""
    problem: str = ""
    answers: dict[str, NodeAnswer] = {}


class Ask(msgspec.Struct, frozen=True, kw_only=True, tag="ask"):
    id: str
    nodes: tuple[str, ...]
    work: Work


class AnswerPiece(msgspec.Struct, frozen=True, kw_only=True, tag="piece"):
    """A piece of the sender's answer; the pieces come in order."""

    id: str
    is_last: bool
    problem: str = ""
    data: bytes = b""
    said: Sentence | None = None


class Offer(msgspec.Struct, frozen=True, kw_only=True, tag="offer"):
    """What the sender has, when nodes came together: each keeps what is newer than its own."""

    secrets: tuple[Secret, ...]


Parcel = Union[Ask, AnswerPiece, Offer]

_encoder = msgspec.msgpack.Encoder()
_parcels: msgspec.msgpack.Decoder[Parcel] = msgspec.msgpack.Decoder(Parcel)
_errands = msgspec.msgpack.Decoder(PeerRequest)
_examined = msgspec.msgpack.Decoder(Examined)
_outcomes = msgspec.msgpack.Decoder(PeerAnswers)


def encode(value: object) -> bytes:
    return _encoder.encode(value)


def decode_parcel(data: bytes) -> Parcel:
    """Decode a message between couriers. Raises msgspec.MsgspecError, as the others do."""
    return decoded(_parcels, data)


def decode_errand(data: bytes) -> PeerRequest:
    return decoded(_errands, data)


def decode_examined(data: bytes) -> Examined:
    return decoded(_examined, data)


def decode_outcome(data: bytes) -> PeerAnswers:
    return decoded(_outcomes, data)

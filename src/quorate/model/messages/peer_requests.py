"""The messages of the peer RPC service, through which a command on one node asks other nodes to do something.

For example, `quorate doctor` asks every node to check itself, and a new secret is stored on all nodes. The command
sends a `PeerRequest` to the service on its own node, over a socket that only root may use. That service multicasts a
`PeerTaskMessage`, collects the nodes' `AnswerPiece` messages, and replies with `PeerAnswers`. In socket and group names
the service is called "courier".

`AgreedSettings` are the parts of quorate.toml that all nodes share.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Final, Union

import msgspec

from quorate.model.boot import BootFacts
from quorate.model.encoding.decoding import decoded
from quorate.model.readiness import CouldStart
from quorate.model.secrets import Secret
from quorate.model.sentences import LocalizedText, Sentence, say, unpack_remedy, with_remedy
from quorate.model.service_files import FilesRequest
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.state.drills import StoreDrillRecordRequest
from quorate.model.state.durations import ActionStats
from quorate.model.state.fencings import FencingAttempts
from quorate.model.state.history import FetchForkRequest
from quorate.model.storage.drbd import DrbdReport
from quorate.model.words import in_words

PEER_RPC_GROUP: Final = "quorate.courier"
BACKGROUND_VARIABLE = "QUORATE_BACKGROUND"  # If it is set, a program's requests have `is_background`.
PIECE_BYTES: Final = 48 * 1024  # The size of one piece of an answer, which is one group message.
ANSWER_BYTES_MAX: Final = 16 * 1024 * 1024  # Per node.
FRAME_BYTES_MAX: Final = 64 * ANSWER_BYTES_MAX
SOCKET_NAME: Final = "courier.sock"
PING_SOCKET_NAME: Final = "ping.sock"
TIMEOUT_MS_MAX: Final = 600_000
# The problems that are reported for a node that is offline, and for one that left before it answered.
NODE_OFFLINE_PROBLEM: Final = say("errands.not-up")
NODE_LEFT_PROBLEM: Final = say("errands.went-away")


class StoreSecretsRequest(msgspec.Struct, frozen=True, kw_only=True, tag="keep-secrets"):
    """Store these secrets. The answer is the number of secrets that changed."""

    secrets: tuple[Secret, ...]


# A ping stores no secrets, because that changes nothing and nodes of every release answer it.
PING_TASK: Final = StoreSecretsRequest(secrets=())


class ReadSecretRequest(msgspec.Struct, frozen=True, kw_only=True, tag="read-secret"):
    """Read one secret. The answer is its value."""

    resource: str
    parameter: str


class ListSecretsRequest(msgspec.Struct, frozen=True, kw_only=True, tag="all-secrets"):
    """List all secrets. The answer is a list of Secret, including deletions."""


class CollectFilesRequest(msgspec.Struct, frozen=True, kw_only=True, tag="collect"):
    """Collect the node's files for a report. The answer maps names to contents."""

    since: int  # This and `until` are wall-clock seconds.
    until: int
    # Regular expressions for the names whose values are masked.
    mask_patterns: tuple[str, ...] = msgspec.field(default=(), name="masks")
    logs: tuple[str, ...] = ()
    # Collect only the files whose names begin with one of these; empty for all.
    name_prefixes: tuple[str, ...] = msgspec.field(default=(), name="parts")


class ExamineNodeRequest(msgspec.Struct, frozen=True, kw_only=True, tag="examine"):
    """Check the node itself for `quorate doctor`. The answer is `NodeExamination`."""


class MachineProblem(msgspec.Struct, frozen=True, kw_only=True):
    """A problem that `quorate check` finds on a machine."""

    code: str = "machine"  # The problem's code in `quorate doctor`.
    place: LocalizedText  # Where the problem is.
    text: str = ""  # The whole problem in English, for a reader that gets no localized message.
    is_fatal: bool = msgspec.field(name="fatal")  # The node cannot run.
    lines: tuple[str, ...] = ()  # The commands to run, or the lines to write.
    localized_message: LocalizedText = msgspec.field(
        default="", name="said"
    )  # The localized problem and remedy, which `unpack_remedy` separates.
    is_refused: bool = False  # The requester was not permitted to check this.

    @property
    def severity(self) -> str:
        return "error" if self.is_fatal else "warning"

    @property
    def message_code(self) -> str:
        """Return the message code of the problem, or "" for plain text."""
        problem, _ = unpack_remedy(self.localized_message)
        return problem.code if isinstance(problem, Sentence) else ""

    @property
    def full_message(self) -> LocalizedText:
        """Return the problem together with its commands, as one message."""
        if not self.lines:
            return self.localized_message or self.text
        if len(self.lines) == 1 and not unpack_remedy(self.localized_message)[1]:
            return with_remedy(self.localized_message, self.lines[0])
        return say("flaws.so", problem=self.localized_message, remedy="; ".join(self.lines))

    def __str__(self) -> str:
        return f"{self.severity}: {in_words(self.place)}: {in_words(self.full_message)}"

    def with_english_texts(self) -> MachineProblem:
        """Return the problem with English texts, so that a node of any release can read it."""
        return msgspec.structs.replace(self, place=in_words(self.place), text=in_words(self.full_message))


class NodeExamination(msgspec.Struct, frozen=True, kw_only=True):
    """A node's answer to `ExamineNodeRequest`."""

    version: str
    digest: str  # The digest of the settings that must be equal on all nodes.
    wall_ms: int  # Its clock at the end of the check.
    took_ms: int = 0  # How long the check took.
    problems: tuple[MachineProblem, ...] = ()
    # The fencing attempts that it knows of.
    fencing_attempts: dict[str, FencingAttempts] = msgspec.field(default={}, name="tried")
    zone: str = ""  # Its time zone.
    # The zone's offsets from UTC in the coming year.
    utc_offsets: tuple[int, ...] = msgspec.field(default=(), name="offsets")
    action_stats: dict[str, ActionStats] = msgspec.field(default={}, name="took")  # How long its agents have taken.
    remote_versions: dict[str, str] = {}  # The versions of the remote nodes to which it is connected.
    is_virtual: bool = False
    watchdog_identity: str = ""  # As its driver reports it.
    # The longest time for which no majority confirmed this node's membership while it ran services. If such a gap gets
    # too long, the node's watchdog resets it.
    renewal_gap_ms: int = 0
    # None if unknown, as from an earlier release, and empty if the node does not have DRBD.
    drbd: tuple[DrbdReport, ...] | None = None
    boot: BootFacts | None = None  # None from an earlier release.


class CheckSettingsRequest(msgspec.Struct, frozen=True, kw_only=True, tag="fit"):
    """Ask whether a node could work with these settings. The answer is `CheckSettingsResult`."""

    agreed: AgreedSettings


class CheckSettingsResult(msgspec.Struct, frozen=True, kw_only=True):
    """A node's answer to `CheckSettingsRequest`. The messages do not include the node's name."""

    objections: tuple[str, ...] = ()  # The reasons why the change would cut this node off from the cluster.
    warnings: tuple[str, ...] = ()
    # The problem of each arbiter (external tie-breaker) that the node could not use. Each problem is also in
    # `warnings`, for nodes of earlier releases.
    arbiter_problems: Mapping[str, str] = msgspec.field(default={}, name="arbiters")
    # The fingerprints of the cluster keys that it has.
    key_fingerprints: tuple[str, ...] = msgspec.field(default=(), name="keys")
    # The settings in its quorate.toml; None if that file is unusable.
    file_settings: AgreedSettings | None = msgspec.field(default=None, name="file")
    # That file differs only because it is out of date: it was not edited, and is about to be rewritten.
    is_file_outdated: bool = msgspec.field(default=False, name="is_behind")
    wall_ms: int = 0  # Its clock at the end of the check.
    took_ms: int = 0  # How long the check took.


class RewriteSettingsFileRequest(msgspec.Struct, frozen=True, kw_only=True, tag="follow"):
    """Rewrite quorate.toml from these settings. The answer is whether it had to change."""

    agreed: AgreedSettings


class RemoveNodeRequest(msgspec.Struct, frozen=True, kw_only=True, tag="see-out"):
    """Drain and stop the node `node`, and remove it from the settings.

    The node that is to be removed sends this request to another node. If the removal fails, the answer gives the
    reason. If it succeeds, the sender has been stopped and receives no answer.
    """

    node: str
    force: bool = False


class MarkRemovedRequest(msgspec.Struct, frozen=True, kw_only=True, tag="mark-removed"):
    """Forbid this node's next start because it is about to be removed, or allow it again. The answer is True."""

    is_removed: bool


class InspectKeepalivedRequest(msgspec.Struct, frozen=True, kw_only=True, tag="inspect-keepalived"):
    """Look for obstacles to the import from keepalived. The answer is `KeepalivedInspection`."""


class KeepalivedInspection(msgspec.Struct, frozen=True, kw_only=True):
    """A node's answer to `InspectKeepalivedRequest`. The messages do not include the node's name."""

    blockers: dict[str, int] = {}  # The reasons why the node cannot switch at all, each with its exit code.
    obstacles: list[str] = []  # These can be accepted with --force.
    warnings: list[str] = []
    active_ids: list[str] = []  # The members of the imported groups that run on the node.
    check_failures: dict[str, str] = {}  # By resource, why the check fails, or "" if it passes.


# Three of these are defined elsewhere. `FetchForkRequest` fetches a saved configuration that has diverged from the cluster's,
# `CouldStart` asks whether a node could start resources, and `StoreDrillRecordRequest` stores the results of planned failover tests.
PeerTask = Union[
    StoreSecretsRequest,
    ReadSecretRequest,
    ListSecretsRequest,
    CollectFilesRequest,
    ExamineNodeRequest,
    CheckSettingsRequest,
    RewriteSettingsFileRequest,
    RemoveNodeRequest,
    MarkRemovedRequest,
    InspectKeepalivedRequest,
    FetchForkRequest,
    CouldStart,
    StoreDrillRecordRequest,
    FilesRequest,
]


class PeerRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request for some nodes to do `work`. If `nodes` is None, all nodes are asked."""

    work: PeerTask
    nodes: tuple[str, ...] | None = None
    timeout_ms: int = 30_000
    is_background: bool = False  # Nobody waits for it, so a node spends time rather than memory.


class PingRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request on the ping socket to find out whether a node answers now. The reply is `PeerAnswers`."""

    node: str
    timeout_ms: Annotated[int, msgspec.Meta(ge=0, le=TIMEOUT_MS_MAX)]


class NodeAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """One node's answer to a request."""

    problem: str = ""  # Why there is no result.
    data: bytes = b""  # The result, in msgpack.
    localized_problem: Sentence | None = msgspec.field(
        default=None, name="said"
    )  # `problem` as a localized message, if it has one.

    @property
    def message_code(self) -> str:
        """Return the message code of the problem, or "" if it has none."""
        problem, _ = unpack_remedy(self.localized_problem or "")
        return problem.code if isinstance(problem, Sentence) else ""


def refusal_answer(message: LocalizedText) -> NodeAnswer:
    return NodeAnswer(problem=in_words(message), localized_problem=message if isinstance(message, Sentence) else None)


class PeerAnswers(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a `PeerRequest`."""

    node: str = ""  # The node that received the request.
    problem: str = ""
    answers: dict[str, NodeAnswer] = {}  # By node. A node that did not answer has an entry with the problem.


class PeerTaskMessage(msgspec.Struct, frozen=True, kw_only=True, tag="ask"):
    """A request from one node's service to the services of `nodes`."""

    id: str
    nodes: tuple[str, ...]
    work: PeerTask
    is_background: bool = False  # See `PeerRequest`.


class AnswerPiece(msgspec.Struct, frozen=True, kw_only=True, tag="piece"):
    """A piece of the sender's answer. The pieces arrive in order."""

    id: str
    is_last: bool
    problem: str = ""
    data: bytes = b""
    localized_problem: Sentence | None = msgspec.field(default=None, name="said")


class SecretsOffer(msgspec.Struct, frozen=True, kw_only=True, tag="offer"):
    """The sender's secrets, which it sends when nodes have joined. Each receiver keeps those that are newer than its
    own.
    """

    secrets: tuple[Secret, ...]
    is_last: bool = True  # The sender has now offered all that it has. Earlier releases do not say so.


GroupPayload = Union[PeerTaskMessage, AnswerPiece, SecretsOffer]

_encoder = msgspec.msgpack.Encoder()
_payload_decoder: msgspec.msgpack.Decoder[GroupPayload] = msgspec.msgpack.Decoder(GroupPayload)
_request_decoder = msgspec.msgpack.Decoder(PeerRequest)
_examined_decoder = msgspec.msgpack.Decoder(NodeExamination)
_answers_decoder = msgspec.msgpack.Decoder(PeerAnswers)


def encode(value: object) -> bytes:
    return _encoder.encode(value)


def decode_group_payload(data: bytes) -> GroupPayload:
    """Decode a message between the nodes' services. Raises msgspec.MsgspecError, as the other decoders do."""
    return decoded(_payload_decoder, data)


def decode_request(data: bytes) -> PeerRequest:
    return decoded(_request_decoder, data)


def decode_examined(data: bytes) -> NodeExamination:
    return decoded(_examined_decoder, data)


def decode_answers(data: bytes) -> PeerAnswers:
    return decoded(_answers_decoder, data)

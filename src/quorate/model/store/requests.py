"""The client protocol of the key-value store: the requests of local programs, and the replies.

The store is replicated between two nodes, and has etcd's keys, leases, transactions and watches. The socket
`RUN_DIR/store.sock` carries length-prefixed msgpack messages. Each reply has the number of its request, so a connection
may have several requests in flight.

A *claim* is a named lock that only one holder can have at a time. The *generation* is a counter that grows whenever the
set of in-sync disks changes.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Annotated, Union

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.encoding.untrusted import decode_bounded
from quorate.model.sentences import Sentence, say

from .entries import Delete, KeyEvent, KeyValue, Put, RestorePart, Transaction
from .won import DISABLED

SOCKET_NAME = "store.sock"
# The socket for the etcd gateway process. It gives access only to keys that begin with `PUBLIC_PREFIX`.
ETCD_SOCKET_NAME = "store-etcd.sock"
ETCD_VERSION = "3.4.0"  # the version that the gateway reports; from this one on, Patroni uses the prefix /v3
ETCD_USER = "quorate-store"  # the gateway runs as this user, if it exists
PUBLIC_PREFIX = b"/"  # the prefix of other programs' keys
INTERNAL_PREFIX = b"quorate/"  # the prefix of the store's own keys, which all have a lease
FRAME_BYTES_MAX = 8 * 1024 * 1024  # a reply may contain the whole store
JOB_PROCESSES_MAX = 5  # how many processes of a job are named
PROCESS_NAME_LENGTH_MAX = 64
CLAIMS_NAMED_MAX = 3  # how many claims a message names


class TransactionRequest(msgspec.Struct, frozen=True, tag="do"):
    """A request to run a transaction."""

    transaction: Transaction = msgspec.field(name="do")


class ReadRequest(msgspec.Struct, frozen=True, tag="read"):
    """A request to read a key or a range of keys."""

    key: bytes
    end: bytes = b""
    is_linearizable: bool = msgspec.field(
        default=True, name="is_fresh"
    )  # the result must include every change acknowledged to any client before the request


class GrantLeaseRequest(msgspec.Struct, frozen=True, tag="grant"):
    """A request for a new lease."""

    ttl_ms: int


class RenewLeaseRequest(msgspec.Struct, frozen=True, tag="renew"):
    lease: int


class RevokeLeaseRequest(msgspec.Struct, frozen=True, tag="revoke"):
    lease: int


class JobProcess(msgspec.Struct, frozen=True):
    """A process that runs under a claim. `command` is its name without the arguments, which may contain secrets."""

    pid: int
    command: Annotated[str, msgspec.Meta(max_length=PROCESS_NAME_LENGTH_MAX)]


class ClaimJob(msgspec.Struct, frozen=True, kw_only=True):
    """What holds a claim: the command's main process, or the processes that it has left running."""

    processes: Annotated[tuple[JobProcess, ...], msgspec.Meta(max_length=JOB_PROCESSES_MAX)]  # the oldest ones
    process_count: int
    has_command_exited: bool


class ClaimRequest(msgspec.Struct, frozen=True, tag="claim"):
    """A request to claim a name for this node."""

    name: str
    ttl_ms: int = 0  # 0: until the claim is released or the node reboots
    holder: str = ""  # distinguishes holders on this node, which exclude each other
    job: ClaimJob | None = None  # in a renewal by the guardian of a job


class ReleaseClaimRequest(msgspec.Struct, frozen=True, tag="release"):
    """A request to release a claim. If `holder` is None, it applies to any holder on this node."""

    name: str
    holder: str | None = None
    is_forced: bool = False  # without a holder, it also applies to the other node, if that is not in the store


class ListClaimsRequest(msgspec.Struct, frozen=True, tag="claims"):
    """A request to list all claims that are held, or only the one with this name."""

    name: str = ""


class RestoreRequest(msgspec.Struct, frozen=True, tag="restore"):
    """A request with one part of a backup. The last part applies all of them atomically."""

    part: RestorePart


class StoreStateRequest(msgspec.Struct, frozen=True, tag="look"):
    """A request for the `StoreState`."""


class AcceptLossRequest(msgspec.Struct, frozen=True, tag="accept-loss"):
    """An operator's decision to use this disk's values. `node` is the other node, whose newer values may be lost."""

    node: str


class WatchRequest(msgspec.Struct, frozen=True, tag="watch"):
    """A request to watch these keys from the revision `start_revision`, or from now if it is 0.

    The replies are `WatchStarted`, any number of `WatchEvents`, and finally `WatchEnded`, all with the same number.
    """

    key: bytes
    end: bytes = b""
    start_revision: int = msgspec.field(default=0, name="since")


class CancelWatchRequest(msgspec.Struct, frozen=True, tag="unwatch"):
    """A request to end the watch whose request had this number. There is no reply."""

    number: int


class LeaveStoreRequest(msgspec.Struct, frozen=True, tag="part"):
    """A request that this node leave the store but stay in the cluster. The other node continues without it."""


StoreRequest = Union[
    TransactionRequest,
    ReadRequest,
    GrantLeaseRequest,
    RenewLeaseRequest,
    RevokeLeaseRequest,
    ClaimRequest,
    ReleaseClaimRequest,
    ListClaimsRequest,
    RestoreRequest,
]


class TransactionDone(msgspec.Struct, frozen=True, kw_only=True, tag="done"):
    """The result of a transaction."""

    revision: int
    succeeded: bool
    # for each step: None, the number of deleted keys, or a nested result
    steps: tuple[Union[TransactionDone, int, None], ...] = ()


class ReadResult(msgspec.Struct, frozen=True, kw_only=True, tag="found"):
    """The reply to `ReadRequest`."""

    revision: int
    rows: tuple[tuple[bytes, KeyValue], ...]


class RefusedReply(msgspec.Struct, frozen=True, kw_only=True, tag="refused"):
    """The reply that a request was refused. Nothing was changed.

    `code` is "no-lease", "full", "too-large", "other-restore", or a code from the table `store` in `model.words`.
    `subject` is the node or name for that message.
    """

    code: str
    subject: str = msgspec.field(default="", name="about")
    job: ClaimJob | None = None  # with "held-by-command"


class LeaseReply(msgspec.Struct, frozen=True, tag="granted"):
    """The reply about a lease, with its number and TTL. `ttl_ms` is -1 if the lease does not exist or has ended."""

    lease: int
    ttl_ms: int


class ClaimStatus(msgspec.Struct, frozen=True, tag="claimed"):
    """The reply about a claim."""

    name: str
    node: str  # the node that has the claim; "" if none
    is_held_by_requester: bool = msgspec.field(
        name="is_mine"
    )  # In a `ClaimList` this means that any program on this node holds it.
    job: ClaimJob | None = None  # known only on the node that has the claim
    is_stranded: bool = False  # `node` has left without releasing the claim


class ClaimList(msgspec.Struct, frozen=True, tag="held"):
    """The reply to `ListClaimsRequest`."""

    claims: tuple[ClaimStatus, ...]


class UnavailableReply(msgspec.Struct, frozen=True, tag="unavailable"):
    """The reply that a request cannot be served now. The store's process may fill in `subject` and `because`."""

    code: str  # the reason: a code from the table `store` in `model.words`
    may_take_effect: bool = msgspec.field(default=False, name="may_count")  # the change may still take effect
    subject: str = msgspec.field(default="", name="about")
    because: Sentence | None = None  # what the manager is waiting for


class StoreState(msgspec.Struct, frozen=True, kw_only=True, tag="looks"):
    """The state of the store on this node."""

    node: str
    other: str
    # The mode is "waits" (alone, and not allowed to continue yet), "going" (preparing to continue alone), "alone"
    # (serving without the other node), "meeting" (synchronizing with it), "both" (serving from both disks) or "closed"
    # (the values may lack acknowledged changes).
    mode: str
    why: str  # why the store accepts no changes; "" if it does
    generation: int
    revision: int
    keys: int
    leases: int
    claims: int
    bytes: int = 0
    is_released: bool = False  # this node has left the store, and the other continues without it
    kept: tuple[str, ...] = ()  # backup files of values that the store had to discard
    because: Sentence | None = None  # what the manager is waiting for
    # Whether reads are answered, and whether leases are granted and renewed. An earlier release does not say.
    reads_work: bool | None = None
    leases_work: bool | None = None
    is_counted: bool = True  # False while the figures do not include the whole journal yet; the client asks again
    jobs: dict[str, ClaimJob] = {}  # the jobs on this node, by the name of their claim
    stranded_claims: tuple[str, ...] = ()  # the claims that the other node has left without releasing


class WatchStarted(msgspec.Struct, frozen=True, tag="watching"):
    """The reply that the watch has started."""


class WatchEvents(msgspec.Struct, frozen=True, tag="seen"):
    """Changes to watched keys."""

    events: tuple[KeyEvent, ...]


class WatchEnded(msgspec.Struct, frozen=True, tag="ended"):
    """The watch has ended and may have missed changes, so the client must read everything again."""

    oldest_revision: int = msgspec.field(name="oldest")  # the first revision from which a watch can start


StoreReply = Union[TransactionDone, ReadResult, RefusedReply, LeaseReply, ClaimStatus, ClaimList, UnavailableReply]


class NumberedRequest(msgspec.Struct, frozen=True, array_like=True):
    """A request, with the number that its reply will carry."""

    number: int
    request: Union[
        StoreRequest, StoreStateRequest, AcceptLossRequest, LeaveStoreRequest, WatchRequest, CancelWatchRequest
    ]
    uid: int | None = None  # the user on whose behalf the etcd gateway asks; ignored on `store.sock`


class NumberedReply(msgspec.Struct, frozen=True, array_like=True):
    """A reply, with the number of its request. `store_id`, `generation` and `revision` describe the store at the time
    of the reply.
    """

    number: int
    reply: Union[StoreReply, StoreState, WatchStarted, WatchEvents, WatchEnded] = msgspec.field(name="answer")
    store_id: int = msgspec.field(default=0, name="cluster")  # the random id of the store
    generation: int = 0
    revision: int = 0


_encoder = msgspec.msgpack.Encoder()
_request_decoder = msgspec.msgpack.Decoder(NumberedRequest)
_reply_decoder = msgspec.msgpack.Decoder(NumberedReply)


def encode(value: NumberedRequest | NumberedReply) -> bytes:
    return _encoder.encode(value)


def decode_request(data: bytes) -> NumberedRequest:
    """Decode a client's request. Raises msgspec.MsgspecError."""
    return decode_bounded(_request_decoder, data)


def decode_reply(data: bytes) -> NumberedReply:
    """Decode the store's reply. Raises msgspec.MsgspecError."""
    return decoded(_reply_decoder, data)


# Access control: find the keys that a request touches, so that a program can be restricted to its own.


def is_within_prefix(request: object, prefix: bytes) -> bool:
    """Return whether all keys of the request begin with `prefix`.

    Lease requests have no keys, so any client that knows a lease's number may renew or revoke it.
    """
    return all(_is_range_under(key, end, prefix) for key, end in _ranges(request))


def _ranges(request: object) -> Iterator[tuple[bytes, bytes]]:
    match request:
        case TransactionRequest():
            yield from _ranges(request.transaction)
        case ReadRequest() | WatchRequest() | Delete():
            yield request.key, request.end
        case Put():
            yield request.key, b""
        case Transaction():
            yield from ((compare.key, b"") for compare in request.compare)
            for step in (*request.then, *request.otherwise):
                yield from _ranges(step)
        case _:
            return


def _is_range_under(key: bytes, end: bytes, prefix: bytes) -> bool:
    return key.startswith(prefix) and (not end or (end != b"\0" and end <= prefix_end(prefix)))


def prefix_end(prefix: bytes) -> bytes:
    """Return the first key after all keys with this prefix, or a zero byte if there is none."""
    stripped = prefix.rstrip(b"\xff")
    return stripped[:-1] + bytes((stripped[-1] + 1,)) if stripped else b"\0"


def is_disabled(reply: UnavailableReply) -> bool:
    """Return whether the reply comes from a store that is disabled after an internal error.

    Such a store usually replies with the code `DISABLED`. But a program that runs a command under a claim gets the code
    "leaving", which makes it stop the command. The real cause is then in `because`.
    """
    return reply.code == DISABLED or (reply.because is not None and reply.because.code == f"store.{DISABLED}")


def unavailable_message(reply: UnavailableReply) -> Sentence:
    """Return the message that explains why the store cannot serve a request now."""
    reason = say(f"store.{DISABLED if is_disabled(reply) else reply.code}", node=reply.subject)
    # the other node is not known to be powered off
    if reply.because is not None and reply.code == "not-off":
        reason = say("store.not-off-because", node=reply.subject, because=reply.because)
    return say("store.may-count", why=reason) if reply.may_take_effect else reason


def stranded_message(node: str, names: Sequence[str], count: int = 0) -> Sentence:
    """Return the message that names the claims with which a node has left, and how to free them.

    `count` is their number, if `names` has only the first ones.
    """
    shown: list[str | Sentence] = [*names[:CLAIMS_NAMED_MAX]]
    if hidden_count := max(count, len(names)) - len(shown):
        shown.append(say("store.more-processes", count=hidden_count))
    return say("store.stranded", node=node, names=tuple(shown), name=shlex.quote(names[0]))


def job_message(name: str, job: ClaimJob) -> Sentence:
    """Return the message that names the processes that hold a claim."""
    processes = [say("store.process", pid=process.pid, command=process.command) for process in job.processes]
    if job.process_count > len(processes):
        processes.append(say("store.more-processes", count=job.process_count - len(processes)))
    return say(
        "store.held-after-command" if job.has_command_exited else "store.held-by-process",
        name=name,
        processes=tuple(processes) or (say("store.unknown-process"),),
    )

"""What the drivers tell the manager. Each comes with `now` (BOOTTIME ns) as the second argument of `handle`."""

from __future__ import annotations

from typing import Literal, Union

import msgspec

from quorate.model import alerts, entries
from quorate.model.agents.waits import WaitSample
from quorate.model.arbiters import ArbiterAnswer
from quorate.model.engine import group
from quorate.model.graph import Graph
from quorate.model.messages import protocol, remote
from quorate.model.promises import FeederReport
from quorate.model.sentences import Said, Sentence
from quorate.model.settings.agreed import Agreed
from quorate.model.zones import UTC, Zone


class StoredState(msgspec.Struct, frozen=True, kw_only=True):
    """What the disk held at the start: None where there was nothing. `report` names a damaged file that was passed
    over.

    `journal`: the changes since `cib`, encoded `entries.Change` with the position after each; `position` is that after
    all of them, `base` that of `cib` itself (the lowest of all if it is not known). `dirty` and `forked`: as
    `SavePromise` kept them. `promises`: as `SavePromiseTable` kept them."""

    promised: int
    position: entries.Position
    cib: bytes | None
    report: str = ""
    journal: tuple[tuple[entries.Position, bytes], ...] = ()
    base: entries.Position = entries.Position(0, 0)
    dirty: bool = False
    forked: str = ""
    promises: bytes = b""


class Started(msgspec.Struct, frozen=True, kw_only=True):
    """The manager begins. `boot_id` of the machine, `incarnation` a random number, `wall` seconds now in `zone`, `facts` what
    `SaveFacts` kept during this boot (empty: nothing), `alert_records` what `KeepAlert` kept, in order."""

    boot_id: str
    incarnation: int
    stored: StoredState
    wall: int
    facts: bytes = b""
    alert_records: tuple[alerts.Record, ...] = ()
    zone: Zone = UTC


class WallClock(msgspec.Struct, frozen=True, kw_only=True):
    """The driver's wall time, given before events whose handling stamps status (monotonic enough: never used to
    decide safety), and the machine's time zone, for rules with dates."""

    wall: int
    zone: Zone = UTC


class FromEngine(msgspec.Struct, frozen=True, kw_only=True):
    event: group.EngineEvent


class TimerFired(msgspec.Struct, frozen=True, kw_only=True):
    name: str


class Saved(msgspec.Struct, frozen=True, kw_only=True):
    """A SaveState, SavePromise or AppendJournal is durable; `error` if it is not (disk full: this node must not
    acknowledge). `shortage`: a sentence while the disk has no more room than what is kept back for such writes."""

    key: int
    error: str = ""
    shortage: str = ""


class AgentExited(msgspec.Struct, frozen=True, kw_only=True):
    """An agent's action is over. `rc` is the OCF exit code (LSB and systemd already mapped). Exactly one per
    RunAgent/RunFenceAgent.

    `timed_out`: ended by its timeout. `killed`: by KillAgent. `missing`: the agent is not installed. `alive`: its
    process group could not be ended within the grace: what it does is unknown, and another of these events follows when
    it is gone after all. `reason`: last ocf-exit-reason; `output`: bounded standard output (fence lists,
    metadata), `errors`: bounded standard error. `exit_code`: the agent's own, before `rc` was made of it; None: it gave none,
    or `rc` is it. `ended`, `left`: processes that a successful stop had left behind, in words: those that were ended afterwards, and those
    that live on.
    `system_stops`: the machine is being shut down, which may have ended the service. `is_polled`: it runs, and this node would learn of its
    end by a monitor only. `said`: the reason with its code, where it is this program's and not the agent's. `is_refused`: the
    driver did not run the agent, for the reason in `said`. `is_recovering`: the service's own supervisor is bringing it back."""

    key: str
    rc: int
    timed_out: bool = False
    killed: bool = False
    missing: bool = False
    alive: bool = False
    reason: str = ""
    output: str = ""
    errors: str = ""
    exit_code: int | None = None
    started_at: int = 0  # wall seconds
    execution_ms: int = 0
    ended: tuple[str, ...] = ()
    left: tuple[str, ...] = ()
    system_stops: bool = False
    is_polled: bool = False
    said: Sentence | None = None
    is_refused: bool = False
    is_recovering: bool = False


class ServiceNews(msgspec.Struct, frozen=True, kw_only=True):
    """The kernel or systemd tells that a service of this node may have ended: its processes have, its unit is not active any more, or an
    address or a mount is gone. Reason enough to ask its agent, and for nothing else. Events may be lost, doubled, late and false.

    `name`: the resource, the address or the place. `is_supervised`: a process above the one that has ended lives, and may start it
    again. `has_crashed`: it is known that nobody meant the service to end. `was_stopped`: it is known that somebody did."""

    about: Literal["service", "address", "mount"]
    name: str
    is_supervised: bool = False
    has_crashed: bool = False
    was_stopped: bool = False


class AgentSlow(msgspec.Struct, frozen=True, kw_only=True):
    """A resource agent's action has used up most of its time, and this is what its processes were doing. Comes up to twice for a RunAgent,
    before its `AgentExited`; not at all where nobody could look."""

    key: str
    look: WaitSample


class AlertExited(msgspec.Struct, frozen=True, kw_only=True):
    """An alert agent has ended. `rc`: its exit code, 75 asks for another call later. `reason`: why it could not be run,
    or the last line that it printed on standard error."""

    key: str
    rc: int
    timed_out: bool = False
    reason: str = ""


class MetadataLoaded(msgspec.Struct, frozen=True, kw_only=True):
    """The agent's metadata XML, or None with the reason."""

    agent: str
    xml: bytes | None
    error: str = ""


class Scheduled(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to RunScheduler: the graph, or None with the error. `messages`: warnings for people. `input_name`:
    where the driver kept the input, for people."""

    key: int
    graph: Graph | None
    error: str = ""
    messages: tuple[str, ...] = ()
    input_name: str = ""


class Asked(msgspec.Struct, frozen=True, kw_only=True):
    """A client's request; `uid` of its real user, checked by the driver. `user`: whose rights count, with the `groups` of that user.
    `remote`: the remote node on which it was asked, "" for none; then uid, user and groups are only what that machine says."""

    client: int
    uid: int
    user: str
    groups: tuple[str, ...] = ()
    request: protocol.Request
    remote: str = ""


class ClientGone(msgspec.Struct, frozen=True, kw_only=True):
    client: int


class ArbiterAnswered(msgspec.Struct, frozen=True, kw_only=True):
    answer: ArbiterAnswer


class FeederReported(msgspec.Struct, frozen=True, kw_only=True):
    """The feeder's report has changed."""

    report: FeederReport


class FileRead(msgspec.Struct, frozen=True, kw_only=True):
    """The event that this node's quorate.toml has changed. `file` is what it says of the cluster's settings."""

    file: Agreed


class StopAsked(msgspec.Struct, frozen=True, kw_only=True):
    """SIGTERM: leave cleanly (empty this node first); a second one stops at once, leaving services running."""

    at_once: bool = False
    signal: entries.StopSignal | None = None


class Applied(msgspec.Struct, frozen=True, kw_only=True):
    """An entry took its place in the agreed order and the replicated state has changed accordingly.

    `view_index`: its number in this view. Not yet committed. `mine`: submitted by this node. `changed`: False for what stood there
    already: nothing follows from it."""

    entry: entries.Entry
    view_index: int
    mine: bool
    rc: int = 0
    message: Said = ""
    changed: bool = True


class Committed(msgspec.Struct, frozen=True, kw_only=True):
    """An entry is committed (once for each entry that gets there, in order). Side effects may run now, rights
    permitting."""

    entry: entries.Entry
    view_index: int
    mine: bool


class EntryLost(msgspec.Struct, frozen=True, kw_only=True):
    """An entry that this node submitted was not delivered, or was void at a view change. Derive it anew."""

    entry: entries.Entry
    cause: str


class Rights(msgspec.Struct, frozen=True, kw_only=True):
    """What this node may do now (see core/quorum). `quorate` as in have-quorum; `why`: code of the reason for each
    missing right. `deliberating`: nothing is begun or ended, for the moment in which an arbiter's word is awaited, or in which the others
    are ahead in a change of the engine, or while the nodes' files differ in who counts."""

    keep: bool
    fence: bool
    write: bool
    take_over: bool
    quorate: bool
    policy: str  # effective no-quorum-policy
    why: tuple[tuple[str, str], ...] = ()
    deliberating: bool = False

    @property
    def is_disputed(self) -> bool:
        """The nodes' files differ in who counts."""
        return ("fence", "files") in self.why


class Situation(msgspec.Struct, frozen=True, kw_only=True):
    """The standing facts after each synchronisation, given to every machine of the manager when one of them changes.

    Names sorted. `online`: synced members. `absent`: known nodes that are not members. `graced`: absent managers of
    live nodes whose grace has not run out (counted as online, nothing moves). `dc`: None while synchronising.
    `exclusive`: no other partition can have the right to fence now (a majority or an arbiter's grant; not two_node, not
    policy ignore). `postponed`: absent nodes against which nothing is done before time or a person says so. `lapses`:
    (lost node, milliseconds) that this partition waits by the node's promise; `lapsed_at`: (lost node, BOOTTIME ns) at which
    that wait is over. `unproven`: lost nodes that are not taken for off although fencing is disabled, because no wait proves it.
    `presumed_off`: where nodes self-fence, the only lost ones that `stonith-enabled=false` alone settles; None elsewhere.
    `watchdogs`: nodes whose watchdog may count as a fence device."""

    view: group.View | None
    synced: bool
    node: str
    dc: str | None
    online: tuple[str, ...]
    graced: tuple[str, ...]
    absent: tuple[str, ...]
    rights: Rights
    boot_ids: tuple[tuple[str, str], ...]  # of every node ever seen in this cluster's life
    incarnation: int
    exclusive: bool = False
    postponed: tuple[str, ...] = ()
    lapses: tuple[tuple[str, int], ...] = ()
    lapsed_at: tuple[tuple[str, int], ...] = ()
    unproven: tuple[str, ...] = ()
    presumed_off: tuple[str, ...] | None = None
    watchdogs: tuple[str, ...] = ()


class RemoteHeard(msgspec.Struct, frozen=True, kw_only=True):
    """What a remote node says. `call`: of the `CallRemote` by which it was reached."""

    node: str
    call: int
    message: remote.FromRemote


class RemoteLost(msgspec.Struct, frozen=True, kw_only=True):
    """A call has not reached the remote node, or the connection has ended. `cause`: a sentence."""

    node: str
    call: int
    cause: str


class HeartbeatRefused(msgspec.Struct, frozen=True, kw_only=True):
    """A peer's kernel has refused a heartbeat: its machine is alive, and no engine runs there."""

    peer: int


class SituationChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The situation has just become another one. This comes at once; the `Situation` itself goes through the inner queue."""

    before: Situation
    after: Situation


class LetGo(msgspec.Struct, frozen=True):
    """The DC's word that this node may leave is committed. Nothing that waits in the inner queue is done any more."""


class Drained(msgspec.Struct, frozen=True):
    """The inner queue is empty and the situation stands: the time for what a part does by itself."""


class AnswersDue(msgspec.Struct, frozen=True):
    """All parts have heard `Drained`: clients that wait for a state of the cluster can be answered."""


class Handled(msgspec.Struct, frozen=True):
    """All that follows from an event of the driver is done. A part may still set timers, by `Outputs.do`, and returns nothing."""


Event = Union[
    Started,
    WallClock,
    FromEngine,
    TimerFired,
    Saved,
    AgentExited,
    ServiceNews,
    AgentSlow,
    AlertExited,
    MetadataLoaded,
    Scheduled,
    Asked,
    ClientGone,
    ArbiterAnswered,
    StopAsked,
]
Outer = Union[Event, FeederReported, FileRead, RemoteHeard, RemoteLost]  # what a driver tells the manager
Inner = Union[Applied, Committed, EntryLost, Situation]
Routed = Union[  # what a part of the manager can hear; it gets the engine's events without their `FromEngine`
    Outer, Inner, group.EngineEvent, HeartbeatRefused, SituationChanged, LetGo, Drained, AnswersDue, Handled
]

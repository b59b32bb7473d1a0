"""What the manager's machines ask for. The driver (daemon or simulator) carries effects out in list order.

Machines inside the manager use `Log` to put an entry into the replicated log; `core/manager` turns it into engine traffic.
All others go to the driver. Every effect that takes time is answered by an event of `core/events` with the same key.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Union

import msgspec

from quorate.core import events as ev
from quorate.model import alerts, entries
from quorate.model.agents import for_log
from quorate.model.arbiters import Question
from quorate.model.engine import group
from quorate.model.messages import protocol, remote
from quorate.model.promises import FeederTerms
from quorate.model.settings.agreed import Agreed
from quorate.model.state.history import Reaches, comment

if TYPE_CHECKING:
    from quorate.model.cib import Cib


class SetTimer(msgspec.Struct, frozen=True, kw_only=True):
    """Fire `TimerFired(name)` at `at` (BOOTTIME ns); replaces a timer of the same name. A late one is harmless."""

    name: str
    at: int


class CancelTimer(msgspec.Struct, frozen=True, kw_only=True):
    name: str


class Report(msgspec.Struct, frozen=True, kw_only=True):
    """A message a user may see: `code` from the machine's own list, `fields` for the text. severity: debug, info,
    notice, warning, error, critical. Logs, alerts and explanations are views of it."""

    severity: str
    code: str
    fields: dict[str, str] = msgspec.field(default_factory=dict)


class Log(msgspec.Struct, frozen=True, kw_only=True):
    """Put an entry into the replicated log (inside the manager only). Lost ones come back as `EntryLost`."""

    entry: entries.Entry


class ToEngine(msgspec.Struct, frozen=True, kw_only=True):
    request: group.EngineRequest


class SaveState(msgspec.Struct, frozen=True, kw_only=True):
    """Store atomically and durably: the promise, and the configuration as the new generation. Answer: `Saved(key)`.

    `cib` is serialised by the driver at once (before it returns), so the machine may go on changing it. `lineages`: what it has
    behind it. `change`: the encoded `entries.Change` that it comes from, without its XML; b"" when it comes from another node."""

    key: int
    promised: int
    position: entries.Position
    cib: Cib
    lineages: Reaches = ()
    change: bytes = b""

    def document(self) -> bytes:
        """What is stored: the configuration, and what must come back with it."""
        return self.cib.serialize() + comment(self.lineages)


class AppendJournal(msgspec.Struct, frozen=True, kw_only=True):
    """Append configuration entries (encoded `entries.Change`) with the position after each. Answer: `Saved(key)`
    after fsync."""

    key: int
    records: tuple[tuple[entries.Position, bytes], ...]


class SavePromise(msgspec.Struct, frozen=True, kw_only=True):
    """Store the promised epoch durably, and the lineage that the stored state belongs to from now on. Answer:
    `Saved(key)`.

    `dirty`: the stored configuration holds changes that were never committed. `forked`: the name of the fork that it is,
    "" if it is none. Both stand until the next SavePromise."""

    key: int
    promised: int
    lineage: int
    dirty: bool = False
    forked: str = ""


class SavePromiseTable(msgspec.Struct, frozen=True, kw_only=True):
    """Store the table of self-fencing promises durably. Answer: `Saved(key)`; given back in `StoredState.promises`.

    `binds_release`: a release without promises must refuse to run with this state directory."""

    key: int
    data: bytes
    binds_release: bool


class SaveFork(msgspec.Struct, frozen=True, kw_only=True):
    """Keep what this node had and the cluster has not chosen: a file named in the report. No answer.

    `lost`: there are changes in it that the cluster does not have, so people are told until somebody has looked. `base`: the last
    position that both had, if it is known."""

    name: str
    cib: Cib
    lost: bool = False
    base: entries.Position | None = None


class SaveFacts(msgspec.Struct, frozen=True, kw_only=True):
    """Keep `data` in the run directory (gone with the boot): what a restarted manager must know. Given back in
    `Started.facts`."""

    data: bytes


class SaveSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster's settings are these from now on: keep them for the next start, bring this node's file in line with them unless
    somebody has edited it, and let everything on this node that holds settings work by them. `passed`: an edited file that is no wish
    any more, for `ManagerConfiguration.passed`. No answer."""

    agreed: Agreed
    passed: Agreed | None = None


class SwitchEngine(msgspec.Struct, frozen=True, kw_only=True):
    """Run this engine in place of the present one from `at` on (ns of BOOTTIME); the manager goes on. Where it runs already nothing
    happens. Answer: `EngineGone` and a view, as after any other end of an engine. All nodes do so: until `meet_by` no view is told that
    lacks one of them. `between`: on the disk before anything else, for `ManagerConfiguration.between` at the next start; if that cannot be
    written, the engine stays."""

    engine: str
    at: int
    meet_by: int = 0
    between: tuple[str, ...] = ()


class RunAgent(msgspec.Struct, frozen=True, kw_only=True):
    """Run one action of a resource agent (ocf, lsb, systemd, service). Answer: exactly one `AgentExited(key)`.

    `key` is unique on this node for this manager's run. The driver writes the ledger before it executes, builds the
    environment (CONTRACT: OCF_*), and at `timeout_ms` ends the whole process group (`AgentExited.timed_out`)."""

    key: str
    resource: str  # instance id for OCF_RESOURCE_INSTANCE
    agent_class: str
    provider: str | None
    agent: str
    operation: str
    interval_ms: int
    timeout_ms: int
    parameters: dict[str, str]
    meta: dict[str, str]


class RunFenceAgent(msgspec.Struct, frozen=True, kw_only=True):
    """Run a fence agent with `parameters` as k=v lines on standard input (action= included). Answer:
    `AgentExited(key)`."""

    key: str
    agent: str  # fence_ipmilan, ...
    action: str
    timeout_ms: int
    parameters: dict[str, str]
    device: str = ""  # id of the resource, for its secrets


class KillAgent(msgspec.Struct, frozen=True, kw_only=True):
    """End the process group of a running action now (its `AgentExited` follows, `killed`)."""

    key: str


class LoadMetadata(msgspec.Struct, frozen=True, kw_only=True):
    """Ask the agent for its metadata (cached by the driver). Answer: `MetadataLoaded(agent)`."""

    agent: str  # class[:provider]:type


class KeepAlert(msgspec.Struct, frozen=True, kw_only=True):
    """Append to the journal of alerts, before anything that follows; `replaces`: in place of all that is in it. No
    answer; given back in `Started.alert_records`."""

    record: alerts.Record
    replaces: bool = False


class RunAlert(msgspec.Struct, frozen=True, kw_only=True):
    """Call an alert agent (`path`) for one recipient, with the least rights, ended as a group at the recipient's
    timeout. Answer: exactly one `AlertExited(key)`."""

    key: str
    path: str
    alert: str
    recipient: alerts.Recipient
    event: alerts.AlertEvent


class CallRemote(msgspec.Struct, frozen=True, kw_only=True):
    """Connect to a remote node, in place of any connection to it that there is. Answer: `RemoteHeard` for each message that it sends, and
    at the end one `RemoteLost`, unless it was hung up. `is_of_machine`: the address may be the name of the node on which a container
    runs."""

    node: str
    call: int
    address: str
    port: int
    is_of_machine: bool = False


class ToRemote(msgspec.Struct, frozen=True, kw_only=True):
    """Say this on the present connection; without one, to nobody."""

    node: str
    message: remote.ToRemote


class HangUp(msgspec.Struct, frozen=True, kw_only=True):
    """End the connection, after what was said. No answer."""

    node: str


class RunScheduler(msgspec.Struct, frozen=True, kw_only=True):
    """Schedule this CIB (serialised by the driver at once) as of the driver's wall time. Answer: `Scheduled(key)`."""

    key: int
    cib: Cib


class Answer(msgspec.Struct, frozen=True, kw_only=True):
    """A reply to a client's request. `client` is the driver's number for the connection."""

    client: int
    answer: protocol.Answer


class AskArbiter(msgspec.Struct, frozen=True, kw_only=True):
    """Ask an arbiter. Answer: `ArbiterAnswered` with the question's key, within the arbiter's timeout; `SILENT` when
    nothing came. A question may follow while an earlier one is still open."""

    question: Question


class TellFeeder(msgspec.Struct, frozen=True, kw_only=True):
    """Give the feeder these terms. From now on the driver checks each start by them (`core/promises/feeding.start_refusal`)."""

    terms: FeederTerms


class StopNode(msgspec.Struct, frozen=True, kw_only=True):
    """The effect that ends this node, which must not go on: `reboot`/`off` by self-fencing (sysrq or the like), or `exit` of the manager.

    how: "reboot" | "off" | "exit" | "left" (the whole stack stops: a clean departure, or one that took too long). `is_emptied`:
    nothing runs here any more, so that the watchdog may be disarmed."""

    how: str
    cause: str
    is_emptied: bool = False


Effect = Union[
    SetTimer,
    CancelTimer,
    Report,
    Log,
    ToEngine,
    SaveState,
    AppendJournal,
    SavePromise,
    SavePromiseTable,
    SaveFork,
    SaveFacts,
    SaveSettings,
    SwitchEngine,
    RunAgent,
    RunFenceAgent,
    KillAgent,
    LoadMetadata,
    KeepAlert,
    RunAlert,
    CallRemote,
    ToRemote,
    HangUp,
    RunScheduler,
    Answer,
    AskArbiter,
    TellFeeder,
    StopNode,
]


class Effects(list[Effect]):
    """What comes of one event, in order: a machine and its parts add to the same."""

    def log(self, entry: entries.Entry) -> None:
        self.append(Log(entry=entry))

    def report(self, severity: str, code: str, **fields: str) -> None:
        self.append(Report(severity=severity, code=code, fields=fields))

    def set_timer(self, name: str, at: int) -> None:
        self.append(SetTimer(name=name, at=at))

    def cancel_timer(self, name: str) -> None:
        self.append(CancelTimer(name=name))

    def take(self) -> list[Effect]:
        """Hand out the effects to the one who carries them out. The next event begins with none."""
        effects = list(self)
        self.clear()
        return effects


def agent_reports(errors: str, *, failed: bool, **about: str) -> list[Report]:
    """One report for each line. `about`: which agent, in the fields of a sentence of "agent-says"."""
    severity = "warning" if failed else "info"
    return [Report(severity=severity, code="agent-says", fields={**about, "text": line}) for line in for_log(errors)]


# What the machines of a manager give out. The last is of a connection to a remote node.
Output = Effect | ev.Inner | ev.AgentExited

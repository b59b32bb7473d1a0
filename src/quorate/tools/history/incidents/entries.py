"""What the log's entries say that has happened: the facts of which incidents are made.

A fact is the same whether an entry was recorded or is told from what the cluster remembers of it.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping

import msgspec
from lxml import etree

from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import ResourceVariant, Role, WorkingSet
from quorate.model import entries
from quorate.model.cib import CibError
from quorate.model.cib.document import parse_fragment
from quorate.model.cib.status import COMPLETE, TIMEOUT, effective_rc, has_failed
from quorate.model.ids import MILLISECOND
from quorate.model.masked_urls import mask_urls
from quorate.model.options import CLUSTER
from quorate.model.sentences import Said, say
from quorate.model.state.fencings import LAPSE
from quorate.model.words import readable
from quorate.tools.monitor.words import RC_TEXT, result

# What a configuration wants to run, and what runs: as much of both as an account of incidents needs.


def plain(resource: str) -> str:
    """The primitive of an instance."""
    return resource.partition(":")[0]


class Placement(msgspec.Struct, frozen=True, order=True):
    """An instance of a resource on a node. `resource`: as the status section names it."""

    resource: str
    node: str
    is_promoted: bool = False


class Configured(msgspec.Struct, frozen=True, kw_only=True):
    """Primitives by their names. `wanted`: that are to run; `lonely`: that may run once only. `ignored`: operations whose failure changes
    nothing. `runs`: None where it follows from what has happened."""

    wanted: frozenset[str] = frozenset()
    lonely: frozenset[str] = frozenset()
    promotable: frozenset[str] = frozenset()
    ignored: frozenset[tuple[str, str]] = frozenset()
    runs: frozenset[Placement] | None = None


def configured(ws: WorkingSet, *, with_places: bool = True) -> Configured:
    wanted, lonely, promotable, ignored, runs = set(), set(), set(), set(), set()
    for top in ws.resources:
        for each in primitives(top):
            name = plain(each.history_id)
            if each.is_fencing_device or each.removed:
                continue
            if each.target_role is not Role.STOPPED:
                wanted.add(name)
            if top.kind in (ResourceVariant.PRIMITIVE, ResourceVariant.GROUP):
                lonely.add(name)
            if top.promotable:
                promotable.add(name)
            ignored |= {(name, op.name or "") for op in each.configured if op.xml.get("on-fail") == "ignore"}
            runs |= {Placement(each.history_id, node.name, each.role is Role.PROMOTED) for node in each.running_on}
    return Configured(
        wanted=frozenset(wanted),
        lonely=frozenset(lonely),
        promotable=frozenset(promotable),
        ignored=frozenset(ignored),
        runs=frozenset(runs) if with_places else None,
    )


CHANGES = frozenset(
    {"start", "stop", "promote", "demote", "migrate_to", "migrate_from"}
)  # where a resource is, or its role
RUNS, RUNS_NOT, RUNS_PROMOTED = 0, 7, 8  # what a monitor answers

_OF_THE_CLUSTER = (
    "fail-count-",
    "last-failure-",
    "master-",
    "#",
    "probe_complete",
    "shutdown",
)  # attributes that follow from the rest
_OF_PEOPLE = frozenset({"standby", "maintenance", "terminate"})  # attributes that mean an order
_ATTRIBUTES = frozenset(
    {
        "cib",
        "configuration",
        "nodes",
        "node",
        "instance_attributes",
        "utilization",
        "crm_config",
        "cluster_property_set",
        "nvpair",
    }
)


class EntryKind(enum.Enum):
    FAILED = "failed"  # an action of an agent
    REPORTED = "reported"  # by the kernel or systemd; it is known only as the `onset` of a failure
    DONE = "done"
    BEGUN = "begun"
    SEEN = "seen"  # a monitor has found that a resource runs, or that it does not
    TWICE = "twice"  # one that may run once only was found to run here and elsewhere
    LOST = "lost"  # a node
    BACK = "back"
    UNHEARD = "unheard"  # on one link
    FENCING = "fencing"
    FENCED = "fenced"
    NOT_FENCED = "not-fenced"
    CONFIRMED = "confirmed"  # a person says that a node is off
    WORD = "word"  # of a person, about the takeover of a lost node
    LAPSED = "lapsed"
    LEAVES = "leaves"
    COMMAND = "command"
    ATTRIBUTE = "attribute"  # of a node, by an agent or a person
    CONFIGURED = "configured"  # what is to run from here on, and what runs
    UNRECORDED = "unrecorded"  # the node that tells all this has heard nothing for a time


class Fact(msgspec.Struct, frozen=True, kw_only=True):
    """One thing that happened in the cluster. `at`: wall ns of the recording node. `took`: ns, of an action. `why`: in words, of the
    cluster or the agent. `key`: what a beginning and its end have in common. `well_at`: when the service or the node was known to be well
    for the last time; 0: not known."""

    at: int
    kind: EntryKind
    node: str = ""
    resource: str = ""
    operation: str = ""
    why: str = ""
    told: Said = ""  # as `why`, with its code
    said: str = ""  # by the agent
    by: str = ""
    took: int = 0
    key: str = ""
    is_device: bool = False  # the resource is a fence device: nobody is served by it
    rc: int = 0
    is_cut_off: bool = False  # an action that did not end within its timeout
    delay: int = 0  # ns, which a fencing waits on purpose
    change: entries.Change | entries.AttributeUpdate | None = None
    interval: int = 0  # ns, of a monitor that repeats
    well_at: int = 0
    is_alive: bool = (
        False  # of a lost node only the cluster's processes have ended: its services run on, and it is not settled
    )
    is_booted: bool = False  # a node that is back has started anew: nothing runs there
    nodes: tuple[str, ...] = ()  # where a service was found that may run once only
    configured: Configured | None = None
    onset: Fact | None = None  # the event with which the failure of a monitor began
    event: entries.ServiceEvent | None = None  # of a REPORTED fact
    signal: entries.StopSignal | None = None  # that made a node leave

    @property
    def reason(self) -> Said:
        return self.told or self.why

    @property
    def failed_at(self) -> int:
        """The time from which the service of a failed monitor is known to have been down."""
        onset = self.onset
        return onset.at if onset is not None and onset.event is not None and onset.event.is_confirmed else self.at

    @property
    def is_promise_expired(self) -> bool:
        """Whether a lost node counts as stopped because its promise to self-fence has expired, with fencing enabled or without."""
        return (self.kind is EntryKind.LAPSED and self.why == "lapse") or (
            self.kind is EntryKind.FENCED and self.by == LAPSE
        )


def facts_of(at: int, message: entries.Message, names: Mapping[str, str] | None = None) -> Iterator[Fact]:
    """The facts in an entry of the log. `names`: of the nodes, by their ids."""
    match message:
        case entries.ActionRequest():
            if not message.interval_ms and message.operation in CHANGES:
                yield _of_action(at, message, EntryKind.BEGUN)
        case entries.ActionResult():
            yield from _of_result(at, message)
        case entries.FenceRequest(action="off" | "reboot"):
            yield Fact(
                at=at,
                kind=EntryKind.FENCING,
                node=message.target,
                by=message.executor,
                operation=message.action,
                why=message.cause,
                told=message.why,
                key=message.id,
                delay=message.delay_ms * MILLISECOND,
            )
        case entries.FenceResult(action="off" | "reboot"):
            kind = (
                EntryKind.CONFIRMED
                if message.by_hand
                else EntryKind.FENCED
                if message.confirmed
                else EntryKind.NOT_FENCED
            )
            yield Fact(
                at=at,
                kind=kind,
                node=message.target,
                by=message.device,
                operation=message.action,
                why=message.reason,
                told=message.why,
                key=message.id,
            )
        case entries.ManagerLapsed():
            yield Fact(
                at=at,
                kind=EntryKind.LAPSED,
                node=message.node,
                why="its manager did not come back in time",
                is_alive=True,
            )
        case entries.PeerLapsed():
            yield Fact(at=at, kind=EntryKind.LAPSED, node=message.node, why=message.cause)
        case entries.TakeoverWord():
            yield Fact(at=at, kind=EntryKind.WORD, node=message.node, by=message.user, why=message.word)
        case entries.ShutdownAsked():
            yield Fact(
                at=at, kind=EntryKind.LEAVES, node=message.node, by=message.user or "", signal=message.signal or None
            )
        case entries.Change() if not message.is_of_status and (message.command or message.user):
            yield from _of_change(at, message, names or {})
        case entries.AttributeUpdate() if not message.name.startswith(_OF_THE_CLUSTER):
            yield Fact(
                at=at,
                kind=EntryKind.ATTRIBUTE,
                node=message.node,
                why=_told(message.name, message.value),
                by=message.user,
                operation=message.name,
                change=message,
            )
        case _:
            return


def is_order(fact: Fact) -> bool:
    """Whether a person has told the cluster to do something. Agents write attributes too, and nobody knows whose they are."""
    return fact.kind in (EntryKind.COMMAND, EntryKind.LEAVES) or (
        fact.kind is EntryKind.ATTRIBUTE and fact.operation in _OF_PEOPLE
    )


def _told(name: str, value: str | None) -> str:
    return f"{name} is {'gone' if value is None else mask_urls(value)}"


def _of_action(at: int, message: entries.ActionRequest | entries.ActionResult, kind: EntryKind) -> Fact:
    return Fact(
        at=at,
        kind=kind,
        node=message.node,
        resource=message.resource,
        operation=message.operation,
        key=message.key,
        is_device=message.agent_class == "stonith",
        interval=message.interval_ms * MILLISECOND,
    )


def _of_result(at: int, message: entries.ActionResult) -> Iterator[Fact]:
    rc = effective_rc(message.rc)
    took = message.execution_ms * MILLISECOND
    is_told = message.status == COMPLETE and rc in (RUNS, RUNS_NOT, RUNS_PROMOTED)
    is_failure = has_failed(rc, message.status, message.key)
    if message.operation == "monitor" and is_told and not (is_failure and (message.interval_ms or rc == RUNS_NOT)):
        # a probe that finds something has not failed
        yield msgspec.structs.replace(_of_action(at, message, EntryKind.SEEN), rc=rc, took=took)
    elif is_failure:
        began = at - took - message.queue_ms * MILLISECOND
        onset = _of_event(at, message)
        last_run = began - message.interval_ms * MILLISECOND if message.interval_ms else 0
        yield msgspec.structs.replace(
            _of_action(at, message, EntryKind.FAILED),
            took=took,
            rc=rc,
            is_cut_off=message.status == TIMEOUT,
            said=message.output,
            why=message.reason or f"{RC_TEXT.get(message.rc, 'an unknown code')} (exit code {message.rc})",
            told=_why(message),
            onset=onset,
            well_at=last_run if onset is None else onset.at,
        )
    elif message.operation in CHANGES:
        yield msgspec.structs.replace(_of_action(at, message, EntryKind.DONE), took=took)


def _of_event(at: int, message: entries.ActionResult) -> Fact | None:
    event = message.event
    if event is msgspec.UNSET:
        return None
    return Fact(
        at=at - event.age_ms * MILLISECOND,
        kind=EntryKind.REPORTED,
        node=message.node,
        resource=message.resource,
        event=event,
    )


def _why(message: entries.ActionResult) -> Said:
    return readable(message.said, message.reason) or say(
        "reasons.said-code", why=result(message.rc, 0), code=message.rc
    )


def _of_change(at: int, message: entries.Change, names: Mapping[str, str]) -> Iterator[Fact]:
    """One that only sets attributes of nodes, or what the cluster has no option for, may be an agent's: those of databases keep their
    state so. It tells of the attribute then, and not of a person."""
    noted = _noted(message.xml)
    if noted is None:
        if message.command:
            author = f"{message.user or 'root'}@{message.origin}"
            yield Fact(at=at, kind=EntryKind.COMMAND, by=author, why=mask_urls(message.command), change=message)
        return
    for number, (node, name, value) in enumerate(noted):
        change = None if number else message
        yield Fact(
            at=at,
            kind=EntryKind.ATTRIBUTE,
            node=names.get(node, node),
            operation=name,
            why=_told(name, value),
            change=change,
        )


def may_be_of_an_agent(change: entries.Change) -> bool:
    """Databases keep their state in attributes of nodes, so nobody need have typed this."""
    return _noted(change.xml) is not None


def _noted(xml: bytes | None) -> list[tuple[str, str, str | None]] | None:
    """(node, name, value) of each attribute; None: the change is about something else."""
    try:
        root = parse_fragment(xml) if xml else None
    except CibError:
        return None
    if root is None or any(each.tag not in _ATTRIBUTES for each in root.iter()):
        return None
    found = [
        (_node_of(pair), pair.get("name") or pair.get("id") or "", pair.get("value")) for pair in root.iter("nvpair")
    ]
    return None if not found or any(_is_order(name) for _, name, _ in found) else found


def _is_order(name: str) -> bool:
    """Whether an attribute or option is one by which people give orders. `name` is its name; of one that is deleted, its id, which ends
    with the name."""
    return any(name == known or name.endswith(f"-{known}") for known in (*_OF_PEOPLE, *CLUSTER))


def _node_of(pair: etree._Element) -> str:
    """The name of the node that a pair belongs to, else its id: a change need not have both."""
    node = next(pair.iterancestors("node"), None)
    return "" if node is None else node.get("uname") or node.get("id") or ""

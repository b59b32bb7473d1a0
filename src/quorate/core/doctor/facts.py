"""What the doctor is told. Whatever could not be looked at is left at its default, and no finding follows from it."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core.promises.choice import Timing, assumed_promise, desired_promise, reason_for_nothing
from quorate.model.arbiters import Nature
from quorate.model.cib import Cib, options_at
from quorate.model.fencing.devices import Device, read_devices
from quorate.model.messages import protocol
from quorate.model.messages.courier import MachineProblem as MachineProblem
from quorate.model.options import DEFAULTS, ClusterOptions
from quorate.model.promises import COMPATIBLE, failover_ms, has_feeder
from quorate.model.settings import Settings
from quorate.model.state.drills import DrillRecord
from quorate.model.state.durations import Durations
from quorate.model.state.fencings import Tried


class Card(msgspec.Struct, frozen=True, kw_only=True):
    """The interface that has an address. `carrier`: the card that carries it (of a VLAN, the one below)."""

    interface: str
    network: str
    carrier: str


class MachineFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the doctor knows of this node's machine. `cards` has the network cards by the node's own addresses. `offsets` are those of its
    time zone from UTC, in the coming year. `watchdog_identity` is the name that the watchdog's driver reports."""

    problems: tuple[MachineProblem, ...] = ()
    cards: Mapping[str, Card] = msgspec.field(default_factory=dict)
    zone: str = ""
    offsets: tuple[int, ...] = ()
    is_virtual: bool = False
    watchdog_identity: str = ""


class Peer(msgspec.Struct, frozen=True, kw_only=True):
    """What another node says of itself. `digest`: of its settings.
    `ahead_ms`: its clock against this node's; `within_ms`: how far that may be wrong."""

    version: str = ""
    digest: str = ""
    ahead_ms: int = 0
    within_ms: int = 0
    problems: tuple[MachineProblem, ...] = ()
    zone: str = ""
    offsets: tuple[int, ...] = ()
    is_virtual: bool = False
    watchdog_identity: str = ""
    renewal_gap_ms: int = 0


class Running(msgspec.Struct, frozen=True, kw_only=True):
    """What the doctor knows of a running cluster. `troubles` is what the manager has noticed on the network lately and what is not known to
    be over."""

    status: protocol.StatusReply
    troubles: tuple[protocol.Trouble, ...] = ()
    peers: Mapping[str, Peer] = msgspec.field(default_factory=dict)


class Facts(msgspec.Struct, frozen=True, kw_only=True):
    """`cib` None: nothing is configured yet, or (`is_cib_seen` false) it could not be read. `running` None: no manager answers
    here. `is_planned`: the configuration is not the one that runs. `tried`: by node, its last fencings; None: not known. `now`: wall
    seconds. `drills`: what is known of checks and drills; None: not known. `took`: how long agents have needed."""

    settings: Settings
    cib: Cib | None = None
    is_cib_seen: bool = True
    now: int = 0
    machine: MachineFacts = msgspec.field(default_factory=MachineFacts)
    running: Running | None = None
    is_planned: bool = False
    tried: Mapping[str, Tried] | None = None
    drills: DrillRecord | None = None
    took: Durations = {}

    @property
    def options(self) -> ClusterOptions:
        return DEFAULTS if self.cib is None else options_at(self.cib, self.now)


def timing_of(settings: Settings) -> Timing:
    """Return the settings from which the nodes' promises follow."""
    return Timing(
        token_ms=settings.token_ms,
        watchdog_ms=settings.watchdog.timeout_ms if settings.watchdog.device else 0,
        arbiters=settings.arbiters,
        stall_ms=settings.manager_stall_ms,
        grace_ms=settings.manager_grace_ms,
        engine=settings.engine,
        shares_quorum=settings.quorum.two_node and len(settings.nodes) == 2,
    )


def planned_promises(settings: Settings, cib: Cib, options: ClusterOptions) -> tuple[protocol.NodePromise, ...]:
    """Return the promises that the nodes would make with this configuration, as the status would show them."""
    timing = timing_of(settings)
    if not has_feeder(timing.watchdog_ms, timing.arbiters):
        return ()
    is_assumed = options.failover_time_ms == COMPATIBLE
    choose = assumed_promise if is_assumed else desired_promise
    promises = ((node.name, choose(cib, options, timing, node.name)) for node in settings.nodes)
    return tuple(
        protocol.NodePromise(
            node=name,
            promise=promise,
            failover_ms=failover_ms(promise.off_ms, timing.token_ms, timing.drift_ppm) if promise.off_ms else 0,
            is_assumed=is_assumed,
        )
        for name, promise in promises
    )


# What keeps two halves of this cluster from both serving, as far as it is configured. The rules of fencing and quorum ask here.


class Stance(msgspec.Struct, frozen=True, kw_only=True):
    """The configured protection against a split brain. `fencing`: the option is on. `watchdog_wait_ms`: after which a lost node's watchdog
    is counted on; 0: it is not. `votes`: an arbiter decides between the halves. `lapses`: the nodes promise to self-fence, so that a
    failover needs no device. `both_may_go_on`: each half may have quorum, or goes on without it."""

    fencing: bool
    devices: tuple[Device, ...]
    watchdog_wait_ms: int
    policy: str
    votes: bool
    lapses: bool
    both_may_go_on: bool

    @property
    def can_fence(self) -> bool:
        return self.fencing and bool(self.devices or self.watchdog_wait_ms)


def stance_of(facts: Facts) -> Stance:
    settings, cib, options = facts.settings, facts.cib, facts.options
    timing = timing_of(settings)
    votes = any(arbiter.nature is Nature.VOTE for arbiter in settings.arbiters)
    both = timing.shares_quorum or (options.policy == "ignore" and not votes)
    obstacle = reason_for_nothing(cib if cib is not None else Cib.empty(), options, timing, settings.node)
    return Stance(
        fencing=options.stonith_enabled,
        devices=read_devices(cib) if cib is not None else (),
        watchdog_wait_ms=0 if both or not timing.watchdog_ms else options.watchdog_wait_ms,
        policy=options.policy,
        votes=votes,
        lapses=obstacle in ("", "maintenance"),  # maintenance is temporary
        both_may_go_on=both,
    )

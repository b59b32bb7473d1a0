"""The stored format of the facts that a manager leaves to the next one of the same boot (see `restart_facts`)."""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from quorate.core.fencing.last_owners import RaceFacts
from quorate.core.promises.table import QuorumTerm
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.file_comparison import VotingSettingsByNode
from quorate.core.replication.unsaved import UnsavedState
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.messages.protocol import NodeLoss

FACTS_FORMAT = 4  # docs/dev/stored-formats.md. Every release ignores the fields that it does not know.


class SavedAbsentNode(msgspec.Struct, frozen=True, array_like=True):
    """The saved record of a node that was lost, or has since become known to be stopped."""

    presence: Presence
    boot_id: str
    loss_count: int = msgspec.field(name="losses")  # how often the node has been lost
    failover_decision: str = msgspec.field(name="word")  # the operator's decision about its failover: "now", "no" or ""
    lost_at: int | None  # BOOTTIME ns; None once the loss has been dealt with
    is_unpromised: bool = msgspec.field(name="unmoved")  # the node made no promise to self-fence


class TicketWithdrawal(NamedTuple):
    """A command that withdrew a ticket in a partition that can lose a merge (see `clients/ticket_commands`)."""

    entry: entries.Change
    last_granted: str  # the ticket's `last-granted` time, as this partition knew it then
    term: str  # booth's number for the command; "" for a manual command


class SavedFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What a manager must know when it is killed and restarted within one boot."""

    boot_id: str
    seen_all: bool  # all nodes have been seen, for `wait_for_all`
    absent_nodes: dict[str, SavedAbsentNode] = msgspec.field(name="absent")
    ring: tuple[int, int]  # the id of the view in which the losses were timed
    quorate: bool
    last_dc: str | None = None
    activities: tuple[entries.ActionRequest, ...] = ()  # what this node may be running
    voting_settings: VotingSettingsByNode = msgspec.field(
        default=(), name="counts"
    )  # the nodes' voting settings, as in `Replica.voting_settings_by_node`
    is_outcast: bool = False  # this node's state belongs to another cluster
    token_ms: int = 0  # the effective (longest) token timeout
    losses: tuple[NodeLoss, ...] = ()  # the history of node losses, as in `NodeLossHistory.history`
    # The nodes that are switching to another engine, each with the time by which it must be back (BOOTTIME ns).
    engine_change_deadlines: tuple[tuple[str, int], ...] = msgspec.field(default=(), name="changing")
    # When this node found running services that the cluster had not started under the current promise. This field and
    # the next are restored into `FeederLink`.
    services_found_at: int | None = msgspec.field(default=None, name="found_at")
    had_quorum: bool = False  # this node has had quorum at least once
    # the period of quorum in which this node began to run services without a break (see `PromiseRecords`)
    serving_since_term: QuorumTerm | None = msgspec.field(default=None, name="served_in")
    # The time up to which no other partition can have had quorum (BOOTTIME ns, see `QuorumContinuity`). It is -1 if an
    # earlier release saved the facts.
    exclusive_until: int | None = -1
    # the last view; this field and the next are restored into `WatchdogWaits`
    view: group.View | None = None
    left_at: dict[int, int] = {}  # by node id: when the node left the view
    race: RaceFacts | None = None
    arriving_services: tuple[str, ...] = ()  # as in `FeederLink`
    unsaved: UnsavedState | None = None
    lineage_ceiling: int | None = None  # as in `Replica`, together with `unsaved`
    unstored_expiries: tuple[entries.UnstoredExpiry, ...] = ()  # as in `Replica`
    awaited_until: dict[str, int] = msgspec.field(
        default_factory=dict, name="excused_until"
    )  # as `RestOfToken.deadlines`
    own_status: bytes = b""  # see `own_status`
    ticket_withdrawals: dict[str, TicketWithdrawal] = {}  # by ticket id
    format: int = 1

"""The waits for a lost node: until when nothing is done against it, and who may end the wait.

The cluster does one of two things against an absent node. It fences the node, or, with `stonith-enabled=false`, takes it for off. Neither
happens while one of these waits runs; only the lapse delays no fence device. Several waits may run at once: then the last one counts.

| Wait            | Begins when                                     | Lasts                                               |
|-----------------|-------------------------------------------------|-----------------------------------------------------|
| manager grace   | the node is up, and its manager is gone         | `manager_grace_ms`                                  |
| engine restart  | the node is lost, and its machine still answers | 5 s at most; without fencing, its stops too         |
| engine change   | all nodes begin to change their engine          | 18 s and a token; without fencing, its stops too    |
| takeover delay  | the node is lost, and an arbiter postpones      | `takeover_ms`, or until a person decides            |
| never seen      | the DC's manager starts, and misses the node    | `dc-deadtime`                                       |
| quorum regained | this side gets the right to fence back          | two tokens                                          |
| rejoin          | a node that left with services is to be fenced  | `dc-deadtime`                                       |
| late order      | an order to fence its former boot is still open | until it ends, or hangs: after 15 s at the earliest |
| boot after it   | such an order has switched the new boot off     | as long as the order took, and 5 s                  |
| lapse           | the node is lost, and has promised to self-fence | until its promise has expired                      |

| Who may end a wait early                  | Which waits                                                             |
|-------------------------------------------|-------------------------------------------------------------------------|
| the node, by coming back                  | all                                                                     |
| an operator, by `stonith_admin --reboot`  | all: a fencing that an operator asks for needs only the right to fence  |
| an operator, by `stonith_admin --confirm` | all; refused while the node shows signs of life, unless it is forced    |
| an operator, by `quorate takeover now`    | the takeover delay; refused in the same way. After a `no` it has no end |
| the node's machine, by falling silent     | the engine restart                                                      |

Each wait has a section below, in the order of the table. A function named `..._until` gives the first instant at which the wait is over, in
BOOTTIME ns. The module in the section's heading keeps the times, sets the timer and tells people. The last section says which step waits.

Not decided here: whether this side may act at all (`core/quorum`), and the delays within a fencing that was asked for: the head start in a
fence race (`fencing/race`), the time of a watchdog (`fencing/watchdog_fencing`) and the pause after a failed attempt
(`fencing/due_requests`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from quorate.core.quorum.conditions import Presence
from quorate.model.arbiters import Arbiter
from quorate.model.ids import MILLISECOND, SECOND

NEVER = 1 << 62  # the end of a wait that no time ends


def manager_grace_until(gone_at: int, grace_ms: int) -> int:
    """The end of the wait for a manager that its supervisor starts again. Until then its node counts as online, and after it as lost.
    Every member counts it, so a new DC does not begin it again."""
    return gone_at + grace_ms * MILLISECOND


ENGINE_GRACE_MS = 5_000  # by then the node's manager, which is in no view, begins to stop what it runs
SIGN_NS = (
    3 * SECOND
)  # so long a sign counts: a kernel may refuse only one packet in a second; then the new engine joins
STEADY_NS = 60 * SECOND  # a node that has been back for so long gets the whole wait again
ENDS_MAX = 5  # after more losses without being steady in between, a node is not waited for, even in an engine change


def engine_grace_ms(manager_grace_ms: int, stops_ms: int) -> int:
    """The length of the wait for an engine that has ended. `stops_ms` is 0 with fencing. Without fencing it is the time in which the node
    stops all its services: nobody ends the node, so it must have stopped for certain."""
    return min(manager_grace_ms, ENGINE_GRACE_MS) + stops_ms


def engine_restart_latest(lost_at: int, grace_ns: int, spent_ns: int) -> int:
    """The end of the wait for an engine if the machine answers all the time. `spent_ns`: how long the node has been away before, since it
    was last steady."""
    return lost_at + grace_ns - spent_ns


def engine_restart_until(lost_at: int, grace_ns: int, spent_ns: int, sign_at: int) -> int:
    """The end of the wait for an engine, by the last sign that the machine is alive. A machine without power gives no signs."""
    return min(engine_restart_latest(lost_at, grace_ns, spent_ns), sign_at + SIGN_NS)


CHANGE_LEAD_NS = (
    1500 * MILLISECOND
)  # from the word to the change: everybody has heard of it by then; the supervisors look twice a second
CHANGE_AWAY_NS = (
    15 * SECOND
)  # from the change on, a node may keep its services without a group: for the way there and back


def engine_change_until(told_at: int, token_ms: int, stops_ms: int) -> int:
    """The end of the wait for another node while all change their engine, with signs or without. `told_at`: when this node heard of the
    change. The other one may begin later, by the lead and a token. `stops_ms` is as for `engine_grace_ms`."""
    own_end = told_at + CHANGE_LEAD_NS + CHANGE_AWAY_NS
    return own_end + CHANGE_LEAD_NS + (token_ms + stops_ms) * MILLISECOND


def takeover_delay_until(lost_at: int, word: str, postponing: Iterable[Arbiter]) -> int:
    """The end of the wait that arbiters of the kinds `delay` and `manual` ask for. `word` is the operator's: "now", "no", or ""."""
    if word == "now":
        return 0
    if word == "no":
        return NEVER
    ends = (
        NEVER if each.kind == "manual" else lost_at + each.number("takeover_ms") * MILLISECOND for each in postponing
    )
    return max((0, *ends))


def never_seen_until(started_at: int, dc_deadtime_ms: int) -> int:
    """The end of the wait for nodes that have not appeared since the cluster started. `started_at`: when the DC's manager started."""
    return started_at + dc_deadtime_ms * MILLISECOND


REGAINED_TOKENS = 2  # links that come back together have proved themselves within so many tokens of each other


def quorum_regained_until(regained_at: int, token_ms: int) -> int:
    """The end of the wait for other separated nodes. Nobody is fenced because its link comes back a moment later than the others."""
    return regained_at + REGAINED_TOKENS * token_ms * MILLISECOND


def rejoin_until(planned_at: int, dc_deadtime_ms: int) -> int:
    """The end of the wait for a node that left the cluster while services ran on there. `planned_at`: when a graph of this DC first wanted
    to fence it. Until then the scheduler leaves the node alone. A new DC begins the wait again."""
    return planned_at + dc_deadtime_ms * MILLISECOND


HANGS_MS, HANGS_TIMES = (
    15_000,
    2,
)  # an order hangs after the longer of: this time, and so many times what its device may need


def late_order_until(begun_at: int, device_ms: int, delay_ms: int) -> int:
    """The end of the wait for an open order against a former boot, which may yet switch the new boot off. After it the order counts as
    hanging. The wait also ends with the order's result."""
    return begun_at + (max(HANGS_MS, HANGS_TIMES * device_ms) + max(0, delay_ms)) * MILLISECOND


NOTICE_TOKENS, NOTICE_NS = 3, 2 * SECOND
BOOT_RESERVE_NS = 5 * SECOND


def late_order_notice_ns(token_ms: int) -> int:
    """The time after the end of a late order within which the loss of its target is put down to that order."""
    return NOTICE_NS + NOTICE_TOKENS * token_ms * MILLISECOND


def late_order_boot_until(begun_at: int, ended_at: int) -> int:
    """The end of the wait for a node that a late order has switched off. It booted once while the order was open, so it needs no longer."""
    return ended_at + (ended_at - begun_at) + BOOT_RESERVE_NS


def lapse_until(renewed_until: int, granted_at: int, wait_ms: int) -> int:
    """The expiry of a lost node's promise. It counts from the last instant at which the node could have been renewed: by a member of this
    partition, or by an arbiter before it granted to this partition. Without fencing the DC then takes the node for off. With fencing this
    wait delays no device: it is the last way to fence, after all of them."""
    return max(renewed_until, granted_at) + wait_ms * MILLISECOND


def postponed(takeover_delayed: Iterable[str], engine_awaited: Iterable[str]) -> tuple[str, ...]:
    """The nodes of `Situation.postponed`, sorted: those in a takeover delay, an engine restart or an engine change. Every member knows
    them, so the node that was to run a fence agent for the DC gives up, too, unless it has begun."""
    return tuple(sorted({*takeover_delayed, *engine_awaited}))


def holds_back(presence: Presence, *, is_postponed: bool, awaits_never_seen: bool, has_regained_quorum: bool) -> bool:
    """Whether the DC neither begins to fence a node nor takes it for off. The last two arguments say whether these waits run."""
    if is_postponed:
        return True
    if presence is Presence.UNSEEN:
        return awaits_never_seen or has_regained_quorum
    return presence is Presence.LOST and has_regained_quorum


def holds_back_request(target: str, postponed_nodes: Collection[str], *, by_operator: bool) -> bool:
    """Whether a fencing that is wanted does not go into the log yet. One that an operator has asked for waits for no node. The cluster's
    own also waits for a late order, and for the boot after it."""
    return not by_operator and target in postponed_nodes

"""Defines how long the cluster waits before it acts against a lost node, and what may end each wait early.

The cluster either fences an absent node or, with `stonith-enabled=false`, assumes that it is off. Neither happens while
one of these waits runs. The exception is the promise expiry, which does not delay a fence device. If several waits run
at once, the one that ends last applies.

The *engine* is its messaging layer (quorate's own, or Corosync). A *promise* is a node's guarantee to self-fence within
a given time. A *stale request* is a fencing request that was issued for an earlier boot of the node and is still being
executed, so it may power off the new boot.

| Wait            | Begins when                                       | Lasts                                       |
|-----------------|---------------------------------------------------|---------------------------------------------|
| manager grace   | the node is up, but its manager is gone           | `manager_grace_ms`                          |
| engine restart  | the node is lost, but its machine still responds  | at most 5 s (*)                             |
| engine change   | all nodes begin to switch to another engine       | 18 s plus one token timeout (*)             |
| rest of token   | a reload or a restart has dropped the node early  | one token timeout of silence, plus the pace |
| failover delay  | the node is lost, and such a delay is configured  | `takeover_ms`, or until an operator decides |
| never seen      | the DC's manager starts, and the node is missing  | `dc-deadtime`; 5 s for harmless services    |
| quorum regained | this partition regains permission to fence        | one token timeout plus the pace             |
| rejoin          | a node that left with services is to be fenced    | `dc-deadtime`                               |
| stale request   | a request to fence its earlier boot is still open | until it ends or counts as hung (>= 15 s)   |
| second boot     | a stale request has powered off the new boot      | as long as the request took, plus 5 s       |
| promise expiry  | the node is lost, and has promised to self-fence  | until it has certainly self-fenced          |

(*) If fencing is disabled, the time that the node needs to stop its services is added. After an engine restart, a
promise makes that needless.

| What ends a wait early                     | Which waits                                                        |
|--------------------------------------------|--------------------------------------------------------------------|
| the node rejoins                           | all                                                                |
| an operator runs `stonith_admin --reboot`  | all: such a request needs only the partition's permission to fence |
| an operator runs `stonith_admin --confirm` | all; refused while the node shows signs of life, unless forced     |
| an operator runs `quorate takeover now`    | the failover delay; it is refused and forced like `--confirm`      |
| all nodes are back, or known to be stopped | quorum regained, but it lasts at least twice the pace              |
| the node's machine stops responding        | the engine restart                                                 |
| the node has DLM lockspaces                | the engine restart, which does not begin                           |

After `quorate takeover no`, the failover delay never times out.

The functions below are in the order of the first table. A function named `..._until` returns the first instant at which
the wait is over, in BOOTTIME ns. These modules track the times:

* `manager_grace`: manager grace
* `engine_restarts`: engine restart, engine change
* `rest_of_token`: rest of token
* `failover_delays`: failover delay
* `partition_waits`: never seen, quorum regained
* `rejoin`: rejoin
* `stale_requests`: stale request, second boot
* `promise_expiry`: promise expiry

Whether this partition may act at all is decided in `core/quorum`. The delays within a requested fencing are elsewhere
too: the fencing delay in a fence race (`fencing/race`), the watchdog wait (`fencing/watchdog_fencing`) and the backoff
after a failed attempt (`fencing/due_requests`).
"""

from __future__ import annotations

from collections.abc import Iterable

from quorate.model.arbiters import Arbiter
from quorate.model.engine.absences import CHANGE_GRACE_NS, CHANGE_LEAD_NS, tolerated_silence_ns
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.token_beyond_pace import pace_ms

from .outlook import NEVER


def manager_grace_until(manager_gone_at: int, grace_ms: int) -> int:
    """Return when the wait ends for a manager that its supervisor is restarting.

    The node counts as online until then, and as lost afterwards. Every member tracks this wait, so a new DC does not
    restart it.
    """
    return manager_gone_at + grace_ms * MILLISECOND


# The longest wait for an engine to restart. After this time, the affected node's manager, which has no membership,
# begins to stop its resources.
ENGINE_GRACE_MS = 5_000
# How long a sign of life from a lost node's machine is valid. The sign is that the machine's kernel rejects a packet,
# which shows that the machine is up. The time allows for a kernel that rejects only one packet per second, and for the
# restarted engine to join.
SIGN_OF_LIFE_NS = 3 * SECOND
STABLE_UPTIME_NS = 60 * SECOND  # A node that has been back for this long gets the full wait again.
# After more losses than this, with no stable period between them, a node gets no wait, even in an engine change.
LOSSES_MAX = 5


def engine_grace_ms(manager_grace_ms: int, stop_services_ms: int) -> int:
    """Return the length of the wait for an engine that has exited.

    `stop_services_ms` is 0 with fencing. Without fencing, nothing powers the node off, so the wait must also cover the
    time that the node needs to stop all its services.
    """
    return min(manager_grace_ms, ENGINE_GRACE_MS) + stop_services_ms


def engine_restart_deadline(lost_at: int, grace_ns: int, spent_ns: int) -> int:
    """Return when the wait for an engine ends if the machine keeps responding.

    `spent_ns` is how long the node has already been absent since it was last stable.
    """
    return lost_at + grace_ns - spent_ns


def engine_restart_until(lost_at: int, grace_ns: int, spent_ns: int, last_sign_of_life_at: int) -> int:
    """Return when the wait for an engine ends, given the machine's last sign of life.

    A machine without power shows no signs of life, so the wait for it ends early.
    """
    return min(engine_restart_deadline(lost_at, grace_ns, spent_ns), last_sign_of_life_at + SIGN_OF_LIFE_NS)


def engine_change_until(announced_at: int, token_ms: int, stop_services_ms: int) -> int:
    """Return when the wait for another node ends while all nodes change their engine. Signs of life do not matter here.

    `announced_at` is when this node learned of the change. The other node may begin later, by `CHANGE_LEAD_NS` plus a
    token timeout. `stop_services_ms` is as for `engine_grace_ms`.
    """
    own_end = announced_at + CHANGE_LEAD_NS + CHANGE_GRACE_NS
    return own_end + CHANGE_LEAD_NS + (token_ms + stop_services_ms) * MILLISECOND


def rest_of_token_until(silent_since: int, token_ms: int) -> int:
    """Return when the wait ends for a member that a restart has dropped early. The pace is its time to join again."""
    return silent_since + tolerated_silence_ns(token_ms)


def failover_delay_until(lost_at: int, decision: str, postponing_arbiters: Iterable[Arbiter]) -> int:
    """Return when the failover delay ends.

    `postponing_arbiters` has the arbiters (configured third parties) of the kinds `delay` and `manual`, which impose
    the delay. `decision` is the operator's answer to whether to fail over: "now", "no", or "" if there is none.
    """
    if decision == "now":
        return 0
    if decision == "no":
        return NEVER
    end_times = (
        NEVER if arbiter.kind == "manual" else lost_at + arbiter.int_option("takeover_ms") * MILLISECOND
        for arbiter in postponing_arbiters
    )
    return max((0, *end_times))


def never_seen_until(started_at: int, dc_deadtime_ms: int) -> int:
    """Return when the wait ends for nodes that have not appeared since the cluster started. `started_at` is when the
    DC's manager started.
    """
    return started_at + dc_deadtime_ms * MILLISECOND


# Nodes that boot together normally meet within this time. keepalived waits about as long for its peer.
MEETING_NS = 5 * SECOND


def meeting_until(started_at: int) -> int:
    """Return when harmless services stop waiting for the nodes that have not appeared since the cluster started.

    A leaving node whose vote is needed waits as long for a node that may be starting.
    """
    return started_at + MEETING_NS


def quorum_regained_until(regained_at: int, token_ms: int, *, have_all_returned: bool = False) -> int:
    """Return when the wait ends that follows the return of quorum.

    When a network split heals, some links recover a moment later than others. Their nodes must not be fenced for that.
    They get a token timeout to be heard, and the time for a link's probation. Once all nodes have been back at the same
    time, no silence is left to outlast, and the membership only gets the time to settle.

    A node that gets the vote of an arbiter which did not answer at first waits too: its own network may be returning.
    """
    silence_ms = pace_ms(token_ms) if have_all_returned else token_ms
    return regained_at + (silence_ms + pace_ms(token_ms)) * MILLISECOND


def rejoin_until(planned_at: int, dc_deadtime_ms: int) -> int:
    """Return when the wait ends for a node that left the cluster with services running.

    `planned_at` is when a transition graph of this DC first wanted to fence it. Until the wait ends, the scheduler
    leaves the node alone. A new DC restarts the wait.
    """
    return planned_at + dc_deadtime_ms * MILLISECOND


# A request counts as hung after the longer of `HUNG_MIN_MS` and `HUNG_FACTOR` times what its device may need.
HUNG_MIN_MS, HUNG_FACTOR = (
    15_000,
    2,
)


def stale_request_until(begun_at: int, device_ms: int, delay_ms: int) -> int:
    """Return when the wait ends for a stale request, which may still power off the new boot.

    After that the request counts as hung. The wait also ends when the request has a result.
    """
    return begun_at + (max(HUNG_MIN_MS, HUNG_FACTOR * device_ms) + max(0, delay_ms)) * MILLISECOND


# The loss of a node is noticed within a token timeout, this many times the pace, and this fixed time.
LOSS_NOTICE_PACES, LOSS_NOTICE_NS = 2, 2 * SECOND
BOOT_RESERVE_NS = 5 * SECOND  # Extra time for a node to boot after a stale request has powered it off.


def loss_notice_ns(token_ms: int) -> int:
    """Return how long it may take to notice a loss. For that long after a stale request, a loss is attributed to it."""
    return LOSS_NOTICE_NS + (token_ms + LOSS_NOTICE_PACES * pace_ms(token_ms)) * MILLISECOND


def second_boot_until(begun_at: int, ended_at: int) -> int:
    """Return when the wait ends for a node that a stale request has powered off.

    The node had managed to boot while that request was open. The request's duration is therefore enough time to boot
    again.
    """
    return ended_at + (ended_at - begun_at) + BOOT_RESERVE_NS


def promise_expiry_until(renewed_until: int, granted_at: int, wait_ms: int) -> int:
    """Return when a lost node's promise to self-fence expires.

    Such a node self-fences unless it keeps getting renewals. They come from other nodes, or from an arbiter (a third
    party that grants its votes to one partition). The wait therefore starts at the last instant at which the lost node
    could have got one. Members of this partition may have sent renewals until `renewed_until`. The arbiter may have
    sent them until `granted_at`, when it gave its votes to this partition.

    Without fencing, the DC assumes at the end of the wait that the node is off. With fencing, this wait delays no
    device: it is the last fencing method, after all devices.
    """
    return max(renewed_until, granted_at) + wait_ms * MILLISECOND

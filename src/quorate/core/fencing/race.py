"""Handles two fencing races: between two partitions that may both fence, and between a fencing command and its target's
next boot.

When nothing else prevents both partitions from fencing each other (two nodes without an arbiter as tie-breaker, or
no-quorum-policy=ignore), one of them waits for a *fencing delay*. The partition that runs the services is *favored*,
and should win unless it knows that it is unhealthy. Both agree on which is favored, because both have a record of the
last state that they shared. A partition cannot tell that the other one is unhealthy. So an unhealthy partition waits
longer than any healthy one, favored or not. After a failed attempt, the partitions retry in alternating time slots,
their *turns*.

The delay is as long as the winner's fencing needs. If the active node of a two-node cluster dies, the delay lengthens
the outage, unless the device reports that the node is already off (`execution`). `priority-fencing-delay` sets a
different delay, even if no resource has a priority, or disables it (0). If any device has `pcmk_delay_base` or
`pcmk_delay_max`, that applies instead.

Source: scenario S3 of docs/dev/scenarios.md; Pacemaker Explained, priority-fencing-delay.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.quorum.conditions import blocks_failover, is_present
from quorate.core.replication.refuted import is_refuted, refuted_devices
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.private import get_any_attribute
from quorate.model.dlm import FENCE_PROGRAM as DLM_CLIENT
from quorate.model.fencing.configuration import disabled_devices, node_attributes, read_devices
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.stored_times import fingerprint_of, stored_fence_times
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.options import ClusterOptions
from quorate.model.time import INTERVAL_MS_MAX, parse_interval_ms
from quorate.model.values import parse_digits

from .last_owners import NodeLoad, SharedLoadTracker, load_of_node
from .turns import FenceRaceTurns

# Link faults. A node whose NIC has no carrier may be the one that is cut off, so it waits longer in a fence race. It
# reports the fault in a node attribute over a remaining link, so that its peer knows that it need not wait. When the
# link recovers, the node withdraws the report. A peer that misses the withdrawal would still fence without waiting. So
# the node goes on treating itself as faulty until the withdrawal must have arrived, and it never withdraws the report
# during a split.


FAULTY_LINKS_ATTRIBUTE = "#faulty-links"  # A private attribute of the node that has the faulty links.
TIMER = "fencing-links"
# A link counts as faulty for this long after a send error. A lasting error is reported again every 10 s.
LINK_FAULT_DURATION_NS = 15 * SECOND
RESUBMIT_NS = 2 * SECOND  # The delay before resubmitting an update that the log may have lost.
WITHDRAWAL_HOLD_TOKENS = (
    5  # After withdrawing a report, the node counts as faulty for at least this many token timeouts.
)


def has_reported_fault(cib: Cib, node: str) -> bool:
    return get_any_attribute(cib, node, FAULTY_LINKS_ATTRIBUTE) is not None


class LinkFaultTracker:
    """Tracks send errors on this node's links, and publishes them in a node attribute."""

    def __init__(self, node: str, token_ms: int) -> None:
        self._node = node
        self._withdrawal_hold_ns = max(LINK_FAULT_DURATION_NS, WITHDRAWAL_HOLD_TOKENS * token_ms * MILLISECOND)
        self._last_error_at: dict[str, int] = {}  # Link -> time of its last send error, in ns.
        self._faulty_until = 0
        self._submitted_at = -RESUBMIT_NS
        self._update_count = 0

    def on_send_error(self, link: str, now: int) -> None:
        self._last_error_at[link] = now

    def on_link_up(self, link: str) -> None:
        self._last_error_at.pop(link, None)

    def faulty_count(self, now: int, state: ReplicatedState) -> int:
        """Return the number of links with a recent send error. It is at least 1 while other nodes may believe that this
        node has a fault.
        """
        count = sum(now - at <= LINK_FAULT_DURATION_NS for at in self._last_error_at.values())
        return count or int(now < self._faulty_until or has_reported_fault(state.cib, self._node))

    def on_attribute_applied(self, entry: entries.AttributeUpdate, now: int) -> None:
        if (entry.node, entry.name, entry.value) == (self._node, FAULTY_LINKS_ATTRIBUTE, None):
            self._faulty_until = now + self._withdrawal_hold_ns

    def publish_faults(
        self, situation: ev.ClusterSituation | None, now: int, state: ReplicatedState
    ) -> list[fx.Effect]:
        """Set or clear the attribute if it no longer matches the state of the links."""
        is_reported = has_reported_fault(state.cib, self._node)
        if situation is None or not situation.synced or not (self._last_error_at or is_reported):
            return []
        self._last_error_at = {
            link: at for link, at in self._last_error_at.items() if now - at <= LINK_FAULT_DURATION_NS
        }
        timer = fx.SetTimer(name=TIMER, at=now + RESUBMIT_NS)
        # The cluster may be split if some absent node is not known to be stopped.
        is_split = any(blocks_failover(state.presence(name)) for name in situation.absent)
        if (
            bool(self._last_error_at) is is_reported
            or (is_reported and is_split)
            or now < self._submitted_at + RESUBMIT_NS
        ):
            return [timer]
        self._submitted_at = now
        self._update_count += 1
        request = f"{FAULTY_LINKS_ATTRIBUTE.lstrip('#')}:{self._node}:{situation.incarnation}:{self._update_count}"
        value = " ".join(sorted(self._last_error_at)) or None
        return [
            fx.SubmitEntry(
                entry=entries.AttributeUpdate(
                    request_id=request, node=self._node, name=FAULTY_LINKS_ATTRIBUTE, value=value, private=True
                )
            ),
            timer,
        ]


# The length of the fencing delay. The winner's fencing must have taken effect before the loser's begins. Each partition
# counts from when it noticed the loss. So the delay covers the difference between those times, plus the time that a
# device needs to power a node off. That time is taken from the fence history, per fence agent. Until an agent has been
# seen to work, a typical BMC's time is assumed. Twice the duration of the device's monitor is added to that, as an
# estimate of how slow the login is. Both partitions have the same history, so both compute the same delay.
#
# With `counts_stored`, the times in the configuration count too (`learning`). That needs a peer that has shared this
# configuration and does the same. Disabled devices then count as well, because an operator may enable them during the
# split.


DETECTION_SKEW_TOKENS = 2  # After a one-way failure, one partition notices the loss this many token timeouts later.
DEFAULT_POWER_OFF_MS = 5_000  # The longest time that a BMC normally needs once it has been reached.
# The part of `DETECTION_SKEW_TOKENS` that a retry may use up. The observed difference has never exceeded 1.1 token
# timeouts.
RETRY_TOKENS = 0.9
# Extra time for retries with a device that has never been seen to work, and may also be slow to fail.
UNMEASURED_RETRIES_MS = 3_000
# The next fencing may take longer than the slowest so far: by this factor or by this time, whichever is more.
MEASURED_FACTOR, MEASURED_MARGIN_MS = (
    1.5,
    500,
)


def required_lead_ms(
    state: ReplicatedState, devices: Sequence[FenceDevice], token_ms: int, *, counts_stored: bool = False
) -> int:
    """Return the lead that the favored node needs in order to be certain to fence first."""
    return DETECTION_SKEW_TOKENS * token_ms + max(
        (power_off_ms(state, device, devices, counts_stored=counts_stored) for device in devices),
        default=DEFAULT_POWER_OFF_MS,
    )


def are_all_agents_measured(
    state: ReplicatedState, devices: Sequence[FenceDevice], *, counts_stored: bool = False
) -> bool:
    """Return whether the agent of every device has been seen to power a node off."""
    durations = measured_durations(state, devices, counts_stored=counts_stored)
    return all(device.agent in durations for device in devices)


def power_off_ms(
    state: ReplicatedState, device: FenceDevice, devices: Sequence[FenceDevice], *, counts_stored: bool = False
) -> int:
    """Return the longest time that this kind of device may need from the command until the power is off."""
    longest_ms = measured_durations(state, devices, counts_stored=counts_stored).get(device.agent)
    if longest_ms is not None:
        return _with_margin_ms(longest_ms)
    own_delay_ms = parse_interval_ms(device.parameters.get("delay"), 0) or 0
    assumed_ms = DEFAULT_POWER_OFF_MS + 2 * _login_ms(state.cib, device.id) + max(0, own_delay_ms)
    # A device that was slow is not assumed to be faster because its parameters have changed.
    outdated_time = stored_fence_times(state.cib).get(device.agent) if counts_stored else None
    return assumed_ms if outdated_time is None else max(assumed_ms, _with_margin_ms(outdated_time.longest_ms))


def _with_margin_ms(longest_ms: int) -> int:
    return max(round(longest_ms * MEASURED_FACTOR), longest_ms + MEASURED_MARGIN_MS)


def _valid_stored_durations(state: ReplicatedState) -> dict[str, int]:
    """Return the stored times of the agents whose devices have neither changed nor falsely reported a success."""
    devices, refuted_ids = (*read_devices(state.cib), *disabled_devices(state.cib)), refuted_devices(state)
    refuted_agents = {device.agent for device in devices if device.id in refuted_ids}
    return {
        agent: time.longest_ms
        for agent, time in stored_fence_times(state.cib).items()
        if time.fingerprint == fingerprint_of(agent, devices) and agent not in refuted_agents
    }


def measured_durations(
    state: ReplicatedState, devices: Iterable[FenceDevice], *, counts_stored: bool = False
) -> dict[str, int]:
    """Return the duration of the slowest successful fencing for each agent, in milliseconds.

    Older quorate versions record only whole seconds, so one second is added for their results.
    """
    agents = {device.id: device.agent for device in devices}
    durations = _valid_stored_durations(state) if counts_stored else {}
    for fence in state.fences.values():
        request, result = fence.request, fence.result
        if (
            result is None
            or not result.confirmed
            or is_refuted(result)
            or result.by_hand
            or result.is_obsolete
            or result.action == "on"
        ):
            continue
        took_s = result.at - request.at - max(0, request.delay_ms) // 1000
        agent = agents.get(result.device)
        took_ms = result.took_ms if isinstance(result.took_ms, int) else 0
        if agent is None or not took_ms and (took_s < 0 or request.origin != result.executor):
            continue  # The target was already off, or the times come from two different clocks.
        durations[agent] = max(durations.get(agent, 0), took_ms or (took_s + 1) * 1000)
    return durations


def _login_ms(cib: Cib, device: str) -> int:
    """Return the longest recorded duration of the device's successful start or monitor, on any node."""
    status = cib.section("status")
    longest_ms = 0
    for resource in status.iter("lrm_resource") if status is not None else ():
        if resource.get("id") == device:
            for operation in resource.iterchildren("lrm_rsc_op"):
                text = operation.get("exec-time", "")
                if (
                    operation.get("operation") in ("start", "monitor")
                    and operation.get("rc-code") == "0"
                    and text.isdecimal()
                ):
                    longest_ms = max(longest_ms, min(parse_digits(text), INTERVAL_MS_MAX))
    return longest_ms


# The number of extra fencing delays for a partition that knows it is unhealthy. It should win only if the other
# partition is dead.
UNHEALTHY_DELAYS = 2
HEALTH_PREFIX = "#health"

# A partition's load (resource priorities, promoted instances, instances), followed by its negated lowest node id.
PartitionWeight = tuple[int, int, int, int]


class RacePosition(msgspec.Struct, frozen=True, kw_only=True):
    """This partition's position in the fence race against a lost node."""

    delay_ms: int  # The fencing delay.
    turn_length_ms: int
    is_favoured: bool  # It was running more than the other partition.
    is_faulty: bool  # It knows of a fault of its own, or does not know what the target runs.
    is_target_faulty: bool  # The target has reported a fault of its own, and therefore waits.
    anchor: int = 0  # The time from which the turns count (`anchors`), or 0 if they count from the first request.

    @property
    def first_delay_ms(self) -> int:
        """The delay of the first attempt."""
        wait_ms = 0 if self.is_favoured else self.delay_ms
        if self.is_faulty:
            return wait_ms + UNHEALTHY_DELAYS * self.delay_ms
        return 0 if self.is_target_faulty else wait_ms

    def make_turns(self, boot_id: str, now: int, *, is_first_attempt: bool) -> FenceRaceTurns:
        """Return the turns for a race that begins now. `is_first_attempt` is false if another node has already tried,
        in which case the target's remaining delay is unknown.
        """
        # A faulty target waits longer, so this partition may retry freely until one fencing delay before the target's
        # first attempt.
        free_retry_ms = (UNHEALTHY_DELAYS - (not self.is_favoured)) * self.delay_ms + self.turn_length_ms
        may_retry_freely = is_first_attempt and self.is_target_faulty and not self.is_faulty
        return FenceRaceTurns(
            boot_id=boot_id,
            began_at=now,
            delay_ns=self.delay_ms * MILLISECOND,
            turn_length_ns=self.turn_length_ms * MILLISECOND,
            is_favoured=self.is_favoured,
            free_retry_until=now + free_retry_ms * MILLISECOND if may_retry_freely else 0,
        )


def race_position(
    state: ReplicatedState,
    situation: ev.ClusterSituation,
    target: str,
    devices: Sequence[FenceDevice],
    faulty_links: int,
    options: ClusterOptions,
    token_ms: int,
    load_tracker: SharedLoadTracker,
) -> RacePosition | None:
    """Return this partition's position in the fence race against an absent node.

    Return None if there is no race, or if devices have delays of their own. `faulty_links` is this node's own count of
    its faulty links.

    A node that was offline before the split belongs to neither partition. Otherwise each partition would count it as
    part of the other one, so both would wait and then fence each other.

    If this node's manager (main cluster process) has never been in a membership with the target, it does not know what
    the target runs. The target may be about to fence, so this node waits as if it had a fault.
    """
    # `has_exclusive_fencing` means that no other partition can have permission to fence.
    if situation.has_exclusive_fencing or is_present(state.presence(target)):
        return None
    if situation.view is not None and node_id(state, target) in situation.view.nodes:
        return None  # The node is reachable but its manager is gone, so it cannot fence.
    counts_stored = load_tracker.shares_fence_times
    delay_ms = fencing_delay_ms(
        state, options, devices, token_ms, has_older_version=load_tracker.has_older_version, counts_stored=counts_stored
    )
    if not delay_ms:
        return None
    local_nodes, other_nodes = (*situation.online, *situation.nodes_in_grace_period), situation.absent
    if node_id(state, target) in load_tracker.lost_members:
        other_nodes = tuple(name for name in other_nodes if node_id(state, name) in load_tracker.lost_members)
    is_favoured = partition_weight(state, local_nodes, load_tracker.shared_loads) > partition_weight(
        state, other_nodes, load_tracker.shared_loads
    )
    spare_devices = disabled_devices(state.cib) if counts_stored else ()
    lead_ms = required_lead_ms(state, (*devices, *spare_devices), token_ms, counts_stored=counts_stored)
    # A disabled device runs no monitor, so nothing hints at its speed. It gets the time that is meant for retries.
    is_spare_time_needed = options.priority_fencing_delay_ms is None and not are_all_agents_measured(
        state, spare_devices, counts_stored=counts_stored
    )
    spare_ms = max(0, delay_ms - lead_ms) if is_favoured and not is_spare_time_needed else 0
    return RacePosition(
        delay_ms=delay_ms,
        turn_length_ms=spare_ms
        + min(round(RETRY_TOKENS * token_ms), delay_ms // 3),  # A manually set delay may be very short.
        is_favoured=is_favoured,
        is_faulty=bool(faulty_links)
        or node_id(state, target) not in load_tracker.seen_members
        or any(is_unhealthy(state.cib, node) for node in local_nodes),
        is_target_faulty=len(local_nodes) == len(other_nodes) == 1 and has_reported_fault(state.cib, target),
    )


def fencing_delay_ms(
    state: ReplicatedState,
    options: ClusterOptions,
    devices: Sequence[FenceDevice],
    token_ms: int,
    *,
    has_older_version: bool = False,
    counts_stored: bool = False,
) -> int:
    """Return how long the partition that should lose waits before it fences.

    The result is 0 if the configuration disables the delay or sets it on the devices. Both partitions must compute the
    same time, so if the other one runs an older quorate version, that version's formula is used.
    """
    if any(device.has_delay for device in devices):
        return 0
    if options.priority_fencing_delay_ms is not None:
        return options.priority_fencing_delay_ms
    devices = (*devices, *disabled_devices(state.cib)) if counts_stored else devices
    is_measured = are_all_agents_measured(state, devices, counts_stored=counts_stored)
    return required_lead_ms(state, devices, token_ms, counts_stored=counts_stored) + (
        0 if has_older_version or is_measured else UNMEASURED_RETRIES_MS
    )


def partition_weight(
    state: ReplicatedState,
    nodes: Iterable[str],
    shared_loads: Mapping[str, NodeLoad] | None = None,
    *,
    include_store_load: bool = False,
) -> PartitionWeight:
    """Return the weight of a partition: its resource priorities, promoted instances and instances. The lowest node id
    breaks a tie.

    `shared_loads` has what each node ran at the time of the split. Other nodes are counted from the current state.

    For those other nodes, `include_store_load` also counts what their programs hold in quorate's two-node key-value
    store. Set it only when an arbiter decides. In a fence race both partitions must compute the same weights, and older
    quorate versions do not count the store.
    """
    names = list(nodes)
    loads = [
        shared_loads[name]
        if shared_loads is not None and name in shared_loads
        else load_of_node(state, name, include_store_load=include_store_load)
        for name in names
    ]
    priorities, promoted, count = (sum(column) for column in zip(*loads, strict=True)) if loads else (0, 0, 0)
    ids = [node_id(state, name) for name in names]
    return (priorities, promoted, count, -min(ids, default=1 << 31))


def is_unhealthy(cib: Cib, node: str) -> bool:
    """Return whether a health agent has marked the node red (Pacemaker's #health attributes)."""
    attributes = node_attributes(cib, node)
    return any(name.startswith(HEALTH_PREFIX) and value.lower() == "red" for name, value in attributes.items())


def node_id(state: ReplicatedState, name: str) -> int:
    """Return the id of a node, or 0 if it is not a cluster member. This only reads the replicated state."""
    record = state.nodes.get(name)
    return 0 if record is None else record.id


# Crossed requests. When a split heals before either partition has fenced, the DLM on each node still wants the other
# node fenced. Both requests may then reach the same log before either node knows of the other's. The first one wins.


def yields_to_earlier_request(request: entries.FenceRequest, state: ReplicatedState) -> bool:
    """Return whether a request must not be executed, because it has crossed an earlier one and one of them is the DLM's.

    That is so while the earlier request is open and fences the executor of this one. A request of the DLM also yields
    to the fencing of the node that made it, and to another fencing of its target.
    """
    is_for_dlm = request.client == DLM_CLIENT
    nodes = (request.executor, request.origin, request.target) if is_for_dlm else (request.executor,)
    for fence in state.fences.values():
        earlier = fence.request
        if earlier.id == request.id:
            break
        if (
            fence.is_open
            and (is_for_dlm or earlier.client == DLM_CLIENT)
            and earlier.action != "on"
            and earlier.target in nodes
            and earlier.boot_id == state.boot_ids.get(earlier.target)
        ):
            return True
    return False


# Late commands: fencing commands that hit a target which has rebooted since they were issued. A virtual machine reboots
# within seconds of a crash, and its hypervisor's API may take longer than that. The healthy node is then powered off
# and is lost. If it were fenced for that, the next command would hit its next boot, and so on forever. So a node is not
# fenced while a command for an earlier boot is still running, and a node that is lost just as such a command ends gets
# time to boot again. If it does not rejoin, it is fenced after all. The lengths of both waits are in
# `arbitration/lost_node_waits`.


class _LateCommand(msgspec.Struct):
    """A successful fencing command for an earlier boot of its target."""

    ended_at: int
    rejoin_deadline: int = msgspec.field(name="back_by")  # When the target should have rejoined.
    boot_id: str | None = None  # The boot id of the target if it was lost just as the command ended; otherwise None.


class LateFenceCommands:
    """Remembers the last successful late command for each target."""

    def __init__(self, token_ms: int) -> None:
        self._notice_ns = waits.late_order_notice_ns(token_ms)
        self._command_by_target: dict[str, _LateCommand] = {}

    def on_command_succeeded(self, target: str, began_at: int, now: int) -> None:
        """Record that a command for an earlier boot of the target has succeeded."""
        self._command_by_target[target] = _LateCommand(now, waits.late_order_boot_until(began_at, now))

    def rejoin_deadline(self, target: str, boot_id: str, now: int) -> int:
        """Return until when to wait for a target that a late command took down, or 0 if none caused its loss."""
        command = self._command_by_target.get(target)
        if command is None:
            return 0
        if command.boot_id is None and now <= command.ended_at + self._notice_ns:
            command.boot_id = boot_id
        return command.rejoin_deadline if command.boot_id == boot_id else 0


def _open_late_commands(target: str, boot_id: str, state: ReplicatedState) -> list[entries.FenceRequest]:
    """Return the open requests for an earlier boot of the target."""
    requests = (fence.request for fence in state.fences.values() if fence.is_open)
    return [
        request
        for request in requests
        if request.target == target and request.action != "on" and request.boot_id not in ("", boot_id)
    ]


def late_command_deadline(
    target: str, boot_id: str, state: ReplicatedState, open_since: Mapping[str, int], now: int
) -> int:
    """Return until when a command for an earlier boot may still hit the target; 0 if there is none, or it counts as
    hung.

    `open_since` has the time at which each request became known.
    """
    requests = _open_late_commands(target, boot_id, state)
    devices = read_devices(state.cib) if requests else ()
    deadline = 0
    for request in requests:
        needed_ms = max(
            (power_off_ms(state, device, devices) for device in devices if device.id in request.devices), default=0
        )
        deadline = max(deadline, waits.late_order_until(open_since.get(request.id, now), needed_ms, request.delay_ms))
    return deadline if now < deadline else 0


def busy_executors(target: str, boot_id: str, state: ReplicatedState) -> set[str]:
    """Return the nodes that are still running a late command. The device's action limit would make a new request wait
    there.
    """
    return {request.executor for request in _open_late_commands(target, boot_id, state)}

"""The races of fencing: between two halves that may both fence, and between an order and the next boot of its target.

Decided here: the head start where nobody else excludes that both shoot (two nodes without an arbiter, policy ignore). The
side that serves is the right one, unless it knows itself to be ill. Both sides hold the same record of the last moment
they shared (`last_owners`), so both come to the same order; of its own links each knows alone, which is why illness costs more than not
serving does.

The head start is as long as the first shot needs. It is added to the outage when the serving one of two nodes has died,
unless the device says that its power is off (`execution`). `priority-fencing-delay` sets another one, also where no resource has
a priority, or none (0). `pcmk_delay_base` or `pcmk_delay_max` on any device counts instead.
Source: the project's scenario S3; Pacemaker Explained, priority-fencing-delay.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.quorum.conditions import blocks_takeover, is_present
from quorate.core.replication.refuted import is_refuted
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.private import known_attribute
from quorate.model.fencing.devices import Device, node_attributes, read_devices
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.options import ClusterOptions
from quorate.model.time import INTERVAL_MS_MAX, parse_interval_ms
from quorate.model.values import whole

from .last_owners import LastOwners, Load, load
from .turns import Turns

# What a node knows of its own links, and lets the others know while a path is left.
# A node whose card has no carrier may be the one that is cut off. Of two that may fence each other it waits longer. Where it has
# told that in time, the other one need not wait at all: as a rule somebody pulls one cable after the other.
# Decided here: when a fault is told and taken back. The other one may have missed that it was taken back, so this node counts as faulty
# for longer than that can last, and takes nothing back while the two do not hear each other.


TOLD = "#faulty-links"  # private attribute of the node that has them
TIMER = "fencing-links"
FAULT_NS = 15 * SECOND  # for so long a link that could not send counts as faulty (the engine tells it every 10 s)
AGAIN_NS = 2 * SECOND  # before something is said again that the log may have lost
DOUBT_TOKENS = 5


def has_told(cib: Cib, node: str) -> bool:
    return known_attribute(cib, node, TOLD) is not None


class OwnLinks:
    def __init__(self, node: str, token_ms: int) -> None:
        self._node = node
        self._doubt_ns = max(FAULT_NS, DOUBT_TOKENS * token_ms * MILLISECOND)
        self._faults: dict[str, int] = {}  # link -> ns when it last could not send
        self._doubted_until = 0
        self._said_at = -AGAIN_NS
        self._number = 0

    def could_not_send(self, link: str, now: int) -> None:
        self._faults[link] = now

    def works(self, link: str) -> None:
        self._faults.pop(link, None)

    def faulty(self, now: int, state: ReplicatedState) -> int:
        """How many could not send a moment ago; at least one while the others may believe so."""
        found = sum(now - at <= FAULT_NS for at in self._faults.values())
        return found or int(now < self._doubted_until or has_told(state.cib, self._node))

    def applied(self, entry: entries.AttributeUpdate, now: int) -> None:
        if (entry.node, entry.name, entry.value) == (self._node, TOLD, None):
            self._doubted_until = now + self._doubt_ns

    def settle(self, situation: ev.Situation | None, now: int, state: ReplicatedState) -> list[fx.Effect]:
        """Tell what is news."""
        is_told = has_told(state.cib, self._node)
        if situation is None or not situation.synced or not (self._faults or is_told):
            return []
        self._faults = {link: at for link, at in self._faults.items() if now - at <= FAULT_NS}
        timer = fx.SetTimer(name=TIMER, at=now + AGAIN_NS)
        is_parted = any(blocks_takeover(state.presence(name)) for name in situation.absent)
        if bool(self._faults) is is_told or (is_told and is_parted) or now < self._said_at + AGAIN_NS:
            return [timer]
        self._said_at = now
        self._number += 1
        request = f"{TOLD.lstrip('#')}:{self._node}:{situation.incarnation}:{self._number}"
        value = " ".join(sorted(self._faults)) or None
        return [
            fx.Log(
                entry=entries.AttributeUpdate(request=request, node=self._node, name=TOLD, value=value, private=True)
            ),
            timer,
        ]


# How long a head start must be: so long that the winner's shot has worked before the other one is begun.
# Both count from their own notice of the loss. So it covers what the two may differ by in noticing, and what a device needs to switch
# off. That is taken from the fencings that the log still knows, by the kind of device; as long as nobody has seen one work, a management
# controller's usual time is assumed, and what the device's own monitor takes on top: a slow login makes both slow. Both sides hold the
# same record, so both come to the same time.


NOTICE_TOKENS = 2  # after a one-way cut one side notices so much later
UNMEASURED_MS = 5_000  # what a management controller needs at most, as a rule, once it has been reached
RETRY_TOKENS = (
    0.9  # the part of those that a retry may use up: the notices were never seen to differ by more than 1.1 tokens
)
UNMEASURED_RETRIES_MS = (
    3_000  # room for retries with a device that was never seen to work, and may be slow to refuse too
)
MEASURED_SHARE, MEASURED_MORE_MS = (
    1.5,
    500,
)  # the next time may take longer than the longest so far, by the greater of both


def lead_ms(state: ReplicatedState, devices: Sequence[Device], token_ms: int) -> int:
    """The time by which the node that should live must be first, to be surely first."""
    return NOTICE_TOKENS * token_ms + max(
        (shot_ms(state, device, devices) for device in devices), default=UNMEASURED_MS
    )


def is_measured(state: ReplicatedState, devices: Iterable[Device]) -> bool:
    """Whether each kind of device has been seen to switch a node off."""
    known = measured(state, devices)
    return all(device.agent in known for device in devices)


def shot_ms(state: ReplicatedState, device: Device, devices: Iterable[Device]) -> int:
    """The longest time that this kind of device may need from the order until the power is off."""
    known = measured(state, devices).get(device.agent)
    if known is not None:
        return max(round(known * MEASURED_SHARE), known + MEASURED_MORE_MS)
    own_delay_ms = parse_interval_ms(device.parameters.get("delay"), 0) or 0
    return UNMEASURED_MS + 2 * _login_ms(state.cib, device.id) + max(0, own_delay_ms)


def measured(state: ReplicatedState, devices: Iterable[Device]) -> dict[str, int]:
    """Agent -> the longest fencing that worked, in milliseconds. Of one that an earlier release carried out there are only whole seconds,
    and one more is assumed."""
    agents = {device.id: device.agent for device in devices}
    found: dict[str, int] = {}
    for fence in state.fences.values():
        request, result = fence.request, fence.result
        if (
            result is None
            or not result.confirmed
            or is_refuted(result)
            or result.by_hand
            or result.void
            or result.action == "on"
        ):
            continue
        took_s = result.at - request.at - max(0, request.delay_ms) // 1000
        agent = agents.get(result.device)
        took_ms = result.took_ms if isinstance(result.took_ms, int) else 0
        if agent is None or not took_ms and (took_s < 0 or request.origin != result.executor):
            continue  # the target was off already, or two clocks have measured it
        found[agent] = max(found.get(agent, 0), took_ms or (took_s + 1) * 1000)
    return found


def _login_ms(cib: Cib, device: str) -> int:
    """What the device's start or monitor took when it was run last, wherever that was."""
    status = cib.section("status")
    longest = 0
    for resource in status.iter("lrm_resource") if status is not None else ():
        if resource.get("id") == device:
            for operation in resource.iterchildren("lrm_rsc_op"):
                text = operation.get("exec-time", "")
                if (
                    operation.get("operation") in ("start", "monitor")
                    and operation.get("rc-code") == "0"
                    and text.isdecimal()
                ):
                    longest = max(longest, min(whole(text), INTERVAL_MS_MAX))
    return longest


ILL = 2  # head starts more, for a side that knows itself to be ill: it should win only if nobody else is there
HEALTH_PREFIX = "#health"

Weight = tuple[int, int, int, int]


class Position(msgspec.Struct, frozen=True, kw_only=True):
    """Where this partition stands in the race against a lost node."""

    delay_ms: int  # the fencing delay
    open_ms: int  # how long a turn of this partition stays open (`turns`)
    is_favoured: bool  # it served more than the other partition
    is_faulty: bool  # it knows of a fault of its own, or does not know what the target serves
    is_target_faulty: bool  # the target has reported a fault of its own, so it waits

    @property
    def first_delay_ms(self) -> int:
        """The delay of the first attempt."""
        wait_ms = 0 if self.is_favoured else self.delay_ms
        if self.is_faulty:
            return wait_ms + ILL * self.delay_ms
        return 0 if self.is_target_faulty else wait_ms

    def turns(self, boot_id: str, now: int, *, is_first_attempt: bool) -> Turns:
        """Return the turns of a race that begins now. If another node made the first attempt, nothing is known of the other's wait."""
        clear_ms = (
            ILL - (not self.is_favoured)
        ) * self.delay_ms + self.open_ms  # until one delay before the target's first attempt
        is_clear = is_first_attempt and self.is_target_faulty and not self.is_faulty
        return Turns(
            boot_id=boot_id,
            began=now,
            delay_ns=self.delay_ms * MILLISECOND,
            open_ns=self.open_ms * MILLISECOND,
            is_favoured=self.is_favoured,
            clear_until=now + clear_ms * MILLISECOND if is_clear else 0,
        )


def position(
    state: ReplicatedState,
    situation: ev.Situation,
    target: str,
    devices: Sequence[Device],
    faulty_links: int,
    options: ClusterOptions,
    token_ms: int,
    last_owners: LastOwners,
) -> Position | None:
    """Return this partition's position in the race against an absent node, or None if nobody races with it or devices have delays of their
    own. `faulty_links` counts those of this node, as it knows by itself.

    A node that was offline before the partitions parted belongs to neither: if both counted it for the other one, both would wait, and both
    shoot. A manager that has just begun, and was in no view with the target yet, does not know what that one serves, which may be about to
    fence. So it waits like one with a fault."""
    if situation.exclusive or is_present(state.presence(target)):
        return None
    if situation.view is not None and node_id(state, target) in situation.view.nodes:
        return None  # the node is heard, its manager is gone: it shoots at nobody
    head_start = head_start_ms(state, options, devices, token_ms, has_earlier_release=last_owners.has_earlier_release)
    if not head_start:
        return None
    here, there = (*situation.online, *situation.graced), situation.absent
    if node_id(state, target) in last_owners.parted:
        there = tuple(name for name in there if node_id(state, name) in last_owners.parted)
    is_favoured = weight(state, here, last_owners.shared) > weight(state, there, last_owners.shared)
    spare_ms = max(0, head_start - lead_ms(state, devices, token_ms)) if is_favoured else 0
    return Position(
        delay_ms=head_start,
        open_ms=spare_ms
        + min(round(RETRY_TOKENS * token_ms), head_start // 3),  # a delay that was set by hand may be very short
        is_favoured=is_favoured,
        is_faulty=bool(faulty_links)
        or node_id(state, target) not in last_owners.met
        or any(is_ill(state.cib, node) for node in here),
        is_target_faulty=len(here) == len(there) == 1 and has_told(state.cib, target),
    )


def head_start_ms(
    state: ReplicatedState,
    options: ClusterOptions,
    devices: Sequence[Device],
    token_ms: int,
    *,
    has_earlier_release: bool = False,
) -> int:
    """The time that the side that should not win waits before it fences; 0 where the configuration says that it does not wait, or sets the
    delay in another way. Both sides must come to the same time, so an earlier release on the other side decides it."""
    if any(device.has_delay for device in devices):
        return 0
    if options.priority_fencing_delay_ms is not None:
        return options.priority_fencing_delay_ms
    return lead_ms(state, devices, token_ms) + (
        0 if has_earlier_release or is_measured(state, devices) else UNMEASURED_RETRIES_MS
    )


def weight(
    state: ReplicatedState, nodes: Iterable[str], shared: Mapping[str, Load] | None = None, *, with_won: bool = False
) -> Weight:
    """What a side serves: priorities, promoted instances, instances; with nothing between them the lowest id decides. `shared`: what each
    node served when the sides parted. `with_won`: also what it has won in the store, where that is not in `shared` and an arbiter decides:
    members of an earlier release do not count it."""
    names = list(nodes)
    loads = [
        shared[name] if shared is not None and name in shared else load(state, name, with_won=with_won)
        for name in names
    ]
    priorities, promoted, count = (sum(each) for each in zip(*loads, strict=True)) if loads else (0, 0, 0)
    ids = [node_id(state, name) for name in names]
    return (priorities, promoted, count, -min(ids, default=1 << 31))


def is_ill(cib: Cib, node: str) -> bool:
    """A health agent has marked the node red (Pacemaker's #health attributes)."""
    attributes = node_attributes(cib, node)
    return any(name.startswith(HEALTH_PREFIX) and value.lower() == "red" for name, value in attributes.items())


def node_id(state: ReplicatedState, name: str) -> int:
    """The id of a node, or 0 for one that is no member. Nothing is noted down of such a node: the replicas would differ."""
    record = state.nodes.get(name)
    return 0 if record is None else record.id


# Orders to a power switch that strike a target which has booted since they were given.
# A virtual machine boots within seconds after a crash, and the interface of its hypervisor may need longer. The healthy node is then
# switched off, and is lost. Were it fenced for that, the next order would strike its next boot, and so on without an end.
# Decided here: that a node is not fenced while an order for a former boot of it is being carried out, and that one which is lost in the
# moment in which such an order ends is given the time to boot again. If it does not come, it is fenced after all. How long both waits
# last is in `arbitration/lost_node_waits`.


class _Late(msgspec.Struct):
    """A fencing order for a former boot of its target that has worked. `boot_id` is the boot that was lost in the moment in which the order
    ended, or None if none was."""

    ended_at: int
    back_by: int
    boot_id: str | None = None


class LateOrders:
    def __init__(self, token_ms: int) -> None:
        self._notice_ns = waits.late_order_notice_ns(token_ms)
        self._orders: dict[str, _Late] = {}

    def ended(self, target: str, began: int, now: int) -> None:
        """An order for a former boot of the target has worked."""
        self._orders[target] = _Late(now, waits.late_order_boot_until(began, now))

    def back_by(self, target: str, boot_id: str, now: int) -> int:
        """The time until which this boot of the target, which is lost, need not be fenced; 0 if it is not lost because of a late order."""
        late = self._orders.get(target)
        if late is None:
            return 0
        if late.boot_id is None and now <= late.ended_at + self._notice_ns:
            late.boot_id = boot_id
        return late.back_by if late.boot_id == boot_id else 0


def _late(target: str, boot_id: str, state: ReplicatedState) -> list[entries.FenceRequest]:
    """Orders for a former boot of the target that are still being carried out."""
    requests = (fence.request for fence in state.fences.values() if fence.is_open)
    return [
        each for each in requests if each.target == target and each.action != "on" and each.boot_id not in ("", boot_id)
    ]


def struck_by(target: str, boot_id: str, state: ReplicatedState, begun: Mapping[str, int], now: int) -> int:
    """The time until which an order for a former boot may strike the target; 0 if there is none, or it hangs. `begun` says since when each
    request is known."""
    requests = _late(target, boot_id, state)
    devices = read_devices(state.cib) if requests else ()
    latest = 0
    for request in requests:
        needed_ms = max(
            (shot_ms(state, device, devices) for device in devices if device.id in request.devices), default=0
        )
        latest = max(latest, waits.late_order_until(begun.get(request.id, now), needed_ms, request.delay_ms))
    return latest if now < latest else 0


def occupied(target: str, boot_id: str, state: ReplicatedState) -> set[str]:
    """Nodes on which such an order hangs: the next one would wait there until the device has room."""
    return {request.executor for request in _late(target, boot_id, state)}

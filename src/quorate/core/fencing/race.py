"""Two halves that may both fence: which of them should win, and by how much the other waits.

Decided here: the head start where nobody else excludes that both shoot (two nodes without an arbiter, policy ignore). The
side that serves is the right one, unless it knows itself to be ill. Both sides hold the same record of the last moment
they shared (`serving`), so both come to the same order; of its own links each knows alone, which is why illness costs more than not
serving does.

The head start is as long as the first shot needs (`lead`). It is added to the outage when the serving one of two nodes has died,
unless the device says that its power is off (`execution`). `priority-fencing-delay` sets another one, also where no resource has
a priority, or none (0). `pcmk_delay_base` or `pcmk_delay_max` on any device counts instead.
Source: the project's scenario S3; Pacemaker Explained, priority-fencing-delay.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from quorate.core import events as ev
from quorate.core.quorum.conditions import is_present
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.fencing.devices import Device, node_attributes
from quorate.model.options import ClusterOptions

from .lead import lead_ms
from .links import has_told
from .serving import Load, Serving, load

ILL = 2  # head starts more, for a side that knows itself to be ill: it should win only if nobody else is there
HEALTH_PREFIX = "#health"

Weight = tuple[int, int, int, int]


def delay_ms(
    state: ReplicatedState,
    situation: ev.Situation,
    target: str,
    devices: Sequence[Device],
    faulty_links: int,
    options: ClusterOptions,
    token_ms: int,
    serving: Serving,
    attempt: int = 1,
    since_ms: int | None = None,
) -> int | None:
    """How long this side waits before it fences an absent node; None: nobody races with it, or devices have delays of their own.
    `faulty_links`: of this node, as it knows by itself. Who had been away before the sides parted is on neither side: if both counted
    it for the other one, both would wait, and both shoot. Who has tried in vain waits for its next turn: the sides get a head start each,
    one after the other, counted from their first requests. `since_ms`: how long ago that of this side was; None: another node made it.
    A manager that has just begun, and was in no view with the target yet, does not know what that one serves, which may be about to
    fence: it waits like one that is ill."""
    if situation.exclusive or is_present(state.presence(target)):
        return None
    if situation.view is not None and node_id(state, target) in situation.view.nodes:
        return None  # the node is heard, its manager is gone: it shoots at nobody
    head_start = head_start_ms(state, options, devices, token_ms)
    if not head_start:
        return None
    here, there = (*situation.online, *situation.graced), situation.absent
    if node_id(state, target) in serving.parted:
        there = tuple(name for name in there if node_id(state, name) in serving.parted)
    wait = 0 if weight(state, here, serving.shared) > weight(state, there, serving.shared) else head_start
    if attempt > 1:
        wait = 2 * head_start if since_ms is None else (wait - since_ms) % (2 * head_start)
    if faulty_links or node_id(state, target) not in serving.met or any(is_ill(state.cib, node) for node in here):
        wait += ILL * head_start
    elif attempt == 1 and len(here) == len(there) == 1 and has_told(state.cib, target):
        wait = 0  # the target waits, for longer than any head start
    return wait


def head_start_ms(state: ReplicatedState, options: ClusterOptions, devices: Sequence[Device], token_ms: int) -> int:
    """The time that the side that should not win waits before it fences; 0 where the configuration says that it does not wait, or sets the
    delay in another way."""
    if any(device.has_delay for device in devices):
        return 0
    chosen = options.priority_fencing_delay_ms
    return lead_ms(state, devices, token_ms) if chosen is None else chosen


def weight(
    state: ReplicatedState, nodes: Iterable[str], shared: Mapping[str, Load] | None = None, *, with_won: bool = False
) -> Weight:
    """What a side serves: priorities, promoted instances, instances; with nothing between them the lowest id decides. `shared`: what each
    node served when the sides parted. `with_won`: also what it has won in the store, where that is not in `shared` and an arbiter decides:
    members of an earlier release do not count it."""
    names = list(nodes)
    loads = [shared[name] if shared is not None and name in shared else load(state, name, with_won=with_won) for name in names]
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

"""Says how long it would take until a node counts as stopped, if it fell silent now.

The forecast lays the waits of `waits` on a clock that begins with the node's last heartbeat, and lets an `Outlook`
combine them. It supposes that the other nodes, the arbiters and the fence device work, and that the lost node held every
permanent grant. It is the slow case of that: a trusted device that reports the node as off ends the detection and the
fencing delay early. The start of the services is not included.

A forecast is only shown to people. No wait and no promise is derived from it.
"""

from __future__ import annotations

import enum
import math

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.ids import MILLISECOND
from quorate.model.self_fencing.promises import GRANT_MS

from . import waits
from .outlook import NEVER, Hold, HoldReason, Outlook, Proof, ProofKind


class StepKind(enum.Enum):
    """What the cluster waits for, in the order in which the steps follow each other."""

    DETECTION = enum.auto()  # The token timeout, the new view, and an arbiter's first answer.
    QUORUM = enum.auto()  # The other nodes have too few votes.
    LEASE = enum.auto()  # The lost node's grant from an arbiter expires.
    FAILOVER_DELAY = enum.auto()
    FENCING_DELAY = enum.auto()  # The turn in a fence race, the devices' own delays, and the wait for a crash dump.
    DEVICE = enum.auto()
    POISON_PILL = enum.auto()
    PROMISE = enum.auto()
    ASSUMPTION = enum.auto()  # Fencing is disabled, and the node is presumed off.
    CONFIRMATION = enum.auto()  # Nothing can prove the stop.


class Step(msgspec.Struct, frozen=True, kw_only=True):
    """One wait between the silence of a node and the moment at which it counts as stopped."""

    kind: StepKind
    length_ms: int | None  # What it adds to the earlier steps, which it may overlap. None: until an operator decides.
    is_estimate: bool = False  # The length is unknown, and this is what quorate assumes.


class Forecast(msgspec.Struct, frozen=True, kw_only=True):
    """The steps from the silence of a node until it counts as stopped. They end at the first that needs an operator."""

    steps: tuple[Step, ...]

    @property
    def total_ms(self) -> int | None:
        """The time of all steps, or None if the node does not count as stopped until an operator decides."""
        lengths_ms = [step.length_ms for step in self.steps if step.length_ms is not None]
        return sum(lengths_ms) if len(lengths_ms) == len(self.steps) else None

    @property
    def is_estimate(self) -> bool:
        return any(step.is_estimate for step in self.steps)


class Fencing(msgspec.Struct, frozen=True, kw_only=True):
    """How the other nodes would fence the node."""

    delay_ms: int  # From the permission to fence until the first command.
    power_off_ms: int  # From that command until the device has confirmed the stop.
    is_estimate: bool = False  # The device has never been timed.
    is_poison_pill: bool = False


class SupposedLoss(msgspec.Struct, frozen=True, kw_only=True):
    """The facts from which a forecast follows."""

    token_ms: int
    node_count: int
    arbiters: tuple[Arbiter, ...] = ()
    has_quorum: bool = True  # The other nodes may fence, if need be with the arbiters' votes.
    needs_grant: bool = False  # They need those votes.
    fencing: Fencing | None = None  # None if no device would be used.
    promise_wait_ms: int = 0  # The wait for the node's promise to self-fence, or 0 if that proves nothing.
    counts_from_silence: bool = False  # That wait begins at the last heartbeat, and not with the new view.
    is_presumed_off: bool = False  # Fencing is disabled, and the cluster needs no proof of the stop.


def forecast_loss(loss: SupposedLoss) -> Forecast:
    """Return the steps from the silence of a node until it counts as stopped."""
    lost_at = loss.token_ms * MILLISECOND
    detected_at = lost_at + GRANT_MS * MILLISECOND
    ends = {StepKind.DETECTION: detected_at}
    if not loss.has_quorum:
        return _forecast_from({**ends, StepKind.QUORUM: NEVER})

    lease_waits_ms = (_lease_wait_ms(arbiter, loss) for arbiter in loss.arbiters if arbiter.always_holds_grant)
    granted_at = detected_at + max(lease_waits_ms, default=0) * MILLISECOND
    permitted_at = granted_at if loss.needs_grant else detected_at
    postponing_arbiters = (arbiter for arbiter in loss.arbiters if arbiter.nature is Nature.POSTPONE)
    delay_end = waits.failover_delay_until(lost_at, "", postponing_arbiters)
    outlook = Outlook(holds=(Hold(node="", reason=HoldReason.FAILOVER_DELAY, ends_at=delay_end),), proofs=())
    # A grant restarts the wait for a promise even if quorum does not depend on it.
    ends[StepKind.LEASE] = granted_at if loss.fencing is None and loss.promise_wait_ms else permitted_at
    ends[StepKind.FAILOVER_DELAY] = outlook.act_at

    # The promise is the last fencing method, so it is only waited for if there is no device.
    if (fencing := loss.fencing) is not None:
        command_at = max(permitted_at, outlook.act_at) + fencing.delay_ms * MILLISECOND
        ends[StepKind.FENCING_DELAY] = command_at
        last_step = StepKind.POISON_PILL if fencing.is_poison_pill else StepKind.DEVICE
        proof = Proof(kind=ProofKind.DEVICE, ready_at=command_at + fencing.power_off_ms * MILLISECOND)
    elif loss.promise_wait_ms:
        renewed_until, arbiter_renewed_until = (0, 0) if loss.counts_from_silence else (lost_at, granted_at)
        expires_at = waits.promise_expiry_until(renewed_until, arbiter_renewed_until, loss.promise_wait_ms)
        last_step, proof = StepKind.PROMISE, Proof(kind=ProofKind.PROMISE, ready_at=expires_at)
    elif loss.is_presumed_off:
        last_step, proof = StepKind.ASSUMPTION, Proof(kind=ProofKind.ASSUMPTION, ready_at=permitted_at)
    else:
        return _forecast_from({**ends, StepKind.CONFIRMATION: NEVER})
    free_at = msgspec.structs.replace(outlook, proofs=(proof,)).free_at
    assert free_at is not None  # The proof has a time.
    return _forecast_from({**ends, last_step: free_at}, is_last_estimate=fencing is not None and fencing.is_estimate)


def _lease_wait_ms(arbiter: Arbiter, loss: SupposedLoss) -> int:
    """Return for how long the arbiter refuses the other nodes the grant that the lost node held permanently.

    The lease already runs during the token timeout. After that, they ask once in each interval.
    """
    expiry_ms = arbiter.handover_ms(loss.node_count, loss.token_ms) - arbiter.interval_ms
    return math.ceil(max(0, expiry_ms - loss.token_ms) / arbiter.interval_ms) * arbiter.interval_ms


def _forecast_from(ends: dict[StepKind, int], *, is_last_estimate: bool = False) -> Forecast:
    """Turn the end times into steps. A wait that adds nothing is left out, unless it is the last, which is the proof."""
    steps, reached_at = list[Step](), 0
    for number, (kind, ends_at) in enumerate(ends.items(), 1):
        if ends_at >= NEVER:
            return Forecast(steps=(*steps, Step(kind=kind, length_ms=None)))
        is_last, length_ms = number == len(ends), max(0, ends_at - reached_at) // MILLISECOND
        if length_ms or is_last:
            steps.append(Step(kind=kind, length_ms=length_ms, is_estimate=is_last and is_last_estimate))
        reached_at = max(reached_at, ends_at)
    return Forecast(steps=tuple(steps))

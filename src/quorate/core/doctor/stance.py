"""What keeps two halves of this cluster from both serving, as far as it is configured. The rules of fencing and quorum ask here."""

from __future__ import annotations

import msgspec

from quorate.core.arbitration.lapse import is_bound, is_sound
from quorate.model.arbiters import Nature
from quorate.model.fencing.devices import Device, read_devices

from .facts import Facts


class Stance(msgspec.Struct, frozen=True, kw_only=True):
    """The configured protection against a split brain. `fencing`: the option is on. `watchdog_wait_ms`: after which a lost node's watchdog
    is counted on; 0: it is not. `votes`: an arbiter decides between the halves. `lapses`: the right of a lost node ends by time, so that a
    takeover needs no device. `both_may_go_on`: each half may have quorum, or goes on without it."""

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
    own_ms = settings.watchdog.timeout_ms if settings.watchdog.device else 0
    votes = any(arbiter.nature is Nature.VOTE for arbiter in settings.arbiters)
    shares = settings.quorum.two_node and len(settings.nodes) == 2
    both = shares or (options.policy == "ignore" and not votes)
    return Stance(
        fencing=options.stonith_enabled,
        devices=read_devices(cib) if cib is not None else (),
        watchdog_wait_ms=0 if both else options.watchdog_wait_ms,
        policy=options.policy,
        votes=votes,
        lapses=is_sound(
            bound=is_bound(own_ms, settings.arbiters),
            policy=options.policy,
            shares_quorum=shares,
            watchdog_ms=own_ms,
            fencing=options.stonith_enabled,
        ),
        both_may_go_on=both,
    )

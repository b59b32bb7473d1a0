"""Keeps what `advert_int` tolerates: a brief silence of the master, drop of its priority, or recovery of a better node.

A backup takes over when it has missed three advertisements, and after a skew that grows as its priority falls. It treats
an advertisement with a lower priority than its own as missed. Source: RFC 3768 and RFC 5798, section 6.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.model.sentences import say

from ..corosync import TOKEN_MS_MAX
from .differences import Difference, Grade
from .roles import OWNER_PRIORITY, Check, Role, Track
from .services import Service

_TOKEN_MS_MIN = 1000
_TAKEOVER_MS = 200  # The time from the loss of a node until its address works elsewhere.


def derive_token_ms(services: Sequence[Service]) -> int:
    """Return the token timeout. It suits the most patient service, because a needless failover is the greater harm."""
    wanted_ms = max(_wanted_token_ms(service) for service in services if len(service.roles) > 1)
    return max(_TOKEN_MS_MIN, min(wanted_ms, TOKEN_MS_MAX))


def tolerance_differences(service: Service, token_ms: int) -> Iterator[Difference]:
    """Yield where the tolerance is not kept, or shows in other values than those of the file."""
    if len(service.roles) == 1:
        return
    for role in service.roles.values():
        if abs(role.silence_ms - token_ms) > _TAKEOVER_MS:
            consequence = say("conversion.other-silence", silence_ms=role.silence_ms, token_ms=token_ms)
            yield Difference(place=service.name, consequence=consequence)
    for role in service.roles.values() if service.preempts else ():
        for track in role.weighted_tracks:
            check = _patient_track(track, role).check
            if check.interface:
                yield Difference(place=service.name, consequence=say("conversion.interface-weight", name=check.name))
            elif check != track.check:
                consequence = say("conversion.patient-check", name=check.name, fall=check.fall, rise=check.rise)
                yield Difference(place=service.name, consequence=consequence, grade=Grade.COSMETIC)


def with_patient_checks(service: Service) -> Service:
    """Return the service with weighted checks that pass over a change too short for keepalived to act on."""
    if not service.preempts:
        return service
    roles = {
        node: replace(role, tracks=tuple(_patient_track(track, role) for track in role.tracks))
        for node, role in service.roles.items()
    }
    return replace(service, roles=roles)


def with_patient_recoveries(services: Sequence[Service]) -> tuple[Service, ...]:
    """Return the services with unweighted checks that must last for an election before their node preempts.

    Only a service without an address needs this, because `core/addresses/fitness.py` delays the return of an address.
    A check stays one resource, so the instance with the shortest election decides for all that track it.
    """
    silences_ms: dict[Track, int] = {}
    for service in services:
        for role in () if service.ips else service.challengers.values():
            # An address owner needs no election, and preempt_delay has its own timer.
            if role.preempts and role.priority != OWNER_PRIORITY and not role.preempt_delay_ms:
                for track in role.tracks:
                    silences_ms[track] = min(role.silence_ms, silences_ms.get(track, role.silence_ms))

    def convert_role(role: Role) -> Role:
        tracks = (replace(track, check=_recovering_check(track, silences_ms.get(track, 0))) for track in role.tracks)
        return replace(role, tracks=tuple(tracks))

    return tuple(
        replace(service, roles={node: convert_role(role) for node, role in service.roles.items()})
        for service in services
    )


def _recovering_check(track: Track, silence_ms: int) -> Check:
    """Return the check with a longer recovery, if one bad result is a fault.

    Otherwise keepalived can win an election on mixed results, and a demand for more good ones in a row could leave the
    address down.
    """
    check = track.check
    if track.weight or (check.rise if track.is_reversed else check.fall) > 1:
        return check
    runs = silence_ms // round(check.interval_s * 1000)
    return replace(check, fall=check.fall + runs) if track.is_reversed else replace(check, rise=check.rise + runs)


def _wanted_token_ms(service: Service) -> int:
    """No outage as long as the silence passes unnoticed under keepalived. The takeover fits into the skew."""
    return max(
        role.silence_ms - max(0, _TAKEOVER_MS - role.timers.skew_ms(role.priority)) for role in service.roles.values()
    )


def _patient_track(track: Track, role: Role) -> Track:
    check = track.check
    if not track.weight or check.interface:
        return track
    # keepalived always sits out a changed priority for this many runs. A failure lowers it for at least `rise` runs.
    runs = (role.silence_ms - role.timers.interval_ms) // round(check.interval_s * 1000)
    fall, rise = check.fall + max(0, runs + 1 - check.rise), check.rise + max(0, runs + 1 - check.fall)
    return replace(track, check=replace(check, fall=fall, rise=rise))

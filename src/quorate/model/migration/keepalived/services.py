"""Matches the instances of two nodes by their addresses, and decides how the master of each is chosen."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import product

import msgspec

from quorate.model.migration import import_error
from quorate.model.sentences import say

from .differences import Difference
from .roles import OWNER_PRIORITY, NodeConfiguration, Role, Track

WEIGHTED_TRACKS_MAX = 6  # Each combination of their results gets a rule of its own.
ADDRESSES_MAX = 64  # The stickiness of a group adds up over its members, and must stay below one step of priority.

# The result of each weighted check, and the priority that follows from these results.
PriorityCase = tuple[tuple[tuple[Track, bool], ...], int]


class Service(msgspec.Struct, frozen=True, kw_only=True):
    """Addresses that move together."""

    name: str
    roles: dict[str, Role]  # By node.
    preempts: bool  # The addresses leave a healthy holder when the other node has a higher priority.

    @property
    def ips(self) -> tuple[str, ...]:
        return tuple(address.ip for address in next(iter(self.roles.values())).addresses)

    @property
    def preferred_node(self) -> str | None:
        """The node with the higher priority while all checks pass, or None if both are equal."""
        (one, one_role), (other, other_role) = self.roles.items()
        lead = _healthy_priority(one_role) - _healthy_priority(other_role)
        return None if lead == 0 else one if lead > 0 else other


def match_services(local: NodeConfiguration, peer: NodeConfiguration) -> tuple[Service, ...]:
    """Return the services of a pair. Raises MigrationError if the two files do not describe the same ones."""
    for configuration, other in ((local, peer), (peer, local)):
        counts = Counter(address.ip for role in configuration.roles for address in role.addresses)
        other_sets = {_address_set(role) for role in other.roles}
        for role in configuration.roles:
            if repeated := [address.ip for address in role.addresses if counts[address.ip] > 1]:
                raise import_error(role.place, say("conversion.twice", name=repeated[0]))
            if _address_set(role) not in other_sets:
                raise import_error(role.place, say("conversion.no-counterpart", name=role.name, node=other.node))
            if len(role.addresses) > ADDRESSES_MAX or len(_weighted_tracks(role)) > WEIGHTED_TRACKS_MAX:
                problem = say("conversion.too-large", addresses=ADDRESSES_MAX, checks=WEIGHTED_TRACKS_MAX)
                raise import_error(role.place, problem)
    peer_roles = {_address_set(role): role for role in peer.roles}
    services = []
    for role in local.roles:
        peer_role = peer_roles[_address_set(role)]
        _check_members_agree(role, peer_role)
        preempts = _may_preempt(role, peer_role) or _may_preempt(peer_role, role)
        services.append(Service(name=role.name, roles={local.node: role, peer.node: peer_role}, preempts=preempts))
    return tuple(services)


def priority_cases(role: Role) -> list[PriorityCase]:
    """Return the node's priority for each combination of results. The first case is that all checks pass."""
    tracks = _weighted_tracks(role)
    highest = OWNER_PRIORITY if role.priority == OWNER_PRIORITY else OWNER_PRIORITY - 1
    cases: list[PriorityCase] = []
    for results in product((True, False), repeat=len(tracks)):
        outcomes = tuple(zip(tracks, results, strict=True))
        priority = role.priority + sum(track.adjustment(passes) for track, passes in outcomes)
        cases.append((outcomes, max(1, min(priority, highest))))
    return cases


def election_differences(service: Service) -> Iterator[Difference]:
    """Yield what the administrator should know about the choice of the master."""
    (one, one_role), (other, other_role) = service.roles.items()
    can_both_lead = _can_exceed(one_role, other_role) and _can_exceed(other_role, one_role)
    if (_weighted_tracks(one_role) or _weighted_tracks(other_role)) and not (service.preempts and can_both_lead):
        do_both_preempt = one_role.preempts and other_role.preempts
        consequence = say("conversion.weight-too-small") if do_both_preempt else say("conversion.weight-idle")
        yield Difference(place=service.name, consequence=consequence)
    if can_both_lead and one_role.preempts != other_role.preempts:
        consequence = say("conversion.mixed-preemption", node=other if one_role.preempts else one)
        yield Difference(place=service.name, consequence=consequence)


def _check_members_agree(role: Role, peer_role: Role) -> None:
    """Check that the instances of a sync group always elect the same master."""
    if set(role.priorities) == set(peer_role.priorities):
        leads = {priority - peer_role.priorities[ip] for ip, priority in role.priorities.items()}
        has_weights = _weighted_tracks(role) or _weighted_tracks(peer_role)
        if len(leads if has_weights else {(lead > 0) - (lead < 0) for lead in leads}) == 1:
            return
    raise import_error(role.place, say("conversion.members-disagree", name=role.name))


def _address_set(role: Role) -> frozenset[str]:
    return frozenset(address.ip for address in role.addresses)


def _weighted_tracks(role: Role) -> list[Track]:
    return [track for track in role.tracks if track.weight]


def _healthy_priority(role: Role) -> int:
    return priority_cases(role)[0][1]


def _can_exceed(role: Role, other: Role) -> bool:
    return max(priority for _, priority in priority_cases(role)) > min(
        priority for _, priority in priority_cases(other)
    )


def _may_preempt(role: Role, other: Role) -> bool:
    return role.preempts and _can_exceed(role, other)

"""Matches the instances of the nodes by their addresses, and works out which node can replace which."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import combinations, permutations, product

import msgspec

from quorate.migration.core import import_error
from quorate.model.sentences import say

from .differences import Difference, Grade
from .roles import OWNER_PRIORITY, NodeConfiguration, Role, Track

WEIGHTED_TRACKS_MAX = 6  # Each combination of their results gets a rule of its own.
ADDRESSES_MAX = 64  # The stickiness of a group adds up over its members, and must stay below one step of priority.
_OBJECTS_MAX = 8192  # The resources and rules of all nodes together.

# The result of each weighted check, and the priority that follows from these results.
PriorityCase = tuple[tuple[tuple[Track, bool], ...], int]


class Service(msgspec.Struct, frozen=True, kw_only=True):
    """Addresses that move together."""

    name: str
    roles: dict[str, Role]  # By node. The other nodes never get the service.

    @property
    def ips(self) -> tuple[str, ...]:
        return tuple(address.ip for address in next(iter(self.roles.values())).addresses)

    @property
    def challengers(self) -> dict[str, Role]:
        """The nodes that can have a higher priority than another one."""
        return {
            node: role for (node, role), (_, other) in permutations(self.roles.items(), 2) if _can_exceed(role, other)
        }

    @property
    def preempts(self) -> bool:
        """Whether the addresses can leave a healthy holder for a node with a higher priority."""
        return any(role.preempts for role in self.challengers.values())

    @property
    def leaders(self) -> list[str]:
        """The nodes with the highest priority while all checks pass."""
        priorities = {node: priority_cases(role)[0][1] for node, role in self.roles.items()}
        return [node for node, priority in priorities.items() if priority == max(priorities.values())]

    @property
    def preferred_node(self) -> str | None:
        """The only leader, or None if there are several."""
        leader, *others = self.leaders
        return None if others else leader


def match_services(configurations: Sequence[NodeConfiguration]) -> tuple[Service, ...]:
    """Return the services of the nodes. Raises MigrationError if their files contradict each other."""
    _check_size([role for configuration in configurations for role in configuration.roles])
    services: dict[str, Service] = {}  # By each of their keys.
    for configuration in configurations:
        counts = Counter(key for role in configuration.roles for key in _keys(role))
        for role in configuration.roles:
            keys, new_service = _keys(role), Service(name=role.name, roles={configuration.node: role})
            for key in keys:
                if counts[key] > 1:
                    raise import_error(role.place, say("conversion.twice", name=key))
                roles = services.setdefault(key, new_service).roles
                first_node, first_role = next(iter(roles.items()))
                if _keys(first_role) != keys:
                    raise import_error(role.place, say("conversion.no-counterpart", name=role.name, node=first_node))
                roles[configuration.node] = role
    distinct = [service for key, service in services.items() if key == _keys(next(iter(service.roles.values())))[0]]
    _check_connected(configurations, distinct)
    for service in distinct:
        for role, other in combinations(service.roles.values(), 2):
            _check_members_agree(role, other)
        _check_peers(list(service.roles.values()))
    return tuple(distinct)


def priority_cases(role: Role) -> list[PriorityCase]:
    """Return the node's priority for each combination of results. The first case is that all checks pass."""
    tracks = role.weighted_tracks
    cases: list[PriorityCase] = []
    for results in product((True, False), repeat=len(tracks)):
        outcomes = tuple(zip(tracks, results, strict=True))
        cases.append((outcomes, _adjusted(role, sum(track.adjustment(passes) for track, passes in outcomes))))
    return cases


def election_differences(service: Service) -> Iterator[Difference]:
    """Yield what the administrator should know about the choice of the master."""
    roles = list(service.roles.values())
    if len(roles) == 1:
        yield Difference(place=service.name, consequence=say("conversion.alone", node=next(iter(service.roles))))
        return
    if len({(role.router_id, 0 if role.timers.is_version_3 else role.timers.interval_ms) for role in roles}) > 1:
        yield Difference(place=service.name, consequence=say("conversion.strangers"))
    if not service.ips:
        yield Difference(place=service.name, consequence=say("conversion.no-probe"))
    rivals = [
        role
        for leader in service.leaders
        for node, role in service.roles.items()
        if node != leader and _can_exceed(role, service.roles[leader])
    ]
    if any(role.weighted_tracks for role in roles) and not any(role.preempts for role in rivals):
        do_all_preempt = all(role.preempts for role in roles)
        consequence = say("conversion.weight-too-small") if do_all_preempt else say("conversion.weight-idle")
        yield Difference(place=service.name, consequence=consequence, grade=Grade.COSMETIC)
    if len(roles) > 2:
        for (node, role), (_, other) in permutations(service.challengers.items(), 2):
            is_slower = not role.preempts or role.preempt_delay_ms > other.preempt_delay_ms
            if other.preempts and is_slower and _can_exceed(role, other):
                yield Difference(place=service.name, consequence=say("conversion.blocked-preemption", node=node))


def _check_size(roles: Sequence[Role]) -> None:
    total = 0
    for role in roles:
        if not role.addresses and (not role.notifications or role.routes or role.rules):
            raise import_error(role.place, say("conversion.no-address", name=role.name))
        if len(role.addresses) > ADDRESSES_MAX or len(role.weighted_tracks) > WEIGHTED_TRACKS_MAX:
            problem = say("conversion.too-large", addresses=ADDRESSES_MAX, checks=WEIGHTED_TRACKS_MAX)
            raise import_error(role.place, problem)
        total += len(role.addresses) + len(role.tracks) + len(role.notifications) + 2 ** len(role.weighted_tracks)
        if total > _OBJECTS_MAX:
            raise import_error(role.place, say("conversion.many-objects", most=_OBJECTS_MAX))


def _check_connected(configurations: Sequence[NodeConfiguration], services: Sequence[Service]) -> None:
    """Check that each node shares a service. One that does not was probably given the wrong file."""
    sharing_nodes = {node for service in services if len(service.roles) > 1 for node in service.roles}
    for configuration, other in permutations(configurations, 2):
        if configuration.node not in sharing_nodes:
            role = configuration.roles[0]
            raise import_error(role.place, say("conversion.no-counterpart", name=role.name, node=other.node))


def _check_members_agree(role: Role, other: Role) -> None:
    """Check that the instances of a sync group always elect the same master."""
    if set(role.priorities) == set(other.priorities):
        leads = {priority - other.priorities[key] for key, priority in role.priorities.items()}
        has_weights = role.weighted_tracks or other.weighted_tracks
        if len(leads if has_weights else {(lead > 0) - (lead < 0) for lead in leads}) == 1:
            return
    raise import_error(role.place, say("conversion.members-disagree", name=role.name))


def _check_peers(roles: Sequence[Role]) -> None:
    """Check that no machine is left out. It would go on running keepalived, and take the addresses too."""
    for key in roles[0].peers:
        ips = sorted({ip for role in roles for ip in role.peers[key]})
        if len(ips) > len(roles):
            raise import_error(roles[0].place, say("conversion.missing-peers", addresses=", ".join(ips)))


def _keys(role: Role) -> list[str]:
    """Return what identifies a service on all nodes: its addresses, or else its router IDs."""
    return sorted([address.ip for address in role.addresses] or role.priorities)


def _adjusted(role: Role, change: int) -> int:
    return (
        OWNER_PRIORITY if role.priority == OWNER_PRIORITY else max(1, min(role.priority + change, OWNER_PRIORITY - 1))
    )


def _can_exceed(role: Role, other: Role) -> bool:
    gain = sum(max(track.adjustment(True), track.adjustment(False)) for track in role.weighted_tracks)
    loss = sum(min(track.adjustment(True), track.adjustment(False)) for track in other.weighted_tracks)
    return _adjusted(role, gain) > _adjusted(other, loss)

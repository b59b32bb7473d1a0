"""Joins the instances of a `vrrp_sync_group` into one role."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.files.keepalived import Statement
from quorate.model.sentences import say

from .differences import Grade
from .roles import OWNER_PRIORITY, Check, Notification, Role, Track
from .statements import Remarks, children, format_place


class SyncGroup(msgspec.Struct, frozen=True):
    """A sync group whose instances may not be defined yet."""

    section: Statement
    tracks: list[Track]
    notifications: list[Notification]


def join_members(group: SyncGroup, free_roles: dict[str, Role], remarks: Remarks) -> Role | None:
    """Return the role of a sync group, or None if it has no members. They are removed from `free_roles`."""
    members = list(_take_members(group.section, free_roles, remarks))
    if not members:
        remarks.add_ignored(group.section, group.section.words)
        return None
    # A backup takes over only when all its instances want to, so the most patient one decides.
    return msgspec.structs.replace(
        min(members, key=lambda member: min(member.priorities)),
        name=group.section.words[1],
        place=format_place(group.section.line),
        addresses=tuple(address for member in members for address in member.addresses),
        priorities={key: priority for member in members for key, priority in member.priorities.items()},
        peers={key: ips for member in members for key, ips in member.peers.items()},
        preempts=all(member.preempts for member in members),
        preempt_delay_ms=max(member.preempt_delay_ms for member in members),
        timers=max((member.timers for member in members), key=lambda timers: timers.silence_ms),
        tracks=_joined_tracks(group, members, remarks),
        notifications=(*(item for member in members for item in member.notifications), *group.notifications),
        routes=tuple(route for member in members for route in member.routes),
        rules=tuple(rule for member in members for rule in member.rules),
    )


def _take_members(section: Statement, free_roles: dict[str, Role], remarks: Remarks) -> Iterator[Role]:
    for number, names in enumerate(children(section, "group")):
        for entry in names.block or ():
            for name in entry.words:
                if number == 0 and name in free_roles:
                    yield free_roles.pop(name)
                else:
                    remarks.add(entry, say("conversion.no-member", name=name))


def _joined_tracks(group: SyncGroup, members: Sequence[Role], remarks: Remarks) -> tuple[Track, ...]:
    section = group.section
    keeps_scripts = bool(children(section, "sync_group_tracking_weight", "global_tracking"))
    tracks: dict[Check, Track] = {}
    for track, count in Counter(track for member in members for track in member.tracks).items():
        # keepalived's log says that it ignores the weight of an interface too, but it goes on using it.
        if track.weight and track.check.command and not keeps_scripts:
            remarks.add(section, say("conversion.weight-ignored", name=track.check.name))
        elif track.weight and count < len(members):
            remarks.add(section, say("conversion.weight-partial", name=track.check.name), Grade.BEHAVIOUR)
        else:
            tracks[track.check] = track
    has_owner = any(member.priority == OWNER_PRIORITY for member in members)
    for track in group.tracks:
        if track.weight and has_owner:
            remarks.add(section, say("conversion.weight-dropped", name=track.check.name))
        if track.check not in tracks or tracks[track.check].weight:
            tracks[track.check] = msgspec.structs.replace(track, weight=0) if has_owner else track
    return tuple(tracks.values())

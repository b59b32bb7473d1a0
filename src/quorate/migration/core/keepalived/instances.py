"""Interprets a `vrrp_instance`: its priority, its timers and its scripts."""

from __future__ import annotations

import msgspec

from quorate.model.files.keepalived import Statement
from quorate.model.sentences import say

from .addresses import ip_version, node_addresses, virtual_addresses
from .checks import Definitions
from .commands import split_command
from .defaults import Defaults
from .differences import Grade
from .keywords import NOTIFY_KEYWORDS
from .roles import OWNER_PRIORITY, Check, Command, Notification, Role, Timers, Track
from .routes import tracked_interfaces
from .statements import (
    Remarks,
    argument,
    children,
    entries,
    error_at,
    format_place,
    is_switched_off,
    last_child,
    milliseconds,
    whole_number,
)

_DEFAULT_PRIORITY = 100
_PREEMPT_DELAYS_MS = range(1_000_001)
_INTERVALS_MS = range(10, 255_001)
_VERSION_3_INTERVAL_MS_MAX = 40_950


def interpret_instance(instance: Statement, defaults: Defaults, definitions: Definitions, remarks: Remarks) -> Role:
    """Return the role of an instance, as if it were in no sync group. Raises MigrationError."""
    nic = argument(option) if (option := last_child(instance, "interface")) else ""
    addresses = virtual_addresses(instance, nic or defaults.nic, defaults, remarks)
    is_strict = not is_switched_off(option) if (option := last_child(instance, "strict_mode")) else defaults.is_strict
    priority, starts_as_master = _initial_state(instance, is_strict, remarks)
    preempts = _preempts(instance, starts_as_master or priority == OWNER_PRIORITY, remarks)
    delay = last_child(instance, "preempt_delay")
    delay_ms = milliseconds(delay, _PREEMPT_DELAYS_MS, 0, remarks)
    if delay and delay_ms and (starts_as_master or is_strict or not preempts):
        remarks.add(delay, say("conversion.delay-ignored"))
        delay_ms = 0
    tracks = _tracks(instance, nic, priority, definitions, remarks)
    has_own_address = any(address.nic == nic for address in addresses)  # Such an address follows the carrier.
    exemption = last_child(instance, "dont_track_primary")
    if exemption and has_own_address:
        remarks.add(exemption, say("conversion.follows-carrier"), Grade.BEHAVIOUR)
    elif nic and not exemption and not has_own_address:
        tracks.append(Track(check=Check(name=nic, interface=nic)))
    routes, rules = tuple(entries(instance, "virtual_routes")), tuple(entries(instance, "virtual_rules"))
    for name in tracked_interfaces(routes, rules):
        if all(address.nic != name for address in addresses):
            tracks.append(Track(check=Check(name=name, interface=name)))
    router_id = _router_id(instance)
    key = min((address.ip for address in addresses), default=f"virtual_router_id {router_id}")
    return Role(
        name=instance.words[1],
        place=format_place(instance.line),
        router_id=router_id,
        addresses=addresses,
        priorities={key: priority},
        peers={key: frozenset(node_addresses(instance, ("unicast_peer",), remarks))},
        preempts=preempts,
        preempt_delay_ms=delay_ms,
        timers=_timers(instance, is_strict, defaults, remarks),
        tracks=tuple(dict.fromkeys(tracks)),
        notifications=tuple(
            msgspec.structs.replace(notification, priority=priority, starts_as_master=starts_as_master)
            for notification in notifications_of("INSTANCE", instance, defaults, remarks)
        ),
        routes=routes,
        rules=rules,
    )


def notifications_of(kind: str, section: Statement, defaults: Defaults, remarks: Remarks) -> list[Notification]:
    """Return the notify scripts of an instance or a sync group, if it has any. Raises MigrationError."""
    name, default_user = section.words[1], defaults.user(section)
    commands: dict[str, Command] = {}
    for child in children(section, *NOTIFY_KEYWORDS, "notify_master_rx_lower_pri"):
        keyword = child.words[0]
        if keyword in commands:
            remarks.add_ignored(child, [keyword])
            continue
        if keyword == "notify" and "\ufffd" in name:  # The script would get another name.
            raise error_at(child.line, say("conversion.bad-name"))
        words, rest = split_command(child, remarks)
        if words:
            commands[keyword] = Command(words=words, user=":".join(rest[:2]) or default_user)
    if not commands:
        return []
    place = format_place(section.line)
    return [Notification(kind=kind, name=name, commands=commands, is_secure=defaults.is_secure, place=place)]


def _router_id(instance: Statement) -> int:
    option = last_child(instance, "virtual_router_id")
    if option is None:
        raise error_at(instance.line, say("vrrp.no-router-id", instance=instance.words[1]))
    if not (router_id := _octet(option)):  # keepalived does not start.
        problem = say("vrrp.out-of-range", name=option.words[0], value=argument(option), least=1, most=255)
        raise error_at(option.line, problem)
    return router_id


def _octet(option: Statement) -> int:
    """Return an argument from 1 to 255, or 0. Here keepalived tolerates nothing after the digits."""
    text = argument(option).removeprefix("+")
    return int(text) if text.isascii() and text.isdecimal() and int(text) <= 255 else 0


def _initial_state(instance: Statement, is_strict: bool, remarks: Remarks) -> tuple[int, bool]:
    """Return the priority, and whether the state is MASTER. Each is the default of the other."""
    states, is_master = children(instance, "state"), False
    for state in states:
        is_master = argument(state) == "MASTER" or (is_master and argument(state) == "BACKUP")
        if argument(state) != (meaning := "MASTER" if is_master else "BACKUP"):
            remarks.add_replaced(state, argument(state), meaning)
    priority = OWNER_PRIORITY if is_master else _DEFAULT_PRIORITY
    if option := last_child(instance, "priority"):
        priority = _octet(option) or _DEFAULT_PRIORITY
        if not _octet(option):
            remarks.add_replaced(option, argument(option), priority)
    uses_ah = any(entry.words[:2] == ["auth_type", "AH"] for entry in entries(instance, "authentication"))
    is_derived = is_strict or not states or (is_master and uses_ah)
    return priority, priority == OWNER_PRIORITY if is_derived else is_master


def _preempts(instance: Statement, must_preempt: bool, remarks: Remarks) -> bool:
    option = last_child(instance, "preempt", "nopreempt")
    if option is None or option.words[0] == "preempt":
        return True
    if must_preempt:
        remarks.add(option, say("conversion.nopreempt-ignored"))
    return must_preempt


def _timers(instance: Statement, is_strict: bool, defaults: Defaults, remarks: Remarks) -> Timers:
    version = last_child(instance, "version")
    is_version_3 = ip_version(instance) == 6 or (argument(version) if version else defaults.version) == "3"
    interval = last_child(instance, "advert_int")
    written_ms, unit_ms = milliseconds(interval, _INTERVALS_MS, 1000, remarks), 10 if is_version_3 else 1000
    interval_ms = max(1, (written_ms + unit_ms // 2) // unit_ms) * unit_ms
    if is_version_3:
        interval_ms = min(interval_ms, _VERSION_3_INTERVAL_MS_MAX)
    if interval and interval_ms != written_ms:
        remarks.add_replaced(interval, argument(interval), f"{interval_ms / 1000:g}")
    count = None if is_strict else defaults.option(instance, "down_timer_adverts")
    return Timers(
        interval_ms=interval_ms,
        missed_count=whole_number(count, argument(count), range(1, 101), 3, remarks) if count else 3,
        is_version_3=is_version_3,
    )


def _tracks(instance: Statement, nic: str, priority: int, definitions: Definitions, remarks: Remarks) -> list[Track]:
    tracks = []
    for track in definitions.tracks_of(instance):
        if track.weight and priority == OWNER_PRIORITY:
            remarks.add(instance, say("conversion.weight-ignored", name=track.check.name))
        elif not nic or track.check.interface != nic:  # keepalived ignores an entry for the instance's own interface.
            tracks.append(track)
    return tracks

"""Convert a corosync.conf into a quorate.toml, and report the differences.

This module converts the links, the timeouts and the quorum options, and suggests a replacement for a quorum device. The
module `members` determines the nodes. The module `other_settings` accounts for all other keys. Each
`BehaviourDifference` has a localized message.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.corosync import Section, effective_timeouts
from quorate.model.settings.options import MANAGER_GRACE_MS_DEFAULT
from quorate.model.text.patterns import lazy_pattern

from . import BehaviourDifference, MigrationError, import_error
from .members import ImportedNode, NodeLookup, read_nodes
from .sbd import SbdSettings, format_watchdog_table, node_vote_factor

TOKEN_MS_MIN, TOKEN_MS_MAX = 200, 30_000
PORT_DEFAULT = 5405
_TIME_DIGITS_MAX = 10  # Corosync's times have 32 bits.
_INVALID_NAME_CHARACTERS = lazy_pattern(r"[^A-Za-z0-9_.-]+")
_QUORUM_DEVICE_TEMPLATE = """
# In place of Corosync's quorum device: a lock service on the same machine ({host}), see docs/setup/lock-service.md.{more}
# [[arbiters]]
# name = "outside"
# kind = "lock"
# [arbiters.options]
# url = "https://{host}:5480"
# token_file = "/etc/quorate/arbiter.token"
"""


class ImportedSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The settings that were converted from a corosync.conf. `text` is the quorate.toml of the node that was named."""

    text: str
    settings: Settings
    members: tuple[ImportedNode, ...]
    differences: tuple[BehaviourDifference, ...]


class _QuorumConversion(msgspec.Struct, kw_only=True):
    """The converted quorum options."""

    lines: dict[str, str] = msgspec.field(default_factory=dict)  # The keys and values for the [quorum] table.
    differences: list[BehaviourDifference] = msgspec.field(default_factory=list)
    trailing_text: str = ""  # Text to append to the file.


def convert_corosync_conf(
    root: Section,
    known_members: NodeLookup,
    *,
    node: str,
    cluster: str,
    target_file: str,
    extra_keys: Mapping[str, str] | None = None,
    sbd: SbdSettings | None = None,
) -> ImportedSettings:
    """Convert a corosync.conf into a quorate.toml. Raises MigrationError.

    `root` is the parsed corosync.conf. `node` is the node that the file is for, and `target_file` is the file's name.
    `cluster` is the name to use if corosync.conf has none. `extra_keys` are further keys for the top of the file.
    `sbd` holds the settings of SBD, if the cluster uses it.
    """
    members, differences = read_nodes(root, known_members)
    names = [member.name for member in members]
    if node not in names:
        code = "migration.no-such-node" if node else "migration.not-this-machine"
        raise MigrationError(say(code, file=known_members.source, node=node, names="|".join(names)))
    name = _cluster_name(root, cluster, differences)
    links = list(_format_links(root, members, differences))
    token_ms = _token_ms(root, known_members.source, differences)
    quorum = _convert_quorum(root, members)
    disk_count = len(sbd.convertible_devices) if sbd is not None else 0
    vote_factor = node_vote_factor(sum(member.votes for member in members), disk_count)
    if disk_count:
        _make_room_for_disks(quorum, vote_factor)
    if len(members) > 3 and "auto_tie_breaker" in quorum.lines and "last_man_standing" not in quorum.lines:
        differences.append(BehaviourDifference(place="quorum.auto_tie_breaker", consequence=say("migration.fixed-tie")))
    differences += [*quorum.differences, *_other_differences(root, members)]
    lines = [
        f"# Imported from {known_members.source}.",
        f"cluster = {_toml_string(name)}",
        f"node = {_toml_string(node)}  # the only line that differs from node to node",
        *(f"{key} = {_toml_string(value)}" for key, value in (extra_keys or {}).items()),
        f"token_ms = {token_ms}",
        *([f"manager_grace_ms = {token_ms}"] if token_ms > MANAGER_GRACE_MS_DEFAULT else []),
        *(["", "[quorum]", *(f"{key} = {value}" for key, value in quorum.lines.items())] if quorum.lines else []),
    ]
    for member in members:
        lines += ["", "[[nodes]]", f"name = {_toml_string(member.name)}", f"id = {member.id}"]
        lines += [f"votes = {member.votes * vote_factor}"] if member.votes * vote_factor != 1 else []
    watchdog_table = format_watchdog_table(sbd) if sbd is not None else ""
    text = "\n".join([*lines, *links]) + "\n" + watchdog_table + quorum.trailing_text
    try:
        settings = Settings.parse(text, target_file)
    except SettingsError as error:
        first_problem = error.problems[0]
        raise MigrationError(
            # the converted settings are not valid
            say(
                "migration.unfit",
                file=known_members.source,
                key=first_problem.key,
                problem=first_problem.problem_and_remedy,
            )
        ) from None
    return ImportedSettings(text=text, settings=settings, members=tuple(members), differences=tuple(differences))


def _toml_string(text: str) -> str:
    return json.dumps(text)  # A JSON string is also a valid TOML basic string.


def _cluster_name(root: Section, cluster: str, differences: list[BehaviourDifference]) -> str:
    original_name = root.merged_section("totem").values.get("cluster_name") or cluster or "cluster"
    name = _INVALID_NAME_CHARACTERS.sub("-", original_name).strip("-._")[:64].rstrip("-._") or "cluster"
    if name != original_name:
        differences.append(
            BehaviourDifference(
                place="totem.cluster_name", consequence=say("migration.other-name", given=original_name, name=name)
            )
        )
    return name


def _format_links(
    root: Section, members: Sequence[ImportedNode], differences: list[BehaviourDifference]
) -> Iterator[str]:
    ports = {}
    for index, interface in enumerate(root.merged_section("totem").subsections("interface")):
        number = interface.values.get("linknumber", interface.values.get("ringnumber", str(index)))
        ports[number] = interface.values.get("mcastport", "")
    for ring in sorted({ring for member in members for ring in member.addresses}):
        nodes_without_address = tuple(member.name for member in members if ring not in member.addresses)
        if nodes_without_address:
            differences.append(
                BehaviourDifference(
                    place=say("migration.ring", ring=ring),
                    consequence=say("migration.ring-of-some", nodes=nodes_without_address),
                )
            )
            continue
        addresses = ", ".join(
            f"{_toml_string(member.name)} = {_toml_string(member.addresses[ring])}" for member in members
        )
        port = ports.get(str(ring)) or str(PORT_DEFAULT + ring)
        yield f'\n[[links]]\nname = "ring{ring}"\nkind = "udp"\nport = {port}\naddresses = {{ {addresses} }}'


def _token_ms(root: Section, source: str, differences: list[BehaviourDifference]) -> int:
    """Return the silence after which Corosync formed a ring without a node, within the limits of `token_ms`."""
    totem = root.merged_section("totem").values
    times = (totem.get(key, "0") for key in ("token", "token_coefficient", "consensus"))
    if not all(time.isdecimal() and len(time) <= _TIME_DIGITS_MAX for time in times):
        raise import_error(source, say("migration.no-times"))
    together_ms = sum(effective_timeouts(root))
    token_ms = min(max(together_ms, TOKEN_MS_MIN), TOKEN_MS_MAX)
    if token_ms != together_ms:
        message = say("migration.token-limited", token_ms=token_ms, together_ms=together_ms)
    else:
        message = say("migration.token" if "token" in totem else "migration.token-default", token_ms=token_ms)
    differences.append(BehaviourDifference(place="totem.token", consequence=message))
    return token_ms


def _convert_quorum(root: Section, members: Sequence[ImportedNode]) -> _QuorumConversion:
    """Convert the quorum options as votequorum interprets them.

    If two options exclude each other, votequorum drops one or does not start (exec/votequorum.c,
    votequorum_readconfig).
    """
    section, result, node_count = root.merged_section("quorum"), _QuorumConversion(), len(members)

    def is_on(key: str) -> bool:
        return section.values.get(key, "0") in ("1", "yes")

    def report(key: str, message: Sentence) -> None:
        result.differences.append(BehaviourDifference(place=f"quorum.{key}", consequence=message))

    device = section.merged_section("device")
    has_device = bool(device.values or device.sections)
    has_tie_breaker = is_on("auto_tie_breaker") and not has_device
    two_node = node_count == 2 and (is_on("two_node") or has_device) and not has_tie_breaker
    waits_for_all = is_on("wait_for_all") if "wait_for_all" in section.values else is_on("two_node") or two_node
    if has_tie_breaker and not waits_for_all and sum(member.votes for member in members) % 2:
        has_tie_breaker = False
        report("auto_tie_breaker", say("migration.odd-tie"))  # dropped, because the number of votes is odd
    if is_on("two_node") and node_count != 2:
        report("two_node", say("migration.two-node-of-many", count=node_count))
    elif is_on("two_node") and not two_node:
        report("two_node", say("migration.tie-of-two"))  # two_node is overruled by auto_tie_breaker
    if is_on("two_node") and not two_node and "wait_for_all" not in section.values:
        report("wait_for_all", say("migration.waits-by-two-node"))
    if two_node:
        result.lines["two_node"] = "true"
    if waits_for_all != two_node:
        result.lines["wait_for_all"] = str(waits_for_all).lower()
    if is_on("last_man_standing") and node_count > 2 and not has_device:
        result.lines["last_man_standing"] = "true"
        window = section.values.get("last_man_standing_window", "")
        result.lines |= {"last_man_standing_window_ms": window} if window.isdecimal() else {}
    elif is_on("last_man_standing"):
        report("last_man_standing", say("migration.not-with-device" if has_device else "migration.last-man-of-two"))
    if has_tie_breaker:
        result.lines["auto_tie_breaker"] = "true"
        result.lines |= _tie_breaker_lines(section.values.get("auto_tie_breaker_node", ""), members)
    elif is_on("auto_tie_breaker") and has_device:
        report("auto_tie_breaker", say("migration.not-with-device"))
    if has_device:
        report("device", _device_message(device, two_node))
        host = device.merged_section("net").values.get("host") or "HOST"
        hint = "\n# Remove two_node above when it is in force." if two_node else ""
        result.trailing_text = _QUORUM_DEVICE_TEMPLATE.format(host=f"[{host}]" if ":" in host else host, more=hint)
    _report_other_quorum_options(section, members, report)
    return result


def _make_room_for_disks(quorum: _QuorumConversion, vote_factor: int) -> None:
    """Drop the quorum options that exclude a voting disk, and report changed votes."""
    for option in ("auto_tie_breaker", "last_man_standing"):
        if option in quorum.lines:
            quorum.lines = {key: value for key, value in quorum.lines.items() if not key.startswith(option)}
            note = BehaviourDifference(place=f"quorum.{option}", consequence=say("migration.not-with-disk"))
            quorum.differences.append(note)
    if vote_factor > 1:
        note = BehaviourDifference(place="quorum_votes", consequence=say("migration.sbd-votes", factor=vote_factor))
        quorum.differences.append(note)


def _tie_breaker_lines(configured_value: str, members: Sequence[ImportedNode]) -> dict[str, str]:
    if configured_value in ("", "lowest"):
        return {}
    by_id = {member.former_id: member.name for member in members}
    value = (
        configured_value
        if configured_value == "highest"
        else " ".join(by_id.get(node_id, node_id) for node_id in configured_value.split())
    )
    return {"auto_tie_breaker_node": _toml_string(value)}


def _device_message(device: Section, two_node: bool) -> Sentence:
    host = device.merged_section("net").values.get("host", "")
    device_name = say("migration.device-on", host=host) if host else say("migration.device")
    until_clause = say("migration.until-fenced" if two_node else "migration.until-voted")
    message = say("migration.device-idle", device=device_name, until=until_clause)
    return say("migration.with-heuristics", device=message) if device.subsections("heuristics") else message


def _report_other_quorum_options(
    section: Section, members: Sequence[ImportedNode], report: Callable[[str, Sentence], None]
) -> None:
    if section.values.get("provider") != "corosync_votequorum":
        report("provider", say("migration.no-provider"))
    votes, expected_votes = sum(member.votes for member in members), section.values.get("expected_votes")
    if expected_votes is not None and expected_votes != str(votes):
        report("expected_votes", say("migration.expected-votes", expected=expected_votes, votes=votes))
    for key in ("allow_downscale", "expected_votes_tracking"):
        if section.values.get(key, "0") != "0":
            report(key, say("migration.no-downscale"))


def _other_differences(root: Section, members: Sequence[ImportedNode]) -> Iterator[BehaviourDifference]:
    totem = root.merged_section("totem").values
    is_encrypted = totem.get("secauth", "off") == "on" or totem.get("crypto_cipher", "none") != "none"
    if not is_encrypted and len(members) > 1:
        yield BehaviourDifference(place="totem.crypto_cipher", consequence=say("migration.no-encryption"))
    transport = totem.get("transport", "knet" if root.subsections("nodelist") else "udp")
    if transport == "udp" and len(members) > 1:
        yield BehaviourDifference(place="totem.transport", consequence=say("migration.no-group"))
    if root.subsections("nozzle"):
        yield BehaviourDifference(place="nozzle", consequence=say("migration.no-nozzle"))

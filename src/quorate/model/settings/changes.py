"""The changes that commands make to the cluster-wide settings. Each public function takes the current settings
(`AgreedSettings`) and returns the next ones.

This module assigns node IDs and link numbers, words the errors for impossible changes, and applies side effects. For
example, `two_node` is disabled when a third node or a voting arbiter (an external tie-breaker) is added.

The functions edit the settings as plain TOML values (`RawTable`). `validate_raw` then checks the result by the rules of
quorate.toml. Other modules check whether the machines match the new settings (`peer_requests`), and decide when those
take effect (`core`).
"""

from __future__ import annotations

import difflib
import itertools
from collections.abc import Mapping, Sequence

from quorate.model.arbiters import LEASE_MS_DEFAULT, POWER_BY_KIND, Nature
from quorate.model.sentences import Sentence, say

from . import NAME_PATTERN, NODE_ID_MAX, SETTINGS_KEYS, SettingsKey, SettingType
from .agreed import AgreedSettings
from .options import SETTABLE_KEY_NAMES
from .raw import RawTable, SettingsChangeError, to_raw, validate_raw

NETWORK_LINK_KINDS = ("udp", "multicast", "broadcast")
_VOTES_PREFIX = "votes."


def _unknown_name_error(name: str, known_names: Sequence[str], kind: str) -> SettingsChangeError:
    close_matches = difflib.get_close_matches(name, known_names, n=1, cutoff=0.6)
    return SettingsChangeError(
        say("changes.unknown", what=kind, name=name, there=_suggestion(close_matches, known_names))
    )


def _suggestion(close_matches: Sequence[str], known_names: Sequence[str]) -> Sentence:
    """Return a message that suggests a close match, or else lists the known names."""
    if close_matches:
        return say("changes.did-you-mean", name=close_matches[0])
    return say("changes.there-are", names=tuple(known_names)) if known_names else say("changes.there-is-none")


def _find_row(raw: RawTable, table: str, name: str) -> RawTable:
    """Return the row of a table that has this name. Raises SettingsChangeError if there is none."""
    rows: list[RawTable] = raw[table]
    match = next((row for row in rows if row["name"] == name), None)
    if match is None:
        raise _unknown_name_error(name, [row["name"] for row in rows], table.removesuffix("s"))
    return match


def _check_new_name(raw: RawTable, table: str, name: str) -> None:
    if not NAME_PATTERN.fullmatch(name):
        raise SettingsChangeError(say("changes.no-name", name=name))
    if any(row["name"] == name for row in raw[table]):
        kind = table.removesuffix("s")
        raise SettingsChangeError(say("changes.name-taken", what=kind, name=name))


def add_node(agreed: AgreedSettings, name: str, addresses: Sequence[str], votes: int = 1) -> AgreedSettings:
    """Return the settings with a new node. `addresses` has one address for each network link, in the order of the
    links.
    """
    raw = to_raw(agreed)
    _check_new_name(raw, "nodes", name)
    needed_two_node = _needs_two_node(raw)
    _set_addresses(raw, name, addresses)
    raw["nodes"].append({"name": name, "id": _next_node_id(raw), "votes": votes})
    _adjust_quorum(raw, needed_two_node)
    return _validate_with_patient_leases(agreed, raw)


def set_node_addresses(agreed: AgreedSettings, name: str, addresses: Sequence[str]) -> AgreedSettings:
    """Return the settings with new addresses for a node. `addresses` is as in `add_node`."""
    raw = to_raw(agreed)
    _find_row(raw, "nodes", name)
    _set_addresses(raw, name, addresses)
    return validate_raw(agreed, raw)


def _set_addresses(raw: RawTable, name: str, addresses: Sequence[str]) -> None:
    networks = [link for link in raw["links"] if link["kind"] in NETWORK_LINK_KINDS]
    if not networks:
        raise SettingsChangeError(say("changes.no-network", node=name))
    if len(addresses) != len(networks):
        names = tuple(link["name"] for link in networks)
        raise SettingsChangeError(
            say("changes.addresses-needed", node=name, needed=len(networks), links=names, given=len(addresses))
        )
    for link, address in zip(networks, addresses, strict=True):
        owner = next(
            (node for node, used_address in link["addresses"].items() if used_address == address and node != name), None
        )
        if owner is not None:
            raise SettingsChangeError(
                say("changes.address-taken", address=address, owner=owner, link=link["name"], node=name)
            )
        link["addresses"][name] = address


def _next_node_id(raw: RawTable) -> int:
    """Return the id for a new node: the highest id plus one, or the lowest free id if that would be too large.

    Gaps are avoided, because records of a removed node may still exist under its id.
    """
    used_ids = {node["id"] for node in raw["nodes"]}
    return (
        max(used_ids) + 1
        if max(used_ids) < NODE_ID_MAX
        else next(node_id for node_id in itertools.count(1) if node_id not in used_ids)
    )


def remove_node(agreed: AgreedSettings, name: str, *, force: bool = False) -> AgreedSettings:
    """Return the settings without a node, and without its serial links.

    With `force`, the voting arbiters are removed too if the remaining nodes would not outvote them.
    """
    raw = to_raw(agreed)
    _find_row(raw, "nodes", name)
    needed_two_node = _needs_two_node(raw)
    if len(raw["nodes"]) == 1:
        raise SettingsChangeError(say("changes.last-node", node=name))
    raw["nodes"] = [node for node in raw["nodes"] if node["name"] != name]
    arbiter_votes = {arbiter.name: arbiter.quorum_votes for arbiter in agreed.arbiters}
    voting_arbiters = tuple(arbiter for arbiter, votes in arbiter_votes.items() if votes)
    if voting_arbiters and sum(arbiter_votes.values()) >= sum(node.votes for node in agreed.nodes if node.name != name):
        if not force:
            raise SettingsChangeError(
                say("changes.arbiters-first", node=name, arbiters=voting_arbiters, arbiter=voting_arbiters[0])
            )
        raw["arbiters"] = [arbiter for arbiter in raw["arbiters"] if not arbiter_votes[arbiter["name"]]]
    raw["links"] = [link for link in raw["links"] if name not in link.get("devices", {})]
    for link in raw["links"]:
        link.get("addresses", {}).pop(name, None)
    tie_breakers = [node_name for node_name in raw["quorum"]["auto_tie_breaker_node"].split() if node_name != name]
    raw["quorum"]["auto_tie_breaker_node"] = " ".join(tie_breakers) or "lowest"
    _adjust_quorum(raw, needed_two_node)
    return validate_raw(agreed, raw)


def rename_node(agreed: AgreedSettings, old_name: str, new_name: str) -> AgreedSettings:
    """Return the settings with a node renamed. The node keeps its id, so it can look up its new name."""
    raw = to_raw(agreed)
    row = _find_row(raw, "nodes", old_name)
    _check_new_name(raw, "nodes", new_name)
    row["name"] = new_name
    for link in raw["links"]:
        for key in ("addresses", "devices"):
            if key in link:
                link[key] = {new_name if node == old_name else node: value for node, value in link[key].items()}
    tie_breakers = raw["quorum"]["auto_tie_breaker_node"].split()
    raw["quorum"]["auto_tie_breaker_node"] = " ".join(
        new_name if node_name == old_name else node_name for node_name in tie_breakers
    )
    return validate_raw(agreed, raw)


def _needs_two_node(raw: RawTable) -> bool:
    """Return whether there are exactly two nodes, and neither a voting arbiter nor a tie breaker."""
    has_voting_arbiter = any(POWER_BY_KIND.get(arbiter["kind"]) is Nature.VOTE for arbiter in raw["arbiters"])
    return len(raw["nodes"]) == 2 and not has_voting_arbiter and not raw["quorum"]["auto_tie_breaker"]


def _adjust_quorum(raw: RawTable, needed_two_node_before: bool) -> None:
    """Adjust [quorum] to the nodes and arbiters after a change.

    Two nodes without an arbiter need `two_node`, so that one can continue once the other is fenced. More nodes, or two
    with an arbiter, can form a majority. `needed_two_node_before` is the result of `_needs_two_node` before the change.
    If the result is still the same, `two_node` is left as the operator set it.
    """
    needs_two_node, quorum = _needs_two_node(raw), raw["quorum"]
    if len(raw["nodes"]) < 3:
        quorum["last_man_standing"] = False
    if needs_two_node != needed_two_node_before and quorum["two_node"] != needs_two_node:
        quorum["two_node"] = quorum["wait_for_all"] = needs_two_node


def add_link(
    agreed: AgreedSettings, name: str, endpoints: Mapping[str, str], values: Mapping[str, str]
) -> AgreedSettings:
    """Return the settings with a new link.

    `endpoints` has the address or device of each node. `values` has the link's other keys, as text.
    """
    raw = to_raw(agreed)
    _check_new_name(raw, "links", name)
    link: RawTable = {"name": name, "number": _next_link_number(raw), "kind": _link_kind(endpoints)}
    raw["links"].append(link)
    _change_link(raw, link, endpoints, values)
    return validate_raw(agreed, raw)


def _link_kind(endpoints: Mapping[str, str]) -> str:
    return "serial" if endpoints and all(endpoint.startswith("/") for endpoint in endpoints.values()) else "udp"


def _next_link_number(raw: RawTable) -> int:
    """Return the number for a new link.

    Packets carry the link number, so a recently removed link's number is not reused while higher numbers are available.
    """
    used_numbers = {link["number"] for link in raw["links"]}
    next_number = max(used_numbers, default=-1) + 1
    return (
        next_number
        if next_number <= 255
        else next(number for number in itertools.count() if number not in used_numbers)
    )


def change_link(
    agreed: AgreedSettings, name: str, endpoints: Mapping[str, str], values: Mapping[str, str]
) -> AgreedSettings:
    raw = to_raw(agreed)
    link = _find_row(raw, "links", name)
    if not endpoints and not values:
        raise SettingsChangeError(say("changes.say-what-of-link", link=name))  # the command names nothing to change
    _change_link(raw, link, endpoints, values)
    return validate_raw(agreed, raw)


def _change_link(raw: RawTable, link: RawTable, endpoints: Mapping[str, str], values: Mapping[str, str]) -> None:
    for node in endpoints:
        _find_row(raw, "nodes", node)
    link |= {name: _parse_value("links", name, text) for name, text in values.items()}
    key = "devices" if link["kind"] == "serial" else "addresses"
    link[key] = {**link.get(key, {}), **endpoints}


def remove_link(agreed: AgreedSettings, name: str) -> AgreedSettings:
    raw = to_raw(agreed)
    _find_row(raw, "links", name)
    raw["links"] = [link for link in raw["links"] if link["name"] != name]
    if not raw["links"] and len(raw["nodes"]) > 1:
        raise SettingsChangeError(say("changes.only-link", link=name))
    return validate_raw(agreed, raw)


def change_engine(agreed: AgreedSettings, engine: str) -> AgreedSettings:
    return validate_raw(agreed, {**to_raw(agreed), "engine": engine})


def set_options(agreed: AgreedSettings, values: Mapping[str, str]) -> AgreedSettings:
    """Return the settings with `values` applied. They are given as text, for keys of `SETTABLE_KEY_NAMES`, keys of
    [quorum], or `votes.NODE`.
    """
    raw = to_raw(agreed)
    for name, text in values.items():
        if name.startswith(_VOTES_PREFIX):
            _find_row(raw, "nodes", name.removeprefix(_VOTES_PREFIX))["votes"] = _parse_value("nodes", "votes", text)
        elif name in SETTABLE_KEY_NAMES:
            raw[name] = _parse_value("", name, text)
        elif name in raw["quorum"]:
            raw["quorum"][name] = _parse_value("quorum", name, text)
        else:
            raise SettingsChangeError(_not_settable_message(name, raw))
    if raw["quorum"]["two_node"] and "two_node" in values and "wait_for_all" not in values:
        raw["quorum"]["wait_for_all"] = True
    return _validate_with_patient_leases(agreed, raw)


def _not_settable_message(name: str, raw: RawTable) -> Sentence:
    how_to_change = {
        "engine": say("changes.by-engine"),
        "cluster": say("changes.for-life"),  # the cluster name can never change
        "nodes": say("changes.by-command", command="quorate node"),
        "links": say("changes.by-command", command="quorate link"),
        "arbiters": say("changes.by-command", command="quorate arbiter"),
        "votes": say("changes.write-votes"),
    }
    if name in how_to_change:
        return say("changes.not-set-so", name=name, how=how_to_change[name])
    if any(option.name == name and option.table in ("", "watchdog", "alerts", "console") for option in SETTINGS_KEYS):
        return say("changes.of-machine", name=name)  # a node-local key
    known_names = [*SETTABLE_KEY_NAMES, *raw["quorum"], "votes.NODE"]
    close_matches = difflib.get_close_matches(name, known_names, n=1, cutoff=0.6)
    return say("changes.unknown", what="option", name=name, there=_suggestion(close_matches, known_names))


def add_arbiter(agreed: AgreedSettings, name: str, kind: str, values: Mapping[str, str]) -> AgreedSettings:
    """Return the settings with a new arbiter. A voting arbiter replaces `two_node`."""
    raw = to_raw(agreed)
    _check_new_name(raw, "arbiters", name)
    needed_two_node = _needs_two_node(raw)
    row: RawTable = {"name": name, "kind": kind, "options": {}}
    raw["arbiters"].append(row)
    _change_arbiter(row, values)
    _adjust_quorum(raw, needed_two_node)
    return validate_raw(agreed, raw)


def add_patient_arbiter(agreed: AgreedSettings, name: str, kind: str, values: Mapping[str, str]) -> AgreedSettings:
    """Add an arbiter as `add_arbiter` does. One that votes gets a lease that fits the token timeout, unless one is given."""
    changed = add_arbiter(agreed, name, kind, values)
    arbiter = next(arbiter for arbiter in changed.arbiters if arbiter.name == name)
    lease_ms = arbiter.patient_lease_ms(len(agreed.nodes), agreed.token_ms)
    if "lease_ms" in values or not arbiter.quorum_votes or lease_ms <= arbiter.lease_ms:
        return changed
    return add_arbiter(agreed, name, kind, {**values, "lease_ms": str(lease_ms)})


def _validate_with_patient_leases(agreed: AgreedSettings, raw: RawTable) -> AgreedSettings:
    """Return the next settings, in which each lease that `add_patient_arbiter` would have chosen still suffices.

    Any other lease is the operator's choice, and none is shortened.
    """
    changed = validate_raw(agreed, raw)
    for arbiter in agreed.arbiters:
        chosen_ms = max(LEASE_MS_DEFAULT, arbiter.patient_lease_ms(len(agreed.nodes), agreed.token_ms))
        needed_ms = arbiter.patient_lease_ms(len(changed.nodes), changed.token_ms)
        if arbiter.quorum_votes and arbiter.lease_ms == chosen_ms < needed_ms:
            _find_row(raw, "arbiters", arbiter.name)["lease_ms"] = needed_ms
    return validate_raw(agreed, raw)


def change_arbiter(agreed: AgreedSettings, name: str, values: Mapping[str, str]) -> AgreedSettings:
    raw = to_raw(agreed)
    row = _find_row(raw, "arbiters", name)
    if not values:
        # the command names nothing to change
        raise SettingsChangeError(say("changes.say-what-of-arbiter", arbiter=name))
    _change_arbiter(row, values)
    return validate_raw(agreed, raw)


def remove_arbiter(agreed: AgreedSettings, name: str) -> AgreedSettings:
    """Return the settings without an arbiter. Two nodes that are left without a voting arbiter get `two_node` again."""
    raw = to_raw(agreed)
    _find_row(raw, "arbiters", name)
    needed_two_node = _needs_two_node(raw)
    raw["arbiters"] = [row for row in raw["arbiters"] if row["name"] != name]
    _adjust_quorum(raw, needed_two_node)
    return validate_raw(agreed, raw)


def _change_arbiter(row: RawTable, values: Mapping[str, str]) -> None:
    """Set keys of an arbiter's row. Any other key is set in its options, where an empty value removes it."""
    row_keys = {option.name for option in SETTINGS_KEYS if option.table == "arbiters"} - {"name", "kind", "options"}
    for key, text in values.items():
        if key in row_keys:
            row[key] = _parse_value("arbiters", key, text)
        elif text:
            row["options"][key] = text
        else:
            row["options"].pop(key, None)


def _parse_value(table: str, name: str, text: str) -> object:
    """Convert text to the TOML value of a key.

    Text of the wrong type is returned unchanged, for validation to reject.
    """
    option = next((key for key in SETTINGS_KEYS if (key.table, key.name) == (table, name)), None)
    if option is None:
        known_names = [key.name for key in SETTINGS_KEYS if key.table == table]
        raise _unknown_name_error(name, known_names, "key")
    return _convert_to_key_type(option, text)


def _convert_to_key_type(option: SettingsKey, text: str) -> object:
    match option.kind:
        case SettingType.NUMBER if text.removeprefix("-").isdecimal() and len(text) <= 20:
            return int(text)
        case SettingType.BOOLEAN:
            return {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}.get(
                text.lower(), text
            )
        case _:
            return text

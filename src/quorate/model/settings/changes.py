"""The changes that commands make to a cluster's settings: the next `Agreed` from the present one.

Decided here: what a change brings with it (a third node ends `two_node`, an arbiter that votes takes its place), which ids and numbers
are given, and the sentences for what cannot be. Whatever else is wrong says `settings_raw.examined`, by the rules of the file.
Not decided here: whether the machines fit it (`peer_requests`), and when it holds (`core`).
"""

from __future__ import annotations

import difflib
import itertools
from collections.abc import Mapping, Sequence

from quorate.model.arbiters import NATURES, Nature
from quorate.model.sentences import Sentence, say

from . import NAME_PATTERN, NODE_ID_MAX, OPTIONS, SettingsKey, SettingType
from .agreed import Agreed
from .options import SETTABLE
from .raw import ChangeError, Raw, examined, raw_of

NETWORKS = ("udp", "multicast", "broadcast")
_VOTES = "votes."


def _other(name: str, known: Sequence[str], what: str) -> ChangeError:
    near = difflib.get_close_matches(name, known, n=1, cutoff=0.6)
    return ChangeError(say("changes.unknown", what=what, name=name, there=_there(near, known)))


def _there(near: Sequence[str], known: Sequence[str]) -> Sentence:
    """What there is instead."""
    if near:
        return say("changes.did-you-mean", name=near[0])
    return say("changes.there-are", names=tuple(known)) if known else say("changes.there-is-none")


def _row(raw: Raw, table: str, name: str) -> Raw:
    """The row of a table that has this name. Raises ChangeError where there is none of that name."""
    rows: list[Raw] = raw[table]
    found = next((row for row in rows if row["name"] == name), None)
    if found is None:
        raise _other(name, [row["name"] for row in rows], table.removesuffix("s"))
    return found


def _check_new(raw: Raw, table: str, name: str) -> None:
    if not NAME_PATTERN.fullmatch(name):
        raise ChangeError(say("changes.no-name", name=name))
    if any(row["name"] == name for row in raw[table]):
        what = table.removesuffix("s")
        raise ChangeError(say("changes.name-taken", what=what, name=name))


def node_added(agreed: Agreed, name: str, addresses: Sequence[str], votes: int = 1) -> Agreed:
    """The settings with one more node. `addresses`: one for each link over a network, in their order."""
    raw = raw_of(agreed)
    _check_new(raw, "nodes", name)
    could = _may_go_alone(raw)
    _set_addresses(raw, name, addresses)
    raw["nodes"].append({"name": name, "id": _next_id(raw), "votes": votes})
    _fit_quorum(raw, could)
    return examined(agreed, raw)


def node_moved(agreed: Agreed, name: str, addresses: Sequence[str]) -> Agreed:
    """The settings with other addresses for a node: as many as `node_added` takes."""
    raw = raw_of(agreed)
    _row(raw, "nodes", name)
    _set_addresses(raw, name, addresses)
    return examined(agreed, raw)


def _set_addresses(raw: Raw, name: str, addresses: Sequence[str]) -> None:
    networks = [link for link in raw["links"] if link["kind"] in NETWORKS]
    if not networks:
        raise ChangeError(say("changes.no-network", node=name))
    if len(addresses) != len(networks):
        names = tuple(link["name"] for link in networks)
        raise ChangeError(
            say("changes.addresses-needed", node=name, needed=len(networks), links=names, given=len(addresses))
        )
    for link, address in zip(networks, addresses, strict=True):
        owner = next((node for node, taken in link["addresses"].items() if taken == address and node != name), None)
        if owner is not None:
            raise ChangeError(say("changes.address-taken", address=address, owner=owner, link=link["name"], node=name))
        link["addresses"][name] = address


def _next_id(raw: Raw) -> int:
    """The id for a new node. It is never one that was given to a node that is still remembered somewhere, as long as there are others."""
    known = {node["id"] for node in raw["nodes"]}
    return (
        max(known) + 1 if max(known) < NODE_ID_MAX else next(each for each in itertools.count(1) if each not in known)
    )


def node_removed(agreed: Agreed, name: str) -> Agreed:
    """The settings without a node. Cables that end at it are gone with it."""
    raw = raw_of(agreed)
    _row(raw, "nodes", name)
    could = _may_go_alone(raw)
    if len(raw["nodes"]) == 1:
        raise ChangeError(say("changes.last-node", node=name))
    raw["nodes"] = [node for node in raw["nodes"] if node["name"] != name]
    raw["links"] = [link for link in raw["links"] if name not in link.get("devices", {})]
    for link in raw["links"]:
        link.get("addresses", {}).pop(name, None)
    breakers = [each for each in raw["quorum"]["auto_tie_breaker_node"].split() if each != name]
    raw["quorum"]["auto_tie_breaker_node"] = " ".join(breakers) or "lowest"
    _fit_quorum(raw, could)
    return examined(agreed, raw)


def node_renamed(agreed: Agreed, former: str, name: str) -> Agreed:
    """The settings with another name for a node. Its id stays: by that it finds its new name."""
    raw = raw_of(agreed)
    row = _row(raw, "nodes", former)
    _check_new(raw, "nodes", name)
    row["name"] = name
    for link in raw["links"]:
        for key in ("addresses", "devices"):
            if key in link:
                link[key] = {name if node == former else node: value for node, value in link[key].items()}
    breakers = raw["quorum"]["auto_tie_breaker_node"].split()
    raw["quorum"]["auto_tie_breaker_node"] = " ".join(name if each == former else each for each in breakers)
    return examined(agreed, raw)


def _may_go_alone(raw: Raw) -> bool:
    """Two nodes, and nothing else that would part a tie."""
    votes = any(NATURES.get(arbiter["kind"]) is Nature.VOTE for arbiter in raw["arbiters"])
    return len(raw["nodes"]) == 2 and not votes and not raw["quorum"]["auto_tie_breaker"]


def _fit_quorum(raw: Raw, could: bool) -> None:
    """Fit [quorum] to the nodes and arbiters after a change. Two nodes without an arbiter go on alone once the other is fenced; more have a
    majority, and so have two with an arbiter. `could`: as it was before the change; what somebody has set otherwise stays while nothing
    changes in that."""
    can, quorum = _may_go_alone(raw), raw["quorum"]
    if len(raw["nodes"]) < 3:
        quorum["last_man_standing"] = False
    if can != could and quorum["two_node"] != can:
        quorum["two_node"] = quorum["wait_for_all"] = can


def link_added(agreed: Agreed, name: str, ends: Mapping[str, str], values: Mapping[str, str]) -> Agreed:
    """The settings with one more link. `ends`: address or device of each node. `values`: other keys of the file, as text."""
    raw = raw_of(agreed)
    _check_new(raw, "links", name)
    link: Raw = {"name": name, "number": _next_number(raw), "kind": _kind_of(ends)}
    raw["links"].append(link)
    _change_link(raw, link, ends, values)
    return examined(agreed, raw)


def _kind_of(ends: Mapping[str, str]) -> str:
    return "serial" if ends and all(end.startswith("/") for end in ends.values()) else "udp"


def _next_number(raw: Raw) -> int:
    """The number for a new link. Packets carry it: one of a link that was removed just now is not given again as long as there are
    others."""
    known = {link["number"] for link in raw["links"]}
    above = max(known, default=-1) + 1
    return above if above <= 255 else next(each for each in itertools.count() if each not in known)


def link_changed(agreed: Agreed, name: str, ends: Mapping[str, str], values: Mapping[str, str]) -> Agreed:
    raw = raw_of(agreed)
    link = _row(raw, "links", name)
    if not ends and not values:
        raise ChangeError(say("changes.say-what-of-link", link=name))
    _change_link(raw, link, ends, values)
    return examined(agreed, raw)


def _change_link(raw: Raw, link: Raw, ends: Mapping[str, str], values: Mapping[str, str]) -> None:
    for node in ends:
        _row(raw, "nodes", node)
    link |= {name: _value("links", name, text) for name, text in values.items()}
    where = "devices" if link["kind"] == "serial" else "addresses"
    link[where] = {**link.get(where, {}), **ends}


def link_removed(agreed: Agreed, name: str) -> Agreed:
    raw = raw_of(agreed)
    _row(raw, "links", name)
    raw["links"] = [link for link in raw["links"] if link["name"] != name]
    if not raw["links"] and len(raw["nodes"]) > 1:
        raise ChangeError(say("changes.only-link", link=name))
    return examined(agreed, raw)


def engine_changed(agreed: Agreed, engine: str) -> Agreed:
    return examined(agreed, {**raw_of(agreed), "engine": engine})


def options_set(agreed: Agreed, values: Mapping[str, str]) -> Agreed:
    """The keys of `SETTABLE` and of [quorum], and `votes.NODE`, as text."""
    raw = raw_of(agreed)
    for name, text in values.items():
        if name.startswith(_VOTES):
            _row(raw, "nodes", name.removeprefix(_VOTES))["votes"] = _value("nodes", "votes", text)
        elif name in SETTABLE:
            raw[name] = _value("", name, text)
        elif name in raw["quorum"]:
            raw["quorum"][name] = _value("quorum", name, text)
        else:
            raise ChangeError(_no_option(name, raw))
    if raw["quorum"]["two_node"] and "two_node" in values and "wait_for_all" not in values:
        raw["quorum"]["wait_for_all"] = True
    return examined(agreed, raw)


def _no_option(name: str, raw: Raw) -> Sentence:
    elsewhere = {
        "engine": say("changes.by-engine"),
        "cluster": say("changes.for-life"),
        "nodes": say("changes.by-command", command="quorate node"),
        "links": say("changes.by-command", command="quorate link"),
        "arbiters": say("changes.by-command", command="quorate arbiter"),
        "votes": say("changes.write-votes"),
    }
    if name in elsewhere:
        return say("changes.not-set-so", name=name, how=elsewhere[name])
    if any(option.name == name and option.table in ("", "watchdog", "alerts", "console") for option in OPTIONS):
        return say("changes.of-machine", name=name)
    known = [*SETTABLE, *raw["quorum"], "votes.NODE"]
    near = difflib.get_close_matches(name, known, n=1, cutoff=0.6)
    return say("changes.unknown", what="option", name=name, there=_there(near, known))


def arbiter_added(agreed: Agreed, name: str, kind: str, values: Mapping[str, str]) -> Agreed:
    """The settings with one more arbiter. One that votes takes the place of `two_node`."""
    raw = raw_of(agreed)
    _check_new(raw, "arbiters", name)
    could = _may_go_alone(raw)
    row: Raw = {"name": name, "kind": kind, "options": {}}
    raw["arbiters"].append(row)
    _change_arbiter(row, values)
    _fit_quorum(raw, could)
    return examined(agreed, raw)


def arbiter_changed(agreed: Agreed, name: str, values: Mapping[str, str]) -> Agreed:
    raw = raw_of(agreed)
    row = _row(raw, "arbiters", name)
    if not values:
        raise ChangeError(say("changes.say-what-of-arbiter", arbiter=name))
    _change_arbiter(row, values)
    return examined(agreed, raw)


def arbiter_removed(agreed: Agreed, name: str) -> Agreed:
    """The settings without an arbiter. Two nodes without any that votes have `two_node` again."""
    raw = raw_of(agreed)
    _row(raw, "arbiters", name)
    could = _may_go_alone(raw)
    raw["arbiters"] = [row for row in raw["arbiters"] if row["name"] != name]
    _fit_quorum(raw, could)
    return examined(agreed, raw)


def _change_arbiter(row: Raw, values: Mapping[str, str]) -> None:
    """Keys of the table, else of its options; an empty value removes an option."""
    own = {option.name for option in OPTIONS if option.table == "arbiters"} - {"name", "kind", "options"}
    for key, text in values.items():
        if key in own:
            row[key] = _value("arbiters", key, text)
        elif text:
            row["options"][key] = text
        else:
            row["options"].pop(key, None)


def _value(table: str, name: str, text: str) -> object:
    """What stands in the file for it; a text that is none of its kind is left to the examination."""
    option = next((each for each in OPTIONS if (each.table, each.name) == (table, name)), None)
    if option is None:
        known = [each.name for each in OPTIONS if each.table == table]
        raise _other(name, known, "key")
    return _read(option, text)


def _read(option: SettingsKey, text: str) -> object:
    match option.kind:
        case SettingType.NUMBER if text.lstrip("-").isdecimal():
            return int(text)
        case SettingType.SWITCH:
            return {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}.get(
                text.lower(), text
            )
        case _:
            return text

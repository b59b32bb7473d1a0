"""Converts keepalived's routes and routing rules into resources of `ocf:quorate:routes`.

Each entry is rewritten for `ip` so that the kernel gets exactly what keepalived gave it. The agent then finds the
entries of a killed keepalived as its own, and keepalived finds the agent's.

Source: keepalived.conf(5), "Static routes/addresses/rules"; ip-route(8); ip-rule(8).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from ipaddress import ip_interface

import msgspec

from quorate.migration.core import MigrationError, import_error
from quorate.model.cib.document import Element
from quorate.model.files.keepalived import Statement
from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern

from .differences import Difference, Grade
from .roles import NodeConfiguration
from .search import find_statements, place_of
from .services import Service
from .writer import COMMON_META, ResourceWriter, without_empty

ROUTES_AGENT = "ocf:quorate:routes"
ENTRIES_MAX = 256  # The agent's limit.
_FIRST_RULE_PRIORITY = 16384  # keepalived counts down from here for rules without a priority.
_VALUE = lazy_pattern(r"[A-Za-z0-9_][A-Za-z0-9_.:/@+-]*")
_EVERYWHERE = ("default", "default6", "any", "all")
_ADDRESS_OPTIONS = ("to", "from", "via", "src", "or")
_VERBS = ("add", "append", "prepend")
_REJECTIONS = ("blackhole", "unreachable", "prohibit")
_ROUTE_TYPES = (*_REJECTIONS, "unicast", "throw", "local")


class _Grammar(msgspec.Struct, frozen=True, kw_only=True):
    """The words of one kind of entry."""

    options: Collection[str]  # Each takes a value.
    flags: Collection[str]
    synonyms: Mapping[str, str]


_ROUTE = _Grammar(
    options=(
        *(*_ADDRESS_OPTIONS, "dev", "table", "scope", "metric", "protocol", "tos", "realms", "pref", "mtu", "advmss"),
        *("hoplimit", "reordering", "window", "cwnd", "ssthresh", "initcwnd", "initrwnd", "quickack", "congctl"),
    ),
    flags=(*_VERBS, *_ROUTE_TYPES, "onlink", "no_track"),
    synonyms={"gw": "via", "oif": "dev", "priority": "metric", "preference": "metric", "dsfield": "tos"},
)
_NEXTHOP = _Grammar(options=("via", "dev", "weight", "realms"), flags=("onlink",), synonyms={})
_RULE = _Grammar(
    options=(
        *("from", "to", "table", "priority", "tos", "fwmark", "realms", "iif", "oif", "goto", "uidrange", "ipproto"),
        *("sport", "dport", "suppress_prefixlength", "suppress_ifgroup"),
    ),
    flags=(*_REJECTIONS, "not", "nop"),
    synonyms={"lookup": "table", "preference": "priority", "order": "priority", "dsfield": "tos", "dev": "iif"},
)


class _Entry(msgspec.Struct, frozen=True, kw_only=True):
    """A route or a rule."""

    is_ipv6: bool
    options: dict[str, str]  # A flag has the value "".
    nexthops: list[dict[str, str]]


def tracked_interfaces(routes: Iterable[Statement], rules: Iterable[Statement]) -> list[str]:
    """Return the interfaces without which an instance with these entries is in FAULT. Raises MigrationError."""
    entries = [*(_entry_of(route, _ROUTE) for route in routes), *(_entry_of(rule, _RULE) for rule in rules)]
    names = (
        entry.options.get(option, "lo")
        for entry in entries
        if "no_track" not in entry.options
        for option in ("dev", "iif", "oif")
    )
    return [name for name in dict.fromkeys(names) if name != "lo"]


def add_routes(
    writer: ResourceWriter, group: Element, service: Service, configurations: Sequence[NodeConfiguration]
) -> None:
    """Append the service's routes and rules to its group, if it has any. Raises MigrationError."""
    parameters = {
        configuration.node: _parameters(role.routes, role.rules, configuration)
        for configuration in configurations
        if (role := service.roles.get(configuration.node)) is not None
    }
    if any(parameters.values()):
        _append_resource(writer, group, f"routes-{service.name}", parameters)


def add_static_routes(writer: ResourceWriter, configurations: Sequence[NodeConfiguration]) -> None:
    """Add a clone for static_routes and static_rules, if there are any. Raises MigrationError."""
    parameters = {
        configuration.node: _parameters(
            _entries_in(configuration, "static_routes"), _entries_in(configuration, "static_rules"), configuration
        )
        for configuration in configurations
    }
    if any(parameters.values()):
        clone = writer.append(writer.resources, "clone", "static-routes-clone")
        writer.append_pairs(clone, "meta_attributes", COMMON_META)
        # A node in standby may need them to be reached.
        kept = {node: {**values, "keep": "true"} for node, values in parameters.items()}
        _append_resource(writer, clone, "static-routes", kept)


def route_differences(configuration: NodeConfiguration) -> Iterator[Difference]:
    """Yield what differs for the routes and rules of one node."""
    for entry in _entries_in(configuration, "virtual_routes", "virtual_rules")[:1]:
        yield Difference(place=place_of(entry), consequence=say("director.routes-restored"), grade=Grade.COSMETIC)
    for entry in _entries_in(configuration, "static_routes", "static_rules")[:1]:
        yield Difference(place=place_of(entry), consequence=say("director.static-routes"))


def _append_resource(
    writer: ResourceWriter, parent: Element, name: str, parameters: Mapping[str, Mapping[str, str]]
) -> None:
    primitive = writer.append_primitive(parent, writer.reserve_id(name), ROUTES_AGENT, parameters)
    writer.append_operations(primitive, [("monitor", 2, 20)])


def _entries_in(configuration: NodeConfiguration, *keywords: str) -> list[Statement]:
    return [entry for block in find_statements(configuration.statements, *keywords) for entry in block.block or ()]


def _parameters(
    routes: Sequence[Statement], rules: Sequence[Statement], configuration: NodeConfiguration
) -> dict[str, str]:
    if len(routes) + len(rules) > ENTRIES_MAX:
        raise import_error(place_of([*routes, *rules][ENTRIES_MAX]), say("director.many-routes", most=ENTRIES_MAX))
    rule_texts = [text for rule, text in _format_rules(configuration) if rule in rules] if rules else []
    return without_empty({"routes": "; ".join(map(_format_route, routes)), "rules": "; ".join(rule_texts)})


def _format_route(statement: Statement) -> str:
    entry = _entry_of(statement, _ROUTE)
    options, nexthops = dict(entry.options), entry.nexthops
    if "to" not in options:
        raise import_error(place_of(statement), say("director.no-destination"))
    if "protocol" in options and "no_track" in options:  # Otherwise keepalived replaces it with its own.
        raise _word_error(statement, "protocol")
    if "or" in options:
        if "via" not in options or nexthops:
            raise _word_error(statement, "or")
        device = {"dev": options.pop("dev")} if "dev" in options else {}
        nexthops = [{"via": options.pop(name), **device} for name in ("via", "or")]
    # These defaults of keepalived differ from those of `ip`.
    if not entry.is_ipv6 and "via" not in options and not nexthops and options.keys().isdisjoint(_REJECTIONS):
        options.setdefault("scope", "global")
    if "local" in options:
        options.setdefault("table", "main")
    head = [name for names in (_VERBS, _ROUTE_TYPES) for name in options if name in names]
    rest = {name: value for name, value in options.items() if name not in (*head, "to", "protocol", "no_track")}
    words = [*head, options["to"], *_words_of(rest)]
    return _join(entry, [*words, *(word for nexthop in nexthops for word in ("nexthop", *_words_of(nexthop)))])


def _format_rules(configuration: NodeConfiguration) -> Iterator[tuple[Statement, str]]:
    """Yield all rules of a file with their texts. A default priority depends on the rules before it."""
    counts = Counter[bool]()
    for statement in _entries_in(configuration, "virtual_rules", "static_rules"):
        entry = _entry_of(statement, _RULE)
        options = dict(entry.options)
        if "priority" not in options:
            options["priority"] = str(_FIRST_RULE_PRIORITY - counts[entry.is_ipv6])
            counts[entry.is_ipv6] += 1
        yield statement, _join(entry, _words_of(options))


def _words_of(options: Mapping[str, str]) -> list[str]:
    return [word for pair in options.items() for word in pair if word]


def _join(entry: _Entry, words: Sequence[str]) -> str:
    return " ".join(("inet6", *words) if entry.is_ipv6 else words)


def _entry_of(statement: Statement, grammar: _Grammar) -> _Entry:
    """Return the meaning of one line. Raises MigrationError."""
    families = {"inet": 4, "inet6": 6, "default6": 6}
    versions = {families[word] for word in statement.words if word in families}
    parts: list[dict[str, str]] = [{}]
    words = (word for word in statement.words if word not in ("inet", "inet6"))
    for word in words:
        name = grammar.synonyms.get(word, word)
        if name == "nexthop" and grammar is not _RULE:
            grammar = _NEXTHOP
            parts.append({})
            continue
        if name in grammar.flags:
            parts[-1][name] = ""
            continue
        if name in grammar.options:
            value = next(words, "")
        elif grammar is _ROUTE and "to" not in parts[0]:
            name, value = "to", word
        else:
            raise _word_error(statement, word)
        if name in ("to", "from") and value in _EVERYWHERE:
            value = "all" if grammar is _RULE else "default"
        elif name in _ADDRESS_OPTIONS:
            versions.add(_ip_version(statement, value or word))
        elif not _VALUE.fullmatch(value):
            raise _word_error(statement, value or word)
        if len(versions) > 1:
            raise _word_error(statement, value)
        parts[-1][name] = value.partition("/")[0] if name in ("via", "src", "or") else value
    return _Entry(is_ipv6=6 in versions, options=parts[0], nexthops=parts[1:])


def _ip_version(statement: Statement, word: str) -> int:
    try:
        version = ip_interface(word).version
    except ValueError:
        raise _word_error(statement, word) from None
    if "%" in word:
        raise _word_error(statement, word)
    return version


def _word_error(statement: Statement, word: str) -> MigrationError:
    return import_error(place_of(statement), say("director.route-word", word=word))

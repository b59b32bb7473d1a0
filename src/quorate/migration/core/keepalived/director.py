"""Converts the IPVS part of keepalived.conf into a clone of `ocf:quorate:ipvs`, which runs keepalived without VRRP.

keepalived goes on reading its own file, so virtual servers and their checkers need no conversion. Only the sync daemon
does, if a VRRP instance controlled it.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence

from quorate.migration.core import import_error
from quorate.model.files.keepalived import Statement
from quorate.model.sentences import say
from quorate.model.values import parse_digits

from .differences import Difference, Grade
from .roles import Command, NodeConfiguration
from .search import find_statements, place_of
from .writer import COMMON_META, ResourceWriter

DIRECTOR_AGENT = "ocf:quorate:ipvs"
_SCRIPT_KEYWORDS = ("notify_up", "notify_down", "quorum_up", "quorum_down", "misc_path")
_SYNC_KEYWORDS = ("lvs_sync_daemon", "lvs_sync_daemon_interface")
_SYNC_OPTIONS = ("inst", "id", "maxlen", "port", "ttl", "group")


def add_director(writer: ResourceWriter, configurations: Sequence[NodeConfiguration]) -> None:
    """Add the clone if there are virtual servers, and tie the groups written so far to it. Raises MigrationError."""
    parameters = {
        configuration.node: _sync_parameters(configuration)
        for configuration in configurations
        if _virtual_servers(configuration)
    }
    if not parameters:
        return
    name = writer.reserve_id("ipvs")
    clone = writer.append(writer.resources, "clone", f"{name}-clone")
    clone_id = clone.get("id", "")
    writer.append_pairs(clone, "meta_attributes", COMMON_META)
    primitive = writer.append_primitive(clone, name, DIRECTOR_AGENT, parameters)
    for node in writer.nodes:
        if node in parameters:  # Only the node knows how its keepalived was started, so its `switch` fills this in.
            writer.append_pairs(primitive, "instance_attributes", {"command": "keepalived"}, node)
        else:
            ban = {"rsc": clone_id, "node": node, "score": "-INFINITY"}
            writer.append(writer.constraints, "rsc_location", f"{name}-not-on-{node}", ban)
    writer.append_operations(primitive, [("start", 0, 60), ("stop", 0, 60), ("monitor", 2, 20)])
    for group in [element.get("id", "") for element in writer.resources.iterchildren("group")]:
        # A mandatory order would restart the addresses with the director.
        order = {"first": clone_id, "then": group, "kind": "Optional"}
        writer.append(writer.constraints, "rsc_order", f"{group}-after-{name}", order)
        if len(parameters) == len(writer.nodes):
            colocation = {"rsc": group, "with-rsc": clone_id, "score": "INFINITY"}
            writer.append(writer.constraints, "rsc_colocation", f"{group}-with-{name}", colocation)


def director_differences(configurations: Sequence[NodeConfiguration]) -> Iterator[Difference]:
    """Yield what the administrator should know about the virtual servers."""
    plain_nodes = [configuration.node for configuration in configurations if not _virtual_servers(configuration)]
    for configuration in configurations:
        if servers := _virtual_servers(configuration):
            place = place_of(servers[0])
            yield Difference(place=place, consequence=say("director.stays"), grade=Grade.COSMETIC)
            yield Difference(place=place, consequence=say("director.restarts"))
            if plain_nodes:
                yield Difference(place=place, consequence=say("director.not-everywhere", nodes=tuple(plain_nodes)))
            consequences = {"lvs_flush": say("director.flush")}
        else:
            consequences = dict.fromkeys((*_SYNC_KEYWORDS, "lvs_timeouts"), say("director.no-servers"))
        for keyword, consequence in consequences.items():
            for statement in find_statements(configuration.statements, keyword)[:1]:
                yield Difference(place=f"{place_of(statement)} ({keyword})", consequence=consequence)


def director_commands(configuration: NodeConfiguration) -> Iterator[Command]:
    """Yield the scripts that the virtual servers run. Some stop keepalived in order to give up the addresses."""
    for statement in find_statements(_virtual_servers(configuration), *_SCRIPT_KEYWORDS):
        text = " ".join(statement.words[1:2])
        try:
            words = shlex.split(text)
        except ValueError:  # A quote is not closed.
            words = text.split()
        if words:
            yield Command(words=tuple(words))


def _virtual_servers(configuration: NodeConfiguration) -> list[Statement]:
    return [statement for statement in configuration.statements if statement.words[0] == "virtual_server"]


def _sync_parameters(configuration: NodeConfiguration) -> dict[str, str]:
    """Return the parameters for a sync daemon that follows an instance. keepalived still runs any other itself."""
    statements = [
        statement for statement in find_statements(configuration.statements, *_SYNC_KEYWORDS) if statement.words[1:]
    ]
    if not statements:
        return {}
    statement = statements[0]  # keepalived ignores all further ones.
    options = _sync_options(statement.words[2:])
    for instance in find_statements(configuration.statements, "vrrp_instance"):
        children = instance.block or []
        if statement in children or instance.words[1:2] == [options.get("inst")]:
            if tuning := [name for name in options if name not in ("inst", "id")]:
                raise import_error(place_of(statement), say("director.sync-option", option=tuning[0]))
            router_ids = [word for child in find_statements(children, "virtual_router_id") for word in child.words[1:2]]
            numbers = [
                parse_digits(text)
                for text in (options.get("id", ""), *router_ids[-1:])
                if text.isascii() and text.isdecimal()
            ]
            sync_id = next((number for number in numbers if number <= 255), 0)
            return {"sync_interface": statement.words[1], "sync_id": str(sync_id)}
    return {}


def _sync_options(arguments: Sequence[str]) -> dict[str, str]:
    """Return the options after the interface. The older syntax has the instance and the ID without their keywords."""
    options: dict[str, str] = {}
    words = iter(arguments)
    for word in words:
        if word in _SYNC_OPTIONS:
            options[word] = next(words, "")
        else:
            options.setdefault("id" if "inst" in options else "inst", word)
    return options

"""Emulate `corosync-cfgtool -s`, `-n` and `-a` in the output format of Corosync 3.1.7.

The emulation is for clusters that use the embedded engine, quorate's own membership and messaging layer. If the cluster
uses Corosync, the real command runs instead. The module `group_facts` makes that choice and supplies the data.
"""

from __future__ import annotations

import getopt

from quorate.model.values import parse_digits

from ..cluster import group_facts
from ..cluster.group_facts import GroupFacts
from ..invocation import Invocation

USAGE = """corosync-cfgtool [[-i <interface ip>] [-b] -s] [-n] [-a nodeid] [-h]

A tool for displaying the links of the group layer: quorate's answer for its embedded engine; with Corosync the real
command answers.
options:
	-i	Accepted for -s, as the real command does.
	-s	Displays the status of the current links on this node.
	-n	Displays the status of the connected nodes and their links.
	-b	Displays the brief status of the current links on this node when used with -s.
	-a	Display the IP address(es) of a node
	-h	Print basic usage.
"""
_UNSUPPORTED_OPTIONS = "RLkH"


def main(call: Invocation) -> int:
    settings = group_facts.embedded_engine_settings(call.environ)
    if settings is None:
        return group_facts.run_real_command(call)
    try:
        option_pairs, _ = getopt.gnu_getopt(call.args, "i:snbRLk:a:hH", ["force"])
    except getopt.GetoptError as error:
        call.print_error(f"{call.name}: invalid option -- '{error.opt}'")
        return 1
    options = dict(option_pairs)
    if not {"-s", "-n", "-a"} & set(options) or "-h" in options:
        unsupported_options = [name for name in options if name[1:] in _UNSUPPORTED_OPTIONS]
        if unsupported_options:
            call.print_error(f"{call.name}: {unsupported_options[0]} is not supported by the embedded engine: see -h")
            return 1
        call.out.write(USAGE)
        return 0
    if "-a" in options and (not options["-a"].isdecimal() or options["-a"] == "0"):
        call.print_error("The nodeid was not valid, try a positive number")
        return 1
    facts = group_facts.query_facts(call.environ, settings)
    if facts is None:
        call.print_error("Could not initialize corosync configuration API error 2")
        return 1
    if "-a" in options:
        name = settings.name_of(parse_digits(options["-a"]))
        if name is None:
            call.print_error(f"Could not get node address for nodeid {options['-a']}")
            return 1
        call.print(" ".join(facts.addresses(name)))
        return 0
    call.out.write(format_links(facts, "-b" in options) if "-s" in options else format_nodes(facts))
    return 0


def _format_header(facts: GroupFacts) -> str:
    return f"Local node ID {facts.status.node_id}, transport {facts.settings.engine}"


def format_links(facts: GroupFacts, brief: bool) -> str:
    lines = [_format_header(facts)]
    for number, link in enumerate(facts.settings.my_links):
        lines += [
            f"LINK ID {number} {link.kind}",
            f"\taddr\t= {group_facts.node_link_address(link, facts.settings.node)}",
        ]
        status_chars, rows = "", []
        for node in facts.settings.nodes:
            if group_facts.node_link_address(link, node.name) is None:
                continue
            is_local = node.name == facts.settings.node
            is_up = facts.is_connected(node.name, link.name)
            # Corosync's brief format: "n" for the local node, "3" for connected, "1" for disconnected
            status_chars += "n" if is_local else "3" if is_up else "1"
            rows.append(
                f"\t\tnodeid: {node.id:>10}:\t{'localhost' if is_local else 'connected' if is_up else 'disconnected'}"
            )
        lines += [f"\tstatus\t= {status_chars}"] if brief else ["\tstatus:", *rows]
    return "\n".join(lines) + "\n"


def format_nodes(facts: GroupFacts) -> str:
    text = _format_header(facts) + "\n"
    local_node = facts.settings.node
    for node in facts.settings.nodes:
        rows = []
        is_reachable = False
        for number, link in enumerate(facts.settings.my_links):
            peer_address = group_facts.node_link_address(link, node.name)
            if peer_address is None or node.name == local_node:
                continue
            is_up = facts.is_connected(node.name, link.name)
            is_reachable |= is_up
            mtu = group_facts.MTU.get(link.kind, group_facts.MTU_DEFAULT)
            path = f"({group_facts.node_link_address(link, local_node)}->{peer_address})"
            rows.append(f"   LINK: {number} {link.kind} {path} enabled{' connected' if is_up else ''} mtu: {mtu}\n")
        if is_reachable:
            text += f"nodeid: {node.id} reachable\n" + "".join(rows) + "\n"
    return text

"""Emulate `corosync-cfgtool -s`, `-n` and `-a` in the output format of Corosync 3.1.7.

The emulation is for clusters that use the embedded engine, quorate's own membership and messaging layer. If the cluster
uses Corosync, the real command runs instead. The module `group_facts` makes that choice and supplies the data.
"""

from __future__ import annotations

import getopt

from quorate.model.values import parse_digits

from ..cluster import group_facts
from ..cluster.group_facts import GroupFacts
from ..command_line.options import IGNORED_GROUP, OUTPUT_GROUP, Example, OptionTable, opt, option_group
from ..invocation import Invocation

HELP = OptionTable(
    "corosync-cfgtool",
    "See which heartbeat links reach which nodes",
    (
        *option_group(
            "Actions",
            opt("s", "Print each link of this node, and which peers answer on it."),
            opt("n", "Print each reachable peer, with the addresses, state and MTU of its links."),
            opt("a", "Print on one line where the links of node number ID end: its addresses or devices.", "ID"),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("b", "Shorten -s to one character per node: 3 is connected, 1 is not, and n is this node."),
        ),
        *option_group(IGNORED_GROUP, opt("i", "-s always covers every link.", "ADDRESS")),
    ),
    usage="-s [-b] | -n | -a ID",
    description="With the embedded engine, the command only reads: -R, -L, -k and -H fail. If the cluster runs on "
    "Corosync, Corosync's own program is called.",
    examples=(Example("Look for a broken link", "corosync-cfgtool -s"),),
    help_letter="h",
)
_UNSUPPORTED_OPTIONS = "RLkH"


def main(call: Invocation) -> int:
    settings = group_facts.embedded_engine_settings(call.environ)
    if settings is None:
        return group_facts.run_real_command(call)
    try:
        option_pairs, _ = getopt.gnu_getopt(call.args, "i:snbRLk:a:hH", ["force", "help"])
    except getopt.GetoptError as error:
        call.print_error(f"{call.name}: invalid option -- '{error.opt}'")
        return 1
    options = {"-h" if name == "--help" else name: value for name, value in option_pairs}
    if not {"-s", "-n", "-a"} & set(options) or "-h" in options:
        unsupported_options = [name for name in options if name[1:] in _UNSUPPORTED_OPTIONS]
        if unsupported_options:
            call.print_error(f"{call.name}: {unsupported_options[0]} is not supported by the embedded engine: see -h")
            return 1
        call.out.write(HELP.format_help())
        return 0
    if "-a" in options and (not options["-a"].isdecimal() or options["-a"] == "0"):
        call.print_error("-a takes a node's number, as `crm_node --list` prints it")
        return 1
    facts = group_facts.query_facts(call.environ, settings)
    if facts is None:
        call.print_error(group_facts.NO_ANSWER)
        return 1
    if "-a" in options:
        name = settings.name_of(parse_digits(options["-a"]))
        if name is None:
            call.print_error(f"No node has the number {options['-a']}. `crm_node --list` prints the numbers")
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

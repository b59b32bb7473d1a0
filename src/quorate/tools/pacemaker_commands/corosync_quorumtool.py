"""Emulate `corosync-quorumtool` in the output format of Corosync 3.1.7.

The emulation is for clusters that use the embedded engine, quorate's own membership and messaging layer. If the cluster
uses Corosync, the real command runs instead. The module `group_facts` makes that choice and supplies the data.
"""

from __future__ import annotations

import getopt
import time

from ..cluster import group_facts
from ..cluster.group_facts import GroupFacts
from ..command_line.options import ABOUT_GROUP, OUTPUT_GROUP, Example, OptionTable, opt, option_group
from ..invocation import Invocation

HELP = OptionTable(
    "corosync-quorumtool",
    "Count this partition's votes, and see whether they make a quorum",
    (
        *option_group(
            "Actions",
            opt(
                "s",
                "Print the votes present and needed, then the members. Exits with 2 without quorum. This is what "
                "happens if you give no action.",
            ),
            opt("l", "Print just the table of members."),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("i", "Identify each member by its first link's address."),
            opt("a", "Make -i print the address of every link."),
            opt("H", "Write node ids like 0x00000001."),
            opt("p", "Add the Qdevice column that pcs expects. It always reads NR."),
            opt("o", "Sort the members by name if ORDER is n. The values a and i leave the order as it is.", "ORDER"),
        ),
        *option_group(ABOUT_GROUP, opt("V", "Print which Corosync release this command stands in for.")),
    ),
    usage="[-s|-l] [OPTION ...]",
    description="With the embedded engine, votes come from quorate.toml, so -v, -n, -e and -f fail. So does -m: watch "
    "with crm_mon. If the cluster runs on Corosync, Corosync's own program is called.",
    examples=(Example("See how many votes you can spare before you stop a node", "corosync-quorumtool -s"),),
    help_letter="h",
)
_UNSUPPORTED_OPTIONS = "-vnefm"


def main(call: Invocation) -> int:
    settings = group_facts.embedded_engine_settings(call.environ)
    if settings is None:
        return group_facts.run_real_command(
            call, runs_until_interrupted=any(arg[:1] == "-" and "m" in arg[1:] for arg in call.args)
        )
    try:
        option_pairs, _ = getopt.gnu_getopt(call.args, "slapHio:hVmfv:n:e:", ["help"])
    except getopt.GetoptError as error:
        call.out.write(HELP.format_help())
        call.print_error(f"{call.name}: invalid option -- '{error.opt}'")
        return 1
    options = {"-h" if name == "--help" else name: value for name, value in option_pairs}
    if "-h" in options or "-V" in options:
        call.out.write(
            HELP.format_help()
            if "-h" in options
            else "corosync-quorumtool version: 3.1.7 (in the shape of; by quorate)\n"
        )
        return 0
    unsupported_options = [name for name in options if name[1] in _UNSUPPORTED_OPTIONS[1:]]
    if unsupported_options:
        call.print_error(f"{call.name}: {unsupported_options[0]} is not supported by the embedded engine: see -h")
        if "-e" in options or "-v" in options:
            call.print_error(group_facts.ABSENT_NODES_HINT)
        return 1
    if options.get("-o", "a") not in ("a", "n", "i"):
        call.print_error("-o takes n to sort by name, or a or i to keep the order")
        return 1
    facts = group_facts.query_facts(call.environ, settings)
    if facts is None:
        call.print_error("Cannot initialize CMAP service")  # pcs compares this text
        return 1
    if "-l" in options:
        call.out.write("\n" + format_members(facts, options))
        return 0
    call.out.write(
        format_status(facts, time.ctime(call.wall_clock()), "-H" in options) + "\n" + format_members(facts, options)
    )
    return 0 if facts.status.quorate else 2


def format_status(facts: GroupFacts, date: str, hexadecimal: bool) -> str:
    reply = facts.status
    # the ID of the current membership, which is shown as Corosync's ring ID
    counter, coordinator, _ = reply.view
    flags = [
        name
        for name, is_set in (
            ("2Node", facts.settings.quorum.two_node),
            ("Quorate", reply.quorate),
            ("WaitForAll", facts.settings.quorum.wait_for_all),
        )
        if is_set
    ]
    members = facts.member_nodes
    lines = [
        "Quorum information",
        "------------------",
        f"Date:             {date}",
        f"Quorum provider:  {group_facts.PROVIDER}",
        f"Nodes:            {len(members)}",
        f"Node ID:          {_format_node_id(reply.node_id, hexadecimal)}",
        f"Ring ID:          {coordinator:x}.{counter:x}",
        f"Quorate:          {'Yes' if reply.quorate else 'No'}",
        "",
        "Votequorum information",
        "----------------------",
        f"Expected votes:   {reply.expected_votes}",
        f"Highest expected: {reply.expected_votes}",
        f"Total votes:      {sum(node.votes for node in members)}",
        f"Quorum:           {facts.quorum} {' ' if reply.quorate else 'Activity blocked'}",
        "Flags:            " + "".join(f"{flag} " for flag in flags),
    ]
    return "\n".join(lines) + "\n"


def format_members(facts: GroupFacts, options: dict[str, str]) -> str:
    members = facts.member_nodes
    if options.get("-o") == "n":
        members = sorted(members, key=lambda node: node.name)
    qdevice_column = "    Qdevice" if "-p" in options else ""
    lines = ["Membership information", "----------------------", f"    Nodeid      Votes{qdevice_column} Name"]
    for node in members:
        names = facts.addresses(node.name) if "-i" in options else [node.name]
        label = ", ".join(names) if "-a" in options else names[0]
        local_suffix = " (local)" if node.id == facts.status.node_id else ""
        qdevice_column = f"{'NR':>11}" if "-p" in options else ""
        lines.append(
            f"{_format_node_id(node.id, '-H' in options):>10} {node.votes:>10}{qdevice_column} {label}{local_suffix}"
        )
    return "\n".join(lines) + "\n"


def _format_node_id(node_id: int, hexadecimal: bool) -> str:
    return f"0x{node_id:08x}" if hexadecimal else str(node_id)

"""Emulate `corosync-quorumtool` in the output format of Corosync 3.1.7.

The emulation is for clusters that use the embedded engine, quorate's own membership and messaging layer. If the cluster
uses Corosync, the real command runs instead. The module `group_facts` makes that choice and supplies the data.
"""

from __future__ import annotations

import getopt
import time

from ..cluster import group_facts
from ..cluster.group_facts import GroupFacts
from ..invocation import Invocation

USAGE = """usage: 
corosync-quorumtool <options>

  options:

  -s             show quorum status
  -l             list nodes
  -a             show all names or addresses for each node
  -p             when used with -s or -l, generates machine parsable output
  -H             show nodeids in hexadecimal rather than decimal
  -i             show node IP addresses instead of the resolved name
  -o <a|n|i>     order by [a] IP address (default), [n] name, [i] nodeid
  -h             show this help text
  -V             show version and exit

  This is quorate's version for its embedded engine; with Corosync the real command runs.
  Votes and expected votes are set in quorate.toml and cannot be changed (-v, -n, -e, -f) or monitored (-m; use crm_mon) here.

"""  # noqa: W291 - the real command prints this trailing space too
_UNSUPPORTED_OPTIONS = "-vnefm"


def main(call: Invocation) -> int:
    settings = group_facts.embedded_engine_settings(call.environ)
    if settings is None:
        return group_facts.run_real_command(
            call, runs_until_interrupted=any(arg[:1] == "-" and "m" in arg[1:] for arg in call.args)
        )
    try:
        option_pairs, _ = getopt.gnu_getopt(call.args, "slapHio:hVmfv:n:e:")
    except getopt.GetoptError as error:
        call.out.write(USAGE)
        call.print_error(f"{call.name}: invalid option -- '{error.opt}'")
        return 1
    options = dict(option_pairs)
    if "-h" in options or "-V" in options:
        call.out.write(
            USAGE if "-h" in options else "corosync-quorumtool version: 3.1.7 (in the shape of; by quorate)\n"
        )
        return 0
    unsupported_options = [name for name in options if name[1] in _UNSUPPORTED_OPTIONS[1:]]
    if unsupported_options:
        call.print_error(f"{call.name}: {unsupported_options[0]} is not supported by the embedded engine: see -h")
        if "-e" in options or "-v" in options:
            call.print_error(group_facts.ABSENT_NODES_HINT)
        return 1
    if options.get("-o", "a") not in ("a", "n", "i"):
        call.print_error("Invalid ordering option. valid orders are a(address), i(node ID) or n(name)")
        return 1
    facts = group_facts.query_facts(call.environ, settings)
    if facts is None:
        call.print_error("Cannot initialize CMAP service")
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

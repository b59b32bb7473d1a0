"""Emulate the read-only part of `corosync-cmapctl` in the output format of Corosync 3.1.7.

The emulation is for clusters that use the embedded engine, quorate's own membership and messaging layer. If the cluster
uses Corosync, the real command runs instead. The module `group_facts` makes that choice and supplies the entries, which
map each key to (type, value).
"""

from __future__ import annotations

import getopt

from ..cluster import group_facts
from ..command_line.options import IGNORED_GROUP, OUTPUT_GROUP, Example, OptionTable, opt, option_group
from ..invocation import Invocation

HELP = OptionTable(
    "corosync-cmapctl",
    "Read the membership settings under Corosync's key names",
    (
        *option_group(
            "Which keys",
            opt("g", "Take each KEY as a full name. Without -g it is a prefix, and no KEY selects everything."),
            opt("m", "Look among the settings (icmap, the default) or the states of the links (stats).", "MAP"),
        ),
        *option_group(OUTPUT_GROUP, opt("q", "Make -g print bare values, for scripts.")),
        *option_group(IGNORED_GROUP, opt("b", "No key holds binary data.")),
    ),
    usage="[OPTION ...] [KEY ...]",
    description="With the embedded engine, the keys reflect quorate.toml, and cannot be changed or tracked here. If "
    "the cluster runs on Corosync, Corosync's own program is called.",
    examples=(
        Example("Get the cluster's name in a script", "corosync-cmapctl -q -g totem.cluster_name"),
        Example("List the nodes with their addresses", "corosync-cmapctl nodelist"),
    ),
    help_letter="h",
)
_UNSUPPORTED_OPTIONS = "DdsTtCp"
_CANCEL_WAIT_WORDS = ["quorum.cancel_wait_for_all", "u8", "1"]


def main(call: Invocation) -> int:
    settings = group_facts.embedded_engine_settings(call.environ)
    if settings is None:
        return group_facts.run_real_command(
            call, runs_until_interrupted=any(arg[:1] == "-" and {"t", "T"} & set(arg[1:]) for arg in call.args)
        )
    try:
        option_pairs, key_names = getopt.gnu_getopt(call.args, "hgsdDtTbqm:p:C:", ["help"])
    except getopt.GetoptError as error:
        call.print_error(f"{call.name}: invalid option -- '{error.opt}'")
        return 1
    options = {"-h" if name == "--help" else name: value for name, value in option_pairs}
    if "-h" in options:
        call.out.write(HELP.format_help())
        return 0
    unsupported_options = [name for name in options if name[1] in _UNSUPPORTED_OPTIONS]
    cancels_wait = unsupported_options == ["-s"] and key_names == _CANCEL_WAIT_WORDS
    if unsupported_options and not cancels_wait:
        call.print_error(
            f"{call.name}: {unsupported_options[0]}: the embedded engine's keys are read-only. Error CS_ERR_ACCESS"
        )
        return 1
    if "-g" in options and not key_names:
        call.print_error("-g needs a key, such as totem.cluster_name")
        return 1
    map_name = options.get("-m", "icmap")
    if map_name not in ("icmap", "stats"):
        call.print_error(f"invalid map name '{map_name}'")
        return 1
    facts = group_facts.query_facts(call.environ, settings)
    if facts is None:
        call.print_error(f"{group_facts.NO_ANSWER} Error CS_ERR_LIBRARY")
        return 1
    if cancels_wait:
        # `pcs quorum unblock` confirms the absent nodes first, which leaves nothing to cancel.
        if facts.is_waiting_for_all:
            call.print_error(
                f"{call.name}: the embedded engine cannot cancel the wait. {group_facts.ABSENT_NODES_HINT}"
            )
        return int(facts.is_waiting_for_all)
    entries = group_facts.cmap_keys(facts) if map_name == "icmap" else group_facts.stats_map_keys(facts)
    return (
        _print_keys(call, entries, key_names, "-q" in options)
        if "-g" in options
        else _print_by_prefix(call, entries, key_names)
    )


def _print_keys(call: Invocation, entries: dict[str, tuple[str, str]], names: list[str], quiet: bool) -> int:
    for name in names:
        if name not in entries:
            call.print_error(f"Can't get key {name}. Error CS_ERR_NOT_EXIST")
            return 1
        if quiet:
            call.print(entries[name][1])
        else:
            _print_entry(call, name, entries[name])
    return 0


def _print_by_prefix(call: Invocation, entries: dict[str, tuple[str, str]], prefixes: list[str]) -> int:
    """Print the keys that start with each prefix. Return 1 if a prefix matches no key, as the real command does."""
    code = 0
    for prefix in prefixes or [""]:
        names = sorted(name for name in entries if name.startswith(prefix))
        code = code if names else 1
        for name in names:
            _print_entry(call, name, entries[name])
    return code


def _print_entry(call: Invocation, name: str, value: tuple[str, str]) -> None:
    call.print(f"{name} ({value[0]}) = {value[1]}")

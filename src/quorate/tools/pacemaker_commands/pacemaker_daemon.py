"""Stand-ins for pacemaker-based, -controld, -fenced and -schedulerd that only print the metadata that pcs and crmsh
request, and for pacemakerd, which only prints the version that agents request.

pcs 0.11 and crmsh run these programs from Pacemaker's daemon directory to learn which options exist. Later releases of
pcs use the commands' `--list-options` instead. quorate has no such daemons, so an attempt to start one prints how to
run a node.

The format is that of Pacemaker 2.1. pcs validates it against a schema without an `advanced` attribute, so advanced
options are marked with a fixed prefix in their descriptions.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec
from lxml import etree

from quorate import __version__
from quorate.model.cib.status import FEATURE_SET
from quorate.model.options import CLUSTER_OPTIONS, FENCING_OPTIONS, Option, ValueKind
from quorate.model.options.cluster import no_effect_options

from ..command_line.options import PACEMAKER_VERSION
from ..failure import Exit
from ..invocation import PACEMAKERD, Invocation
from .option_lists import add_descriptions, allowed_values, takes_time_or_keyword, with_newer_names

_ADVANCED_PREFIX = "*** Advanced Use Only *** "
_BASED_OPTIONS = frozenset({"enable-acl", "cluster-ipc-limit"})
_CONTROLD_OPTIONS = frozenset(
    {
        "dc-version",
        "cluster-infrastructure",
        "cluster-name",
        "dc-deadtime",
        "cluster-recheck-interval",
        "load-threshold",
        "node-action-limit",
        "fence-reaction",
        "election-timeout",
        "shutdown-escalation",
        "join-integration-timeout",
        "join-finalization-timeout",
        "transition-delay",
        "stonith-watchdog-timeout",
        "stonith-max-attempts",
    }
)
_SUBSTITUTE_TYPE_NAMES = {ValueKind.SCORE: "string"}  # types that the schema does not know


class _DaemonMetadata(msgspec.Struct, frozen=True, kw_only=True):
    """The short and long description of a daemon, and a function that returns its options."""

    short_description: str
    long_description: str
    options: Callable[[], tuple[Option, ...]]


def _cluster_options(is_selected: Callable[[str], bool]) -> tuple[Option, ...]:
    return with_newer_names(option for option in (*CLUSTER_OPTIONS, *no_effect_options()) if is_selected(option.name))


_DAEMONS = {
    "pacemaker-based": _DaemonMetadata(
        short_description="Options of the configuration",
        long_description="Cluster options for access to the configuration",
        options=lambda: _cluster_options(lambda name: name in _BASED_OPTIONS),
    ),
    "pacemaker-controld": _DaemonMetadata(
        short_description="Options of the controller",
        long_description="Cluster options for how nodes join and execute decisions",
        options=lambda: _cluster_options(lambda name: name in _CONTROLD_OPTIONS),
    ),
    "pacemaker-fenced": _DaemonMetadata(
        short_description="Parameters of every fence device",
        long_description="Fence devices take them in addition to the parameters of their agents.",
        options=lambda: with_newer_names(FENCING_OPTIONS),
    ),
    "pacemaker-schedulerd": _DaemonMetadata(
        short_description="Options of the scheduler",
        long_description="Cluster options for what runs where",
        options=lambda: _cluster_options(lambda name: name not in _BASED_OPTIONS | _CONTROLD_OPTIONS),
    ),
}


def main(call: Invocation) -> int:
    name = call.name.rpartition("/")[2]
    if name == PACEMAKERD:
        return _run_pacemakerd(call)
    match call.args:
        case ["metadata"]:
            call.out.write(_format_metadata(name))
        case ["version" | "--version"]:
            call.print(f"CRM Version: {PACEMAKER_VERSION}")
        case ["-?" | "-h" | "--help"]:
            call.print(
                f"Usage: {name} metadata|version\n\nLists the options that the cluster knows. `quorate run` runs a node."
            )
        case _:
            call.print_error(
                f"{name}: this program only answers `metadata` and `version`. To run a node, start quorate: systemctl start quorate"
            )
            return Exit.USAGE
    return Exit.OK


def _run_pacemakerd(call: Invocation) -> int:
    match call.args:
        case ["-$" | "--version"]:
            # As in Pacemaker's answer, both lines contain its name. Older resource agents cannot parse that, and then
            # use `uname -n` as the node name. With one line they would use another name than they did under Pacemaker.
            call.print(
                f"Pacemaker {PACEMAKER_VERSION}\nReplaced by quorate {__version__}, which has the Pacemaker commands"
            )
        case ["-F" | "--features"]:
            call.print(f"Pacemaker {PACEMAKER_VERSION} (Build: quorate-{__version__})\n Supporting v{FEATURE_SET}:")
        case _:
            call.print_error(
                f"{PACEMAKERD}: this program only answers --version and --features. To run a node: systemctl start quorate"
            )
            return Exit.USAGE
    return Exit.OK


def _format_metadata(name: str) -> str:
    daemon = _DAEMONS[name]
    agent = etree.Element("resource-agent", name=name, version=PACEMAKER_VERSION)
    etree.SubElement(agent, "version").text = "1.1"
    add_descriptions(agent, daemon.short_description, daemon.long_description)
    parameters = etree.SubElement(agent, "parameters")
    for option in daemon.options():
        element = etree.SubElement(parameters, "parameter", name=option.name)
        if option.deprecated:
            etree.SubElement(element, "deprecated")
        prefix = _ADVANCED_PREFIX if option.advanced else ""
        add_descriptions(element, prefix + option.summary, prefix + (option.description or option.summary))
        kind = "string" if takes_time_or_keyword(option) else _SUBSTITUTE_TYPE_NAMES.get(option.kind, option.kind.value)
        content = etree.SubElement(element, "content", type=kind)
        if option.default is not None:
            content.set("default", option.default)
        for word in allowed_values(option) if option.kind is ValueKind.SELECT else ():
            etree.SubElement(content, "option", value=word)
    return '<?xml version="1.0"?>\n' + etree.tostring(agent, pretty_print=True, encoding="unicode")

"""Hands this machine's virtual servers from the whole keepalived to `ocf:quorate:ipvs`, and back.

In both directions the old daemon is killed, because a stop would empty the IPVS table. The new one starts at once: it
does not correct the entry of a real server whose health has changed while no checker ran.
"""

from __future__ import annotations

import getopt
import shlex
from pathlib import Path

from lxml import etree

from quorate.migration.core.keepalived.director import DIRECTOR_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.resolved import ResolvedResource, resolved
from quorate.model.settings import Settings
from quorate.tools.failure import CommandFailed, Exit

from . import daemon, manage
from .local_agents import run_local_agent

# The options of keepalived(8) that apply to the virtual servers. The agent accepts their long names.
_KEPT_OPTIONS = {
    "f:": "use-file=",
    "i:": "config-id=",
    "S:": "log-facility=",
    "u:": "umask=",
    "A:": "snmp-agent-socket=",
    "D": "log-detail",
    "G": "no-syslog",
    "I": "dont-release-ipvs",
    "R": "dont-respawn",
    "d": "dump-conf",
    "x": "snmp",
    "e": "all-config",
}
_OTHER_LETTERS = "PCBlXVnamp:r:c:b:"
_OTHER_NAMES = (
    *("vrrp", "check", "no_bfd", "all", "log-console", "release-vips", "dont-release-vrrp", "dont-fork", "core-dump"),
    *("address-monitoring", "pid=", "vrrp_pid=", "checkers_pid=", "bfd_pid="),
)


def record_command(settings: Settings, startup: daemon.Startup) -> None:
    """Give this node's director the program and the file of the running keepalived. Raises CommandFailed."""
    resource = _find_director(manage.cluster_cib(settings), settings.node)
    if resource is None or not startup.program or not daemon.find_processes():
        return
    command = format_command(startup, resource.id)
    for pairs in resource.xml.iterchildren("instance_attributes"):
        if [expression.get("value") for expression in pairs.iter("expression")] == [settings.node]:
            for pair in pairs.iterfind("nvpair[@name='command']"):
                change = etree.tostring(etree.Element("nvpair", id=pair.get("id", ""), value=command)).decode()
                manage.run_cluster_command(settings, "cibadmin", "--modify", "--xml-text", change)


def format_command(startup: daemon.Startup, resource: str) -> str:
    """Return the agent's parameter `command` for a keepalived that was started so. Raises CommandFailed."""
    try:
        options, _ = getopt.gnu_getopt(
            list(startup.arguments), "".join(_KEPT_OPTIONS) + _OTHER_LETTERS, [*_KEPT_OPTIONS.values(), *_OTHER_NAMES]
        )
    except getopt.GetoptError as error:
        raise CommandFailed(
            Exit.CONFIG, f"keepalived's command line cannot be imported ({error}); restart it without that option"
        ) from None
    names = {key.rstrip(":="): name for letter, name in _KEPT_OPTIONS.items() for key in (letter, name)}
    words = [startup.program]
    for option, value in options:
        if option in ("-P", "--vrrp"):
            raise CommandFailed(
                Exit.CONFIG,
                f"keepalived runs with {option}, so its virtual servers are not in use; run "
                f"`crm configure delete {resource}`, and run this again",
            )
        if name := names.get(option.lstrip("-")):
            words.append(f"--{name}{Path(startup.directory, value) if name == 'use-file=' else value}")
    return shlex.join(words)


def start_director(settings: Settings) -> list[str]:
    """Start the director after keepalived was killed, and return the lines to print. Raises CommandFailed."""
    cib = manage.cluster_cib(settings)
    resource = _find_director(cib, settings.node)
    if resource is None or not manage.is_released(cib):
        return []
    try:
        run_local_agent(DIRECTOR_AGENT, "start", resource.id, resource.parameters(settings.node))
    except CommandFailed as failure:  # The table still serves, and the other nodes may be waiting for this switch.
        return [f"warning: nothing checks the real servers here; correct this, and run this again: {failure}"]
    manage.run_cluster_command(
        settings, "crm_resource", "--refresh", "--resource", resource.id, "--node", settings.node
    )
    return ["Done: keepalived runs only the virtual servers"]


def kill_director(cib: Cib | None, node: str) -> None:
    """End the director, and leave its table to the keepalived that starts next. Raises CommandFailed, OSError."""
    processes = daemon.find_processes(of_director=True)
    if not processes:
        return
    daemon.freeze_and_kill(processes)
    resource = None if cib is None else _find_director(cib, node)
    run_local_agent(DIRECTOR_AGENT, "stop", "ipvs", {} if resource is None else resource.parameters(node))


def _find_director(cib: Cib, node: str) -> ResolvedResource | None:
    directors = (resource for resource in resolved(cib).primitives() if resource.agent == DIRECTOR_AGENT)
    return next((resource for resource in directors if "command" in resource.parameters(node)), None)

"""Derives from a resource's parameters which paths, log files and ports are worth inspecting."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from quorate.core.effects import RunAgent
from quorate.core.fencing.failover_report import ADDRESS_AGENTS
from quorate.model.cib.file_systems import FILE_SYSTEM_AGENT, writable_directory
from quorate.model.text.patterns import lazy_pattern

PATHS_MAX = 16
_ERROR_CHARACTERS_MAX = 2000
_FILE = lazy_pattern(r"/(?!dev/(?!shm)|proc/|sys/)[^\0\n]{0,500}")
# The names of parameters for what a service only reads.
_INPUT = lazy_pattern(r"(?i)conf|cnf|cfg|bin|lib|ctl|cert|key|ssl|device|script|cmd|command|url|env|exec|httpd|psql")
_LOG = lazy_pattern(r"(?i)(?:err(?:or)?_?)?log_?(?:file)?")
_PORT = lazy_pattern(r"(?i)(?:pg|listen_?|tcp_?)?port")
# With such a parameter, the port may be that of another machine or address.
_HOST = lazy_pattern(r"(?i)host|server|addr|bind|portal|^ip$")
_UNUSED_DEFAULTS = ("tmpdir", "port")  # The first is only for replication, and a configuration file overrides a port.


class InspectionTargets(msgspec.Struct, frozen=True, kw_only=True):
    """The input of the inspector."""

    paths: tuple[str, ...] = ()
    managed_paths: tuple[str, ...] = ()  # Those of the paths at which the cluster mounts a writable file system.
    log_files: tuple[str, ...] = ()
    discarding_parameter: str = ""  # The parameter that sends the service's log to /dev/null.
    since: float = 0  # Older log entries do not count. It is a wall-clock time.
    ports: tuple[int, ...] = ()
    agent_errors: str = ""


def select_targets(
    action: RunAgent, defaults: Mapping[str, str], needed_directories: Sequence[str], since: float, agent_errors: str
) -> InspectionTargets:
    """Return what to inspect for an action. `defaults` are those of the agent's parameters."""
    if action.agent in ADDRESS_AGENTS:
        return InspectionTargets()  # An address needs no disk, even if it follows one in a group.
    if action.agent == FILE_SYSTEM_AGENT:
        own_paths = tuple(filter(None, [writable_directory(action.agent, action.parameters)]))
        return InspectionTargets(paths=own_paths, managed_paths=own_paths)
    parameters = {name: value for name, value in defaults.items() if name not in _UNUSED_DEFAULTS} | action.parameters
    paths = {name: value for name, value in parameters.items() if _FILE.fullmatch(value) and not _INPUT.search(name)}
    log_names = [name for name in parameters if _LOG.fullmatch(name)]
    is_start = action.operation == "start"
    binds_port = is_start and not any(value and _HOST.search(name) for name, value in parameters.items())
    return InspectionTargets(
        paths=tuple(dict.fromkeys((*needed_directories, *paths.values())))[:PATHS_MAX],
        managed_paths=tuple(needed_directories),
        log_files=tuple(dict.fromkeys(paths[name] for name in log_names if name in paths)),
        discarding_parameter=next((name for name in log_names if is_start and parameters[name] == "/dev/null"), ""),
        since=since,
        ports=tuple(
            int(value)
            for name, value in parameters.items()
            if binds_port and _PORT.fullmatch(name) and value.isdecimal() and len(value) <= 5
        ),
        agent_errors=agent_errors[-_ERROR_CHARACTERS_MAX:],
    )

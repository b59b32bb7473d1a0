"""List the agents installed on this machine and read their metadata, without a cluster.

OCF agents are looked up in OCF_ROOT/resource.d/PROVIDER and then among those that quorate ships. LSB scripts are in
/etc/init.d. Fence agents are the fence_* programs in the system's command directories. Metadata comes from the agent
itself or, for an LSB script, from its header comment.
"""

from __future__ import annotations

import os
from collections.abc import Mapping

from quorate import _build
from quorate.base.checks.programs import NotChecked, run
from quorate.base.own_programs import shipped_agents_directory
from quorate.model.agents import programs
from quorate.model.agents.programs import (
    INIT_DIRECTORY,
    OCF_ROOT,
    AgentDirectories,
    NoSuchAgent,
    find_program,
    is_valid_name,
    search_path,
)
from quorate.model.text.escaping import escape_markup

from ..failure import CommandFailed, Exit

FENCE_DIRECTORIES = ("/usr/sbin", "/usr/local/sbin", "/sbin")
SYSTEMD_RUNTIME_DIR = "/run/systemd/system"
METADATA_SECONDS = 30
METADATA_BYTES_MAX = 8 * 1024 * 1024


def list_standards() -> list[str]:
    names = ["ocf", "lsb", "service"]
    if os.path.isdir(SYSTEMD_RUNTIME_DIR):
        names.append("systemd")
    return [*names, "stonith"]


def agent_directories(environ: Mapping[str, str]) -> AgentDirectories:
    """Return the directories to search for agents, in the order that the running cluster uses.

    The distribution's OCF agents come before quorate's own, and a non-default OCF_ROOT is searched alone. quorate's own
    fence agents come before the system's.
    """
    root = ocf_root(environ)
    shipped_dirs = (str(shipped_agents_directory("resource")),) if root == OCF_ROOT else ()
    return AgentDirectories(
        ocf=(f"{root}/resource.d", *shipped_dirs),
        fence=(str(shipped_agents_directory("fence")), *FENCE_DIRECTORIES),
        lsb=INIT_DIRECTORY,
    )


def ocf_root(environ: Mapping[str, str]) -> str:
    return environ.get("OCF_ROOT") or OCF_ROOT


def find_agent_path(environ: Mapping[str, str], standard: str, provider: str | None, agent_type: str) -> str | None:
    """Return the path of an agent's executable, or None if there is none, as for a systemd unit."""
    try:
        if programs.is_script_path(standard, agent_type):
            return programs.find_script(agent_directories(environ), agent_type, _is_program, os.readlink)
        return _build.pinned_path(find_program(agent_directories(environ), standard, provider, agent_type, _is_program))
    except NoSuchAgent:
        return None


def list_providers(environ: Mapping[str, str], agent: str | None = None) -> list[str]:
    """Return the OCF providers or, if `agent` is given, only those that provide it."""
    names = {
        name
        for base in agent_directories(environ).ocf
        for name in _list_directory(base)
        if is_valid_name("ocf", name) and os.path.isdir(f"{base}/{name}")
    }
    return sorted(name for name in names if agent is None or find_agent_path(environ, "ocf", name, agent) is not None)


def list_agents(environ: Mapping[str, str], standard: str, provider: str | None = None) -> list[str]:
    if standard == "systemd":
        return _systemd_units()
    if standard == "service":
        return sorted({*list_agents(environ, "lsb"), *_systemd_units()})
    search_dirs = agent_directories(environ)
    provider_names = ([provider] if provider else list_providers(environ)) if standard == "ocf" else [None]
    directories = [
        directory for provider_name in provider_names for directory in search_path(search_dirs, standard, provider_name)
    ]
    names = {
        name
        for directory in directories
        for name in _list_directory(directory)
        if is_valid_name(standard, name) and _is_program(f"{directory}/{name}")
    }
    return sorted(name for name in names if not name.startswith("fence_legacy"))


def _list_directory(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except OSError:
        return []


def _is_program(path: str) -> bool:
    return os.path.isfile(path) and os.access(path, os.X_OK)


def _systemd_units() -> list[str]:
    """Return the systemd units, if systemd is running. As in Pacemaker, a service is named without its suffix."""
    if not os.path.isdir(SYSTEMD_RUNTIME_DIR):
        return []
    units = {
        name
        for directory in programs.UNIT_DIRECTORIES
        for name in _list_directory(directory)
        if name.endswith(programs.COMMON_UNIT_SUFFIXES)
    }
    return sorted(name.removesuffix(programs.SERVICE_SUFFIX) for name in units)


def is_systemd_unit(agent_type: str) -> bool:
    if not is_valid_name("systemd", agent_type):
        return False
    files = programs.unit_file_names(agent_type)
    return os.path.isdir(SYSTEMD_RUNTIME_DIR) and any(
        os.path.exists(f"{directory}/{name}") for directory in programs.UNIT_DIRECTORIES for name in files
    )


def metadata(environ: Mapping[str, str], agent: str) -> str:
    """Return the metadata XML of an agent such as "ocf:heartbeat:IPaddr2", "stonith:fence_xvm" or "lsb:name".

    An unknown agent causes CommandFailed(105).
    """
    standard, _, rest = agent.partition(":")
    provider, _, agent_type = rest.rpartition(":")
    if not agent_type:
        raise CommandFailed(Exit.INVALID_PARAM, f"'{agent}' does not name an agent: write class:[provider:]type")
    if standard == "ocf" and not provider:
        provider = next(iter(list_providers(environ, agent_type)), "")
    path = find_agent_path(environ, standard, provider or None, agent_type)
    if path is not None and standard == "ocf":
        return _query_metadata([path, "meta-data"], environ, b"")
    if path is not None and standard == "stonith":
        return _query_metadata([path], environ, b"action=metadata\n")
    if path is not None:
        return _lsb_metadata(path, agent_type)
    if standard in ("systemd", "service") and is_systemd_unit(agent_type):
        return _metadata_without_parameters(agent_type, f"systemd unit file for {agent_type}", "systemd")
    raise CommandFailed(Exit.NOSUCH, f"Metadata query for {agent} failed: No such device or address")


def _query_metadata(argv: list[str], environ: Mapping[str, str], stdin: bytes) -> str:
    agent_environ = {
        "PATH": os.environ.get("PATH", "/usr/sbin:/usr/bin:/sbin:/bin"),
        "LC_ALL": "C",
        "OCF_ROOT": ocf_root(environ),
        "OCF_RA_VERSION_MAJOR": "1",
        "OCF_RA_VERSION_MINOR": "1",
        "OCF_OUTPUT_FORMAT": "text",
        "OCF_RESOURCE_TYPE": os.path.basename(argv[0]),
        "OCF_RESOURCE_INSTANCE": os.path.basename(argv[0]),
        "HA_LOGFACILITY": "none",
    }
    try:
        result = run(argv, environ=agent_environ, stdin=stdin, seconds=METADATA_SECONDS, bytes_max=METADATA_BYTES_MAX)
    except NotChecked as refusal:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, str(refusal)) from None
    if result.code is None:
        raise CommandFailed(Exit.TIMEOUT, f"{argv[0]} did not give its metadata within {METADATA_SECONDS} s")
    if result.code == -1 and result.errors:
        raise CommandFailed(Exit.NOSUCH, f"{argv[0]} cannot be run: {result.errors}")
    if result.code != 0 or not result.data.strip():
        reason = result.errors.strip().splitlines()[-1:] or [f"exit code {result.code}"]
        raise CommandFailed(Exit.ERROR, f"{argv[0]} gave no metadata: {reason[0]}")
    return result.out


def _lsb_metadata(path: str, name: str) -> str:
    fields: dict[str, str] = {}
    last_field = ""
    with open(path, encoding="utf-8", errors="replace") as file:
        for line in file:
            if line.startswith("### END INIT INFO"):
                break
            if line.startswith("# ") and ":" in line and not line.startswith("#  "):
                last_field, _, value = line[2:].partition(":")
                fields[last_field.strip()] = value.strip()
            elif line.startswith(("#  ", "#\t")) and last_field:
                fields[last_field.strip()] = f"{fields[last_field.strip()]} {line[1:].strip()}".strip()
    text = fields.get("Description") or fields.get("Short-Description") or name
    return _metadata_without_parameters(name, text, "lsb", fields.get("Short-Description"))


def _metadata_without_parameters(
    name: str, description: str, standard: str, short_description: str | None = None
) -> str:
    actions = "".join(
        f'    <action name="{action}" timeout="{timeout}"{extra}/>\n'
        for action, timeout, extra in (
            ("start", "100" if standard == "systemd" else "15", ""),
            ("stop", "100" if standard == "systemd" else "15", ""),
            ("status", "100" if standard == "systemd" else "15", ""),
            (
                "monitor",
                "100" if standard == "systemd" else "15",
                ' interval="60"' if standard == "systemd" else ' interval="15"',
            ),
            ("meta-data", "5", ""),
        )
    )
    return (
        f'<?xml version="1.0"?>\n<resource-agent name="{escape_markup(name)}" version="0.1">\n  <version>1.0</version>\n'
        f'  <longdesc lang="en">{escape_markup(description)}</longdesc>\n'
        f'  <shortdesc lang="en">{escape_markup(short_description or description)}</shortdesc>\n  <parameters/>\n  <actions>\n{actions}'
        f'  </actions>\n  <special tag="{standard.upper()}"/>\n</resource-agent>\n'
    )

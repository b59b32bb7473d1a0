"""Finds what this node lacks for the steps that it would take for the first time in a failover.

A fence device's monitor runs on one node, and only the DC sends most alerts. So another node may lack an agent, a
program, a file or a secret without anyone noticing. Nothing here contacts a device or a name server, and the only
program that runs is an agent that prints its metadata.
"""

from __future__ import annotations

import os
import shlex
import stat
from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from quorate.base.optional_files import read_text_or_empty
from quorate.base.own_programs import shipped_agents_directory
from quorate.model.agents import AgentError, parse_metadata
from quorate.model.alerts import read_alerts
from quorate.model.cib import Cib, options_at
from quorate.model.cib.remotes import remote_names
from quorate.model.cib.resolved import resolved
from quorate.model.fencing.agents import WATCHDOG_AGENT, WITNESS_AGENT
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.devices import UNKNOWN_AGENT, FenceDevice, device_address
from quorate.model.messages.peer_requests import MachineProblem
from quorate.model.secrets import MARK
from quorate.model.sentences import LocalizedText, Sentence, say, with_remedy
from quorate.model.settings import SerialLink, Settings
from quorate.model.values import is_true

from ..commands import agents
from ..failure import CommandFailed, Exit
from .stored import read_stored_cib

LACK_CODE, NAME_CODE, NAME_ON_CLUSTER_CODE = "failover-lacks", "name-needs-dns", "name-server-on-node"
HOSTS_FILE, RESOLVER_FILE = "/etc/hosts", "/etc/resolv.conf"
_LOCK_AGENT = "ocf:quorate:lock"
# The parameters of fence-agents and of quorate's agents that name a file to read, or a command that prints a password.
_FILE_PARAMETERS = ("identity_file", "token_file", "server_ca", "serviceaccount", "kubeconfig", "openrc")
_SCRIPT_PARAMETERS = ("password_script", "passwd_script", "snmp_priv_passwd_script")
# An agent with one of these parameters always runs that program.
_PROGRAM_PARAMETERS = tuple(
    f"{name}_path" for name in "amttool ipmitool mpathpersist sbd sg_persist sg_turs snmpget snmpset snmpwalk".split()
)


def find_failover_problems(
    cib: Cib | None, settings: Settings, now: int, environ: Mapping[str, str], uninspected: list[str]
) -> list[MachineProblem]:
    """Return this node's problems. What the caller is not permitted to check is added to `uninspected`."""
    if cib is None:
        return []
    inspector = _Inspector(settings, environ, uninspected)
    problems: list[MachineProblem] = []
    hosts: list[tuple[str, str]] = []  # Each pair is a resource and the host that it connects to.
    for device in _usable_devices(cib, settings, now):
        problems += (_lack(device.id, message) for message in inspector.find_device_lacks(device))
        host = _host_of(device.parameters.get("url") or device_address(device.parameters))
        # The witness's agent shares the addresses that the manager keeps for an arbiter.
        arbiter_hosts = (_host_of(arbiter.option("url")) for arbiter in settings.arbiters)
        if device.agent != WITNESS_AGENT or host not in arbiter_hosts:
            hosts.append((device.id, host))
    for resource in resolved(cib, now).primitives():
        if resource.agent == _LOCK_AGENT and len(settings.nodes) > 1:
            hosts.append((resource.id, _host_of(resource.parameters(settings.node).get("url", ""))))
    for alert in read_alerts(cib, now):
        path = str(shipped_agents_directory("alert") / alert.path)  # An absolute path replaces the directory.
        if cause := inspector.describe_unusable(path, is_program=True):
            problems.append(_lack(alert.id, say("readiness.no-alert-agent", path=alert.path, cause=cause)))
    return [*problems, *_name_problems(hosts, cib, settings)]


def failover_problems_for_peer(settings: Settings, now: int) -> list[MachineProblem]:
    """Return this node's problems for the doctor of another node."""
    try:
        cib = read_stored_cib(Path(settings.state_dir) / "cib")
    except OSError:
        return []  # `script_problems_for_peer` reports that.
    uninspected: list[str] = []
    problems = [
        MachineProblem(
            code=problem.code,
            is_fatal=False,
            place=problem.place,
            localized_message=problem.localized_message,
        )
        for problem in find_failover_problems(cib, settings, now, os.environ, uninspected)
    ]
    return [
        *problems,
        *(MachineProblem(is_fatal=False, place=settings.node, localized_message=text) for text in uninspected),
    ]


def _usable_devices(cib: Cib, settings: Settings, now: int) -> Iterator[FenceDevice]:
    """Yield the devices with which this node may fence another one."""
    targets = {*(node.name for node in settings.nodes), *remote_names(cib)} - {settings.node}
    for device in read_devices(cib, settings.node, now) if options_at(cib, now).stonith_enabled else ():
        has_target = not all(device.excludes_node(target, UNKNOWN_AGENT) for target in targets)
        if has_target and settings.node not in device.banned_nodes and device.agent != WATCHDOG_AGENT:
            yield device


class _Inspector:
    """Examines this node's files. It asks each agent for its metadata once."""

    def __init__(self, settings: Settings, environ: Mapping[str, str], uninspected: list[str]) -> None:
        self._secrets_dir = Path(settings.state_dir) / "secrets"
        self._environ = environ
        self._uninspected = uninspected
        self._defaults_by_agent: dict[str, dict[str, str] | Sentence] = {}

    def find_device_lacks(self, device: FenceDevice) -> Iterator[Sentence]:
        if device.agent not in self._defaults_by_agent:
            self._defaults_by_agent[device.agent] = self._find_defaults(device.agent)
        if isinstance(defaults := self._defaults_by_agent[device.agent], Sentence):
            yield defaults
            defaults = {}
        for name, value in device.parameters.items():
            if value == MARK and self.describe_unusable(str(self._secrets_dir / device.id / name), is_program=False):
                yield say("readiness.no-device-secret", parameter=name, device=device.id)
        for name, path, is_program in _needed_files(device.parameters, defaults):
            if cause := self.describe_unusable(path, is_program=is_program):
                yield say("readiness.no-device-file", parameter=name, path=path, cause=cause)

    def describe_unusable(self, path: str, *, is_program: bool) -> LocalizedText:
        """Return why root could not read or run the file, or "" if it could or that is not known."""
        try:
            mode = os.stat(path).st_mode
        except PermissionError as error:
            self._uninspected.append(f"{path}: {error.strerror}; run as root")
            return ""
        except (OSError, ValueError):
            return say("readiness.file-missing")
        if stat.S_ISDIR(mode):
            return say("readiness.file-is-directory")
        return say("readiness.file-not-executable") if is_program and not mode & 0o111 else ""

    def _find_defaults(self, agent: str) -> dict[str, str] | Sentence:
        """Return the defaults of an agent's parameters, or why the agent cannot run."""
        extra_directories = filter(None, self._environ.get("QUORATE_FENCE_PATH", "").split(":"))
        if any(os.access(os.path.join(directory, agent), os.X_OK) for directory in extra_directories):
            return {}  # The commands do not search there, so only the configured parameters are checked.
        if agents.find_agent_path(self._environ, "stonith", None, agent) is None:
            return say("readiness.no-fence-agent", agent=agent)
        if not agent.startswith("fence_"):
            return {}  # A Linux-HA plug-in has none of the known parameters.
        try:
            metadata = parse_metadata(agents.metadata(self._environ, f"stonith:{agent}").encode(errors="replace"))
        except CommandFailed as failure:
            if failure.code != Exit.INSUFFICIENT_PRIV:
                return say("readiness.fence-agent-fails", agent=agent, cause=failure.message)
            self._uninspected.append(f"the programs that {agent} needs: {failure.message}")
            return {}
        except AgentError:
            return {}  # The agent runs. The fencer reports metadata that it cannot use.
        return {parameter.name: parameter.default or "" for parameter in metadata.parameters}


def _needed_files(parameters: Mapping[str, str], defaults: Mapping[str, str]) -> Iterator[tuple[str, str, bool]]:
    """Yield the parameter and the path of each file that the agent will use, and whether it is a program."""
    values = {**defaults, **{name.replace("-", "_"): value for name, value in parameters.items()}}
    uses_ssh = any(is_true(values.get(name)) for name in ("ssh", "secure"))
    uses_sudo = any(is_true(values.get(name)) for name in ("use_sudo", "sudo"))
    uses_telnet = not uses_ssh and not any(is_true(values.get(name)) for name in ("ssl", "ssl_secure", "ssl_insecure"))
    optional_programs = {"ssh_path": uses_ssh, "telnet_path": uses_telnet, "sudo_path": uses_sudo}
    programs = (*_PROGRAM_PARAMETERS, *(name for name, is_used in optional_programs.items() if is_used))
    for name, value in values.items():
        path = _first_word(value) if name in _SCRIPT_PARAMETERS else value
        if name in (*_FILE_PARAMETERS, *_SCRIPT_PARAMETERS, *programs) and path.startswith("/"):
            yield name, path, name not in _FILE_PARAMETERS


def _first_word(command: str) -> str:
    try:
        return next(iter(shlex.split(command)), "")
    except ValueError:
        return ""


def _lack(place: str, message: Sentence) -> MachineProblem:
    text = with_remedy(message, say("readiness.supply-it"))
    return MachineProblem(code=LACK_CODE, is_fatal=False, place=place, localized_message=text)


def _host_of(address: str) -> str:
    """Return the host name in a URL or in an agent's address, or "" if it has none, as with an IP address."""
    try:
        host = urlsplit(address if "://" in address else f"//{address}").hostname or ""
    except ValueError:
        return ""
    return "" if address == MARK or _is_ip_address(address) or _is_ip_address(host) else host


def _is_ip_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def _name_problems(hosts: list[tuple[str, str]], cib: Cib, settings: Settings) -> Iterator[MachineProblem]:
    """Yield a problem for each host name that only a name server knows."""
    local_names = {"", "localhost", *(name.lower() for row in _read_rows(HOSTS_FILE) for name in row[1:])}
    for resource, host in hosts:
        if host not in local_names:
            if server := _name_server_on_cluster(cib, settings):
                code, message = NAME_ON_CLUSTER_CODE, say("readiness.name-server-on-node", host=host, server=server)
            else:
                code, message = NAME_CODE, say("readiness.name-needs-dns", host=host)
            text = with_remedy(message, say("readiness.add-to-hosts"))
            yield MachineProblem(code=code, is_fatal=False, place=resource, localized_message=text)


def _name_server_on_cluster(cib: Cib, settings: Settings) -> str:
    """Return the first name server if it is another node or a virtual IP, and otherwise ""."""
    server = next((row[1] for row in _read_rows(RESOLVER_FILE) if len(row) > 1 and row[0] == "nameserver"), "")
    links = (link for link in settings.links if not isinstance(link, SerialLink))
    addresses = {address for link in links for node, address in link.addresses.items() if node != settings.node}
    resources = (resource for resource in resolved(cib).primitives() if not resource.is_fence_device)
    addresses |= {resource.parameters(settings.node).get("ip", "").partition("/")[0] for resource in resources}
    return server if server in addresses else ""


def _read_rows(path: str) -> list[list[str]]:
    return [line.partition("#")[0].split() for line in read_text_or_empty(path).splitlines()]

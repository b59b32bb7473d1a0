"""The option `--start` of `quorate init` and `quorate join`: start this node, now and at boot, and report the result.

The report says on which node each virtual IP is served, or why it is not.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec

from quorate.base.local_time import local_now
from quorate.base.locations import config_path
from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Cluster, Resource, Role
from quorate.model.addresses.reports import ADDRESS_AGENT, AddressTrouble, address_trouble
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolve_resource
from quorate.model.messages import protocol
from quorate.model.settings import Settings

from ..client import Connection
from ..commands.shared_addresses import agent_of
from ..failure import CommandFailed, Exit
from ..installation.layout import has_systemd, start_command
from ..installation.programs import run_command
from ..node.node_files import is_manager_running

START_AT_BOOT_COMMAND = "systemctl enable --now quorate"
START_TIMEOUT_S = 120
REPORT_TIMEOUT_S = 45.0  # A node that is alone waits 5 s, and the start of an address may take 20 s.
_POLL_SECONDS = 0.25
_LOG_HINT = "see `journalctl -u quorate` and `quorate check`"


class AddressState(msgspec.Struct, frozen=True, kw_only=True):
    """Where one virtual IP is served."""

    ip: str
    nodes: tuple[str, ...]  # empty if it is not served
    problems: tuple[str, ...]  # why single nodes cannot serve it
    resource: str


def check_can_start(settings_path: Path) -> None:
    """Raise CommandFailed if `--start` cannot work on this machine, with this quorate.toml."""
    if settings_path.absolute() != config_path(None).absolute():
        raise CommandFailed(
            Exit.USAGE, f"--start runs the node with {config_path(None)}; leave out --config or --start"
        )
    if not has_systemd():
        raise CommandFailed(
            Exit.UNAVAILABLE,
            "--start needs systemd, which does not run here; leave it out, and let your service manager run `quorate run`",
        )
    if start_command() != START_AT_BOOT_COMMAND:
        raise CommandFailed(Exit.UNAVAILABLE, "--start needs the unit quorate.service; `quorate setup` installs it")


def start_node(settings: Settings, report: Callable[[str], None], *, awaits_peer: bool) -> None:
    """Enable and start this node, and report each virtual IP. Raises CommandFailed if one is not served in time.

    With `awaits_peer`, the report waits until this node has met another one and has received the configuration.
    """
    try:
        run_command(START_AT_BOOT_COMMAND.split(), START_TIMEOUT_S)
    except CommandFailed as failure:
        raise CommandFailed(
            Exit.UNAVAILABLE,
            f"{failure.message}; the files are written, so {_LOG_HINT}, and then type: {START_AT_BOOT_COMMAND}",
        ) from None
    report(f"{settings.node} is started, and will start at boot.")
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + REPORT_TIMEOUT_S
    while True:
        status = query_full_status(settings)
        obstacle = _membership_obstacle(status, awaits_peer=awaits_peer)
        addresses = [] if obstacle or status is None else address_states(Cib.parse(status.cib or b""), local_now())
        if (not obstacle and all(address.nodes for address in addresses)) or time.clock_gettime(
            time.CLOCK_BOOTTIME
        ) > deadline:
            break
        time.sleep(_POLL_SECONDS)
    if obstacle or status is None:
        raise CommandFailed(Exit.TIMEOUT, obstacle)
    if awaits_peer:
        report(f"In the cluster: {', '.join(node.name for node in status.nodes if node.in_view)}.")
    for address in addresses:
        if address.nodes:
            report(f"{address.ip} is served by {' and '.join(address.nodes)}.")
            for problem in address.problems:
                report(f"warning: {address.ip} cannot fail over to every node: {problem}")
    if failures := [_format_failure(address, status) for address in addresses if not address.nodes]:
        raise CommandFailed(Exit.NOT_RUNNING, "; ".join(failures))


def query_full_status(settings: Settings) -> protocol.StatusReply | None:
    """Return the status from this node's manager, with the CIB, or None if no manager answers."""
    if not is_manager_running(settings):
        return None
    try:
        with Connection(settings.run_dir, client="quorate") as connection:
            status = connection.ask(protocol.StatusQuery(serial=connection.next_serial()), protocol.StatusReply)
    except CommandFailed:
        return None
    return status if status.cib else None


def address_states(cib: Cib, now: int) -> list[AddressState]:
    """Return the state of each `ocf:quorate:address`."""
    cluster = unpack(cib.copy().root, now)
    states = []
    for primitive in cib.configuration.iterfind("resources//primitive"):
        rsc = cluster.resource_by_id.get(primitive.get("id", ""))
        if rsc is not None and agent_of(primitive) == ADDRESS_AGENT:
            is_started = rsc.role is Role.STARTED and not rsc.failed and not rsc.start_pending
            states.append(
                AddressState(
                    ip=resolve_resource(primitive).parameters().get("ip", rsc.id),
                    nodes=tuple(node.name for node in rsc.running_on if node.online and is_started),
                    problems=tuple(_problems(cluster, rsc)),
                    resource=rsc.id,
                )
            )
    return states


def _membership_obstacle(status: protocol.StatusReply | None, *, awaits_peer: bool) -> str:
    """Return why this node cannot report on the cluster yet, or "" if it can."""
    if status is None:
        return f"quorate does not answer on this node; {_LOG_HINT}"
    if awaits_peer and not any(node.in_view and node.name != status.node for node in status.nodes):
        return (
            f"{status.node} runs, but hears no other node; start them (`{START_AT_BOOT_COMMAND}`), and check that no "
            "firewall drops the heartbeats (`quorate doctor`)"
        )
    if awaits_peer and not (status.configuration_synced and _has_joined(status)):
        return f"{status.node} runs, but has not received the configuration yet; `quorate status` shows why"
    return ""


def _has_joined(status: protocol.StatusReply) -> bool:
    """Return whether the CIB shows this node and another one online. Until then, it may be this node's empty one."""
    cluster = unpack(Cib.parse(status.cib or b"").root, local_now())
    online_nodes = {node.name for node in cluster.nodes if node.online}
    return status.node in online_nodes and len(online_nodes) > 1


def _problems(cluster: Cluster, rsc: Resource) -> Iterator[str]:
    for node in cluster.nodes:
        if node.online and (trouble := address_trouble(node.attributes, rsc.id)) is not None:
            # A standby finds the holder when it probes. That is how it should be.
            if not (rsc.running_on and trouble.obstacle is not None and trouble.obstacle.kind == "node"):
                yield _format_trouble(node.name, trouble)


def _format_trouble(node: str, trouble: AddressTrouble) -> str:
    if trouble.is_unreachable:
        return f"nothing answers on {trouble.nic} of {node}"
    if not trouble.nic or trouble.is_nic_gone or trouble.is_nic_missing:
        return f"{node} has no interface on that network"
    if trouble.obstacle is None or trouble.obstacle.kind == "no-carrier":
        return f"{trouble.nic} of {node} has no carrier"
    return f"{node} finds that {trouble.obstacle.node or trouble.obstacle.mac or 'another machine'} answers for it"


def _format_failure(address: AddressState, status: protocol.StatusReply) -> str:
    reasons = address.problems or tuple(reason.text.rstrip(".") for reason in status.wait_reasons)
    explanation = f": {'; '.join(reasons)}" if reasons else ""
    return f"{address.ip} is not served{explanation}; see `crm status` and `quorate explain {address.resource}`"

"""The command `quorate import --from keepalived`, which migrates a keepalived pair while its addresses are served.

This module implements the first step: it reads the files of both nodes, reports what will differ, and writes this
node's files. The other node gets them with `quorate invite` and `quorate join`. The later steps are in
`tools.migration.keepalived`.
"""

from __future__ import annotations

import os
import secrets
import socket
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address
from pathlib import Path

import click
import msgspec

from quorate import __version__
from quorate.core.replication.guard import two_node_refusal_element
from quorate.model.cib import Cib, apply
from quorate.model.cib.nvpairs import cluster_options_location, set_pair
from quorate.model.files import authkey
from quorate.model.migration import BehaviourDifference
from quorate.model.migration.configuration import build_first_cib
from quorate.model.migration.keepalived.node import NodeConfiguration
from quorate.model.migration.keepalived.pair import Service, election_differences, match_services, priority_cases
from quorate.model.migration.keepalived.resources import add_services
from quorate.model.migration.members import ImportedNode
from quorate.model.promises import AUTO, FAILOVER_TIME
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.options import TOKEN_MS_VIRTUAL_IP
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.migration import steps
from quorate.tools.migration.keepalived import addresses, files, manage, switch
from quorate.tools.node_files import is_manager_running

from .init import format_initial_config
from .stop import stop

CLUSTER_NAME = "pair"
PORT = 5405
_ORIGIN_FILE = "imported-keepalived.xml"  # The converted configuration, in the state directory.
_EXAMPLE = "quorate import --from keepalived --peer lb2=10.0.0.2 --peer-conf lb2-keepalived"


class ImportRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The options of the command."""

    settings_path: Path
    node: str  # NAME[=ADDRESS], or "".
    peer: str  # NAME[=ADDRESS]
    conf: str | None
    peer_conf: str | None
    paths: dict[str, str]  # Top-level keys of quorate.toml.


class KeepalivedPlan(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that is derived from the two nodes' files, before anything is written."""

    settings: Settings
    settings_text: str
    link: dict[str, str]  # The address of each node, this one first.
    services: tuple[Service, ...]
    initial_cib: Cib
    differences: tuple[BehaviourDifference, ...]


def run_step(step: str, request: ImportRequest, *, undo: bool, is_dry_run: bool, force: bool) -> list[str]:
    """Execute or undo one step, and return the lines to print. Raises CommandFailed, MigrationError."""
    if step == "hold":
        raise CommandFailed(Exit.USAGE, f"keepalived needs no step hold; go on with `{manage.command_of('switch')}`")
    if is_dry_run or (step == "files" and not undo):
        plan = plan_import(request)
        outcome = _format_dry_run(plan, request) if is_dry_run else _write_files(plan, request.settings_path, force)
        return [*_format_summary(plan), *outcome, *_format_steps(plan)]
    if not request.settings_path.exists():
        raise CommandFailed(
            Exit.CONFIG,
            f"there is no file {request.settings_path}; run `{manage.command_of('')}` on one node first, and "
            "`quorate join` on the other",
        )
    settings = steps.read_local_settings(request.settings_path)
    if step == "manage":
        return manage.release_services(settings) if undo else manage.manage_services(settings, force)
    if step == "switch" and undo:
        return switch.switch_back(settings, force, lambda: _stop_quorate(request.settings_path))
    if step == "switch":
        return switch.switch_to_quorate(settings, click.echo)
    if is_manager_running(settings):
        raise CommandFailed(
            Exit.EXISTS, f"quorate runs on this node; go back to keepalived first: {manage.command_of('switch')} --undo"
        )
    return steps.retire_imported_files(settings, request.settings_path, _ORIGIN_FILE)


def plan_import(request: ImportRequest) -> KeepalivedPlan:
    """Read the files of both nodes, and derive quorate's from them. Raises CommandFailed, MigrationError."""
    node, _, own_address = request.node.partition("=")
    node = node or os.uname().nodename.partition(".")[0]
    peer, _, peer_address = request.peer.partition("=")
    if not peer or not request.peer_conf or peer == node:
        raise CommandFailed(
            Exit.USAGE,
            f"copy the other node's /etc/keepalived here, and name that node and the copy, as in: {_EXAMPLE}",
        )
    local = files.load_node(Path(request.conf or files.DIRECTORY), node, peer, is_copy=False)
    remote = files.load_node(Path(request.peer_conf), peer, node, is_copy=True)
    services = match_services(local, remote)
    peer_address = peer_address or _configured_address(remote, local)
    if not peer_address:
        raise CommandFailed(
            Exit.USAGE,
            f"keepalived uses multicast here, and quorate needs the other node's own address: add it as --peer "
            f"{peer}=ADDRESS, and allow UDP port {PORT} between the nodes",
        )
    own_address = own_address or _configured_address(local, remote) or _source_address(peer_address, node)
    link = {node: own_address, peer: peer_address}
    for name, address in link.items():
        if any(address in service.ips for service in services):
            option = "--node" if name == node else "--peer"
            raise CommandFailed(
                Exit.USAGE, f"{address} is a virtual IP; give the node's own address with {option} {name}=ADDRESS"
            )
    settings, text = _build_settings(link, request)
    differences = [
        *local.differences,
        *(new for new in remote.differences if all(new.consequence != old.consequence for old in local.differences)),
        *(difference for service in services for difference in election_differences(service)),
        *files.script_differences(local),
    ]
    return KeepalivedPlan(
        settings=settings,
        settings_text=text,
        link=link,
        services=services,
        initial_cib=_build_cib(settings, services),
        differences=tuple(differences),
    )


def _configured_address(node: NodeConfiguration, other: NodeConfiguration) -> str:
    return next(iter((*other.peer_addresses, *node.own_addresses)), "")


def _source_address(peer_address: str, node: str) -> str:
    """Return the address from which this machine would reach the peer. No packet is sent. Raises CommandFailed."""
    try:
        family = socket.AF_INET6 if ip_address(peer_address).version == 6 else socket.AF_INET
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((peer_address, PORT))
            return str(probe.getsockname()[0])
    except ValueError:
        raise CommandFailed(Exit.USAGE, f"--peer: {peer_address} is not an IP address") from None
    except OSError as error:
        raise CommandFailed(
            Exit.USAGE,
            f"there is no route to {peer_address} ({error.strerror}); correct it, or give this node's address with "
            f"--node {node}=ADDRESS",
        ) from None


def _build_settings(link: Mapping[str, str], request: ImportRequest) -> tuple[Settings, str]:
    text = format_initial_config(
        cluster=CLUSTER_NAME,
        local_node=next(iter(link)),
        members=[(name, [address]) for name, address in link.items()],
        serial_links=(),
        port=PORT,
        token_ms=TOKEN_MS_VIRTUAL_IP,
        baud=115200,
        paths=request.paths,
    )
    try:
        return Settings.parse(text, str(request.settings_path)), text
    except SettingsError as error:
        problem = error.problems[0]
        raise CommandFailed(Exit.USAGE, f"check --node and --peer: {problem}") from None


def _build_cib(settings: Settings, services: Sequence[Service]) -> Cib:
    members = [
        ImportedNode(name=node.name, id=node.id, former_id=str(node.id), votes=node.votes, addresses={})
        for node in settings.nodes
    ]
    empty_cib = Cib.empty(cluster_name=settings.cluster)
    empty_cib.root.set("epoch", "1")
    # As in a new cluster, a service with data that is added later must not run without split-brain protection.
    empty_cib.configuration.findall("crm_config/cluster_property_set")[0].extend(two_node_refusal_element())
    cib = build_first_cib(empty_cib, members, cluster=settings.cluster, version=__version__, engine=settings.engine)
    apply(cib, set_pair(cib, cluster_options_location(), FAILOVER_TIME, AUTO))  # As in a new cluster.
    add_services(cib, services)
    return cib


def _format_summary(plan: KeepalivedPlan) -> Iterator[str]:
    node = plan.settings.node
    nodes = " and ".join(f"{name} ({address})" for name, address in plan.link.items())
    yield f"Cluster {plan.settings.cluster}: nodes {nodes}, linked by UDP port {PORT}. This is {node}."
    held_ips = {address.ip for address in addresses.machine_addresses()}
    for service in plan.services:
        priorities = ", ".join(f"{name} {priority_cases(role)[0][1]}" for name, role in service.roles.items())
        checks = dict.fromkeys(track.check.name for role in service.roles.values() for track in role.tracks)
        policy = "goes to the higher priority" if service.preempts else "stays where it is healthy"
        yield f"  {service.name}: {' '.join(service.ips)}; {policy} ({priorities}); checks: {' '.join(checks) or 'none'}"
        is_here = not held_ips.isdisjoint(service.ips)
        if service.preempts and service.preferred_node and is_here != (service.preferred_node == node):
            yield (
                f"    {node} {'holds it now, but' if is_here else 'does not hold it now, although'} "
                f"{service.preferred_node} is preferred: it moves there once quorate manages it and the checks pass."
            )
    yield "Programs such as nginx and HAProxy stay with systemd on both nodes."
    if plan.differences:
        yield "\nDifferent here:"
        yield from (f"  {difference}" for difference in plan.differences)


def _format_dry_run(plan: KeepalivedPlan, request: ImportRequest) -> list[str]:
    return [
        f"\n{request.settings_path} would be:",
        *(f"  {line}".rstrip() for line in plan.settings_text.splitlines()),
        "\nNothing was changed.",
    ]


def _write_files(plan: KeepalivedPlan, settings_path: Path, force: bool) -> list[str]:
    """Write this node's files. An existing key is kept, because the other node may have it. Raises CommandFailed."""
    settings = plan.settings
    steps.check_writable(settings, settings_path)
    conflicts = list(steps.find_conflicts(settings, settings_path, plan.settings_text, None))
    if conflicts and not force:
        raise CommandFailed(Exit.EXISTS, f"{'; '.join(conflicts)}: --force replaces that (and keeps it as *.old)")
    new_key = authkey.format_key_file([authkey.AuthKey(epoch=1, secret=secrets.token_bytes(authkey.SECRET_BYTES))])
    key = None if Path(settings.key_file).exists() else new_key
    try:
        origin_text = plan.initial_cib.serialize(pretty=True).decode()
        steps.write_initial_state(settings, plan.initial_cib, _ORIGIN_FILE, origin_text)
        steps.write_settings(settings, settings_path, plan.settings_text, key)
    except OSError as error:
        raise CommandFailed(
            Exit.CANTCREAT,
            f"{error.filename or settings_path} cannot be written ({error.strerror}); correct that, and run this again",
        ) from None
    key_mention = f", {settings.key_file}" if key else ""
    return [f"\nWritten: {settings_path}{key_mention}, {settings.state_dir}/cib. Nothing was started or stopped."]


def _format_steps(plan: KeepalivedPlan) -> Iterator[str]:
    _, peer = plan.link
    rows = [
        (f"quorate invite {peer}", f"here; run the command that it prints on {peer}"),
        (manage.command_of("switch"), "on both nodes: start quorate, end keepalived, keep the addresses"),
        (manage.command_of("manage"), "on one node: let quorate manage the addresses"),
    ]
    yield "\nThe next steps, in this order; each step of the import is reverted by the same command with --undo:"
    yield from (f"  {number}. {command:<41} {text}" for number, (command, text) in enumerate(rows, start=1))


def _stop_quorate(settings_path: Path) -> None:
    code = click.get_current_context().invoke(stop, config=str(settings_path), force=True)
    if code:
        raise CommandFailed(
            code, "quorate has not stopped, so keepalived was not started; see its log, and run this again"
        )

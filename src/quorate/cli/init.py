"""The command `quorate init`, which writes a cluster's first quorate.toml.

The *engine* is the membership and messaging layer: quorate's own ("heartbeat"), or Corosync.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from quorate.base.locations import config_path
from quorate.base.optional_files import is_present
from quorate.model.alerts.agent_user import AGENT_USER
from quorate.model.files import authkey
from quorate.model.files.toml import quote_toml_string
from quorate.model.settings import BAUD_RATES, SerialLink, Settings, SettingsError, UdpLink
from quorate.model.settings.options import TOKEN_MS_DEFAULT, TOKEN_MS_VIRTUAL_IP
from quorate.model.settings.short_token import short_token_advice
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed, Exit, print_error_and_return
from quorate.tools.installation.layout import start_command
from quorate.tools.node.node_files import is_manager_running, read_keys, require_manager_access, write_atomically
from quorate.tools.setup import corosync
from quorate.tools.setup.check import examine_address

from . import next_steps

if TYPE_CHECKING:
    from quorate.model.cib import Cib

USAGE_EXAMPLE = "quorate init --cluster web --node n1=10.0.0.1 --node n2=10.0.0.2"


@click.command()
@click.option("--cluster", help="The name of the cluster.")
@click.option(
    "--node",
    "nodes",
    multiple=True,
    metavar="NAME=ADDRESS[,ADDRESS...]",
    help="A node and its address in each network. Use the option once for each node, in the order of the node ids.",
)
@click.option(
    "--serial",
    "serials",
    multiple=True,
    metavar="NODE=DEVICE,NODE=DEVICE",
    help="A serial link: a null-modem cable between two nodes.",
)
@click.option(
    "--this", "this", metavar="NAME", help="The name of this node. Default: `uname -n`, if it is one of the nodes."
)
@click.option("--port", type=int, default=5405, show_default=True, help="The UDP port of the links.")
@click.option(
    "--token-ms",
    type=int,
    help=f"After how many milliseconds without a heartbeat a node is lost. Default: {TOKEN_MS_DEFAULT}, or "
    f"{TOKEN_MS_VIRTUAL_IP} with --virtual-ip.",
)
@click.option("--baud", type=click.Choice([str(rate) for rate in BAUD_RATES]), default="115200", show_default=True)
@click.option("--engine", type=click.Choice(["heartbeat", "corosync"]), default="heartbeat", show_default=True)
@click.option(
    "--corosync-conf",
    metavar="PATH",
    help="With --engine corosync: Corosync's file. Default: /etc/corosync/corosync.conf.",
)
@click.option("--key-file", help="The path of the key file.")
@click.option("--state-dir", help="The directory for data that must survive a reboot.")
@click.option("--run-dir", help="The directory for sockets.")
@click.option(
    "--config",
    "config",
    metavar="PATH",
    help="The quorate.toml to write. Default: $QUORATE_CONFIG, else the file in /etc/quorate.",
)
@click.option(
    "--virtual-ip",
    "virtual_ips",
    multiple=True,
    metavar="ADDRESS[/PREFIX]",
    help="An IPv4 or IPv6 address that the cluster serves, without a fence device. Repeat the option for several "
    "addresses, which then move together.",
)
@click.option(
    "--service",
    metavar="UNIT",
    help="With --virtual-ip: a systemd service without data, such as nginx. It runs on all nodes, and the address goes "
    "only where it runs. To notice a hang too, add the check of docs/recipes/keepalived.md.",
)
@click.option("--start", is_flag=True, help="Also create the key, and start this node now and at boot.")
@click.option("--force", is_flag=True, help="Replace an existing file.")
def init(
    cluster: str | None,
    nodes: tuple[str, ...],
    serials: tuple[str, ...],
    this: str | None,
    port: int,
    token_ms: int | None,
    baud: str,
    engine: str,
    corosync_conf: str | None,
    key_file: str | None,
    state_dir: str | None,
    run_dir: str | None,
    config: str | None,
    virtual_ips: tuple[str, ...],
    service: str | None,
    start: bool,
    force: bool,
) -> int:
    """Write the first quorate.toml of a cluster.

    With --virtual-ip and --start, this node serves the address when the command ends (docs/recipes/keepalived.md).

    With --engine corosync, it also writes Corosync's file and key."""
    if not cluster or not nodes:
        return print_error_and_return(
            Exit.USAGE, f"name the cluster and each node with its address, as in: {USAGE_EXAMPLE}"
        )
    if service is not None and not virtual_ips:
        return print_error_and_return(
            Exit.USAGE, "--service names what a virtual IP stands in front of; add --virtual-ip"
        )
    settings_path = config_path(config)
    if is_present(settings_path) and not force and (start or virtual_ips):
        return print_error_and_return(
            Exit.EXISTS,
            f"{settings_path} exists, so this node is set up already; to go on: `{start_command()}` if it does not run, "
            "then `quorate invite`; to add an address, see docs/recipes/keepalived.md",
        )
    if is_present(settings_path) and not force:
        return print_error_and_return(
            Exit.EXISTS, f"{settings_path} exists; use --force to replace it, or --config to write another"
        )
    try:
        members = [_parse_node(text) for text in nodes]
        serial_links = [_parse_serial(text) for text in serials]
    except ValueError as error:
        return print_error_and_return(Exit.USAGE, str(error))
    names = [name for name, _ in members]
    if this and this not in names:
        return print_error_and_return(Exit.USAGE, f"--this {this}: no such node; the nodes are {', '.join(names)}")
    this = this or os.uname().nodename
    if this not in names:
        return print_error_and_return(
            Exit.USAGE,
            f"this machine's name, {this}, is not one of the nodes; say which one it is with --this " + "|".join(names),
        )
    if token_ms is None:
        token_ms = TOKEN_MS_VIRTUAL_IP if virtual_ips else TOKEN_MS_DEFAULT
    path_options = {"key_file": key_file, "state_dir": state_dir, "run_dir": run_dir}
    text = format_initial_config(
        cluster=cluster,
        local_node=this,
        members=members,
        serial_links=serial_links,
        port=port,
        token_ms=token_ms,
        baud=int(baud),
        paths={name: value for name, value in path_options.items() if value},
        engine=engine,
    )
    try:
        settings = Settings.parse(text, str(settings_path))
    except SettingsError as error:
        for settings_error in error.problems:
            click.echo(f"error: {settings_error.key}: {in_words(settings_error.problem_and_remedy)}", err=True)
        return Exit.CONFIG
    try:
        first_cib = _check_new_cluster(settings, settings_path, virtual_ips, service, start=start)
    except CommandFailed as failure:
        return print_error_and_return(failure.code, failure.message)
    if engine == "corosync":
        code = corosync.write_corosync_files(settings, Path(corosync_conf) if corosync_conf else None, force)
        if code:
            return code
    if code := _write_files(settings, settings_path, text, first_cib, needs_key=start):
        return code
    click.echo(f"{settings_path}: written for node {this} of cluster {cluster}.")
    _print_warnings(settings, first_cib)
    if start:
        return _start(settings)
    _print_next_steps(settings, first_cib)
    return Exit.OK


def _write_files(settings: Settings, settings_path: Path, text: str, first_cib: Cib | None, *, needs_key: bool) -> int:
    """Write the key, the first CIB and quorate.toml, and return the exit code."""
    try:
        _write_key_and_cib(settings, first_cib, needs_key=needs_key)
    except OSError as error:
        return print_error_and_return(
            Exit.CANTCREAT,
            f"{error.filename} cannot be written ({error.strerror}); fix that, and run this command again",
        )
    try:  # This file comes last, so that an interrupted command can be typed again.
        write_atomically(settings_path, text, mode=0o644)
    except OSError as error:
        return print_error_and_return(
            Exit.CANTCREAT, f"{settings_path} cannot be written ({error.strerror}); run as root or use --config"
        )
    return Exit.OK


def _print_warnings(settings: Settings, first_cib: Cib | None) -> None:
    # Like the doctor, this asks for no second link if all services are harmless.
    advice = [str(warning) for warning in settings.advice() if first_cib is None or warning.code != "one-path"]
    if first_cib is None and (token_advice := short_token_advice(settings)):
        advice.append(str(token_advice))
    for warning in (*advice, *_nonlocal_address_warnings(settings)):
        click.echo(f"warning: {warning}")


def _print_next_steps(settings: Settings, first_cib: Cib | None) -> None:
    if first_cib is not None:
        click.echo("Start this node before the others: only it has the virtual IP in its configuration.")
    next_steps.print_steps(_next_steps(settings, starts_first=first_cib is not None))


def _check_new_cluster(
    settings: Settings, settings_path: Path, virtual_ips: Sequence[str], service: str | None, *, start: bool
) -> Cib | None:
    """Check what --virtual-ip and --start need, and return the first CIB if there are addresses. Raises CommandFailed."""
    if not start and not virtual_ips:
        return None
    from quorate.migration import steps
    from quorate.tools.enrolment.start import check_can_start

    from .init_addresses import build_first_cib, check_addresses

    if is_manager_running(settings):
        require_manager_access(settings)
        raise CommandFailed(Exit.EXISTS, "quorate runs on this node already; `quorate stop` it first")
    steps.check_writable(settings, settings_path)
    # Whether quorate.toml may be replaced is decided already, so only the state directory is compared.
    old_text = settings_path.read_text(errors="replace") if settings_path.exists() else ""
    if conflict := next(steps.find_conflicts(settings, settings_path, old_text, None), None):
        raise CommandFailed(
            Exit.EXISTS, f"{conflict}; to begin again: mv {settings.state_dir} {settings.state_dir}.old"
        )
    if start:
        check_can_start(settings_path)
        if problem := next(_nonlocal_address_warnings(settings), None):
            raise CommandFailed(Exit.CONFIG, problem)
        if settings.engine == "heartbeat" and os.path.lexists(settings.key_file):
            try:
                read_keys(Path(settings.key_file))
            except authkey.AuthKeyError as error:
                raise CommandFailed(Exit.CONFIG, str(error)) from None
    return build_first_cib(settings, check_addresses(virtual_ips, settings), service) if virtual_ips else None


def _write_key_and_cib(settings: Settings, first_cib: Cib | None, *, needs_key: bool) -> None:
    """Write the files that a node needs before quorate.toml. An existing key is kept. Raises OSError."""
    if needs_key and settings.engine == "heartbeat" and not os.path.lexists(settings.key_file):
        key = authkey.AuthKey(epoch=1, secret=secrets.token_bytes(authkey.SECRET_BYTES))
        write_atomically(Path(settings.key_file), authkey.format_key_file([key]), mode=0o600)
    if first_cib is not None:
        from quorate.tools.node.first_cib import write_first_cib

        write_first_cib(settings, first_cib)


def _start(settings: Settings) -> int:
    from quorate.tools.enrolment.start import start_node

    try:
        start_node(settings, click.echo, awaits_peer=False)
    except CommandFailed as failure:
        return print_error_and_return(failure.code, failure.message)
    if len(settings.nodes) > 1:
        click.echo("Next, on this node: quorate invite")
    return Exit.OK


def _nonlocal_address_warnings(settings: Settings) -> Iterator[str]:
    """Yield a warning for each of this node's link addresses that this machine does not have.

    Such an address is either a typo, or the file is being written on another machine.
    """
    for link in settings.links:
        if isinstance(link, UdpLink) and (address := link.addresses.get(settings.node)):
            for problem in examine_address(link.name, address, 0, lambda _address, _port: False):
                yield f"link {link.name}: {in_words(problem.localized_message)}"


def _next_steps(settings: Settings, *, starts_first: bool) -> Iterator[next_steps.Step]:
    if settings.engine == "heartbeat" and not is_present(Path(settings.key_file)):
        yield next_steps.KEYGEN
    if starts_first and len(settings.nodes) > 2:  # The others are a majority, whose empty CIB would win.
        yield start_command(), "on this node, before the others join"
    if len(settings.nodes) > 1:
        if settings.engine == "heartbeat" and any(not isinstance(link, SerialLink) for link in settings.links):
            yield next_steps.INVITE
        else:
            yield "copy this file (and the key)", "to the other nodes, and change `node = ...` there"
    yield from next_steps.starting_steps()


def format_initial_config(
    *,
    cluster: str,
    local_node: str,
    members: Sequence[tuple[str, Sequence[str]]],
    serial_links: Sequence[dict[str, str]],
    port: int,
    token_ms: int,
    baud: int,
    paths: dict[str, str],
    engine: str = "heartbeat",
) -> str:
    """Return the text of a new quorate.toml.

    Node ids (1, 2, ...) are written explicitly, so that changing an address does not change any id.
    """
    lines = [
        f"cluster = {quote_toml_string(cluster)}",
        f"node = {quote_toml_string(local_node)}  # the only line that differs from node to node",
    ]
    lines += [f"{name} = {quote_toml_string(value)}" for name, value in paths.items()]
    if engine != "heartbeat":
        lines.append(f"engine = {quote_toml_string(engine)}")
    lines.append(f"token_ms = {token_ms}")
    if len(members) == 2:
        lines += ["", "[quorum]", "two_node = true  # one of two may go on alone once the other is fenced"]
    lines += ["", "[alerts]", f'user = "{AGENT_USER}"  # alert agents get no rights in the cluster']
    for number, (name, _) in enumerate(members, start=1):
        lines += ["", "[[nodes]]", f"name = {quote_toml_string(name)}", f"id = {number}"]
    for network in range(max((len(addresses) for _, addresses in members), default=0)):
        table = {name: addresses[network] for name, addresses in members if network < len(addresses)}
        lines += [
            "",
            "[[links]]",
            f'name = "net{network}"',
            'kind = "udp"',
            f"port = {port}",
            f"addresses = {_format_inline_table(table)}",
        ]
    for number, serial_link in enumerate(serial_links):
        lines += [
            "",
            "[[links]]",
            f'name = "ser{number}"',
            'kind = "serial"',
            f"baud = {baud}",
            f"devices = {_format_inline_table(serial_link)}",
        ]
    return "\n".join(lines) + "\n"


def _parse_node(text: str) -> tuple[str, list[str]]:
    name, equals, addresses = text.partition("=")
    if not equals or not name or not addresses:
        raise ValueError(f"--node {text}: write NAME=ADDRESS, with more addresses after commas")
    return name.strip(), [address.strip() for address in addresses.split(",")]


def _parse_serial(text: str) -> dict[str, str]:
    devices = dict(part.strip().split("=", 1) for part in text.split(",") if "=" in part)
    if len(devices) != 2:
        raise ValueError(f"--serial {text}: write NODE=DEVICE,NODE=DEVICE with the two ends of the cable")
    return devices


def _format_inline_table(table: dict[str, str]) -> str:
    return (
        "{ "
        + ", ".join(f"{quote_toml_string(key)} = {quote_toml_string(value)}" for key, value in table.items())
        + " }"
    )

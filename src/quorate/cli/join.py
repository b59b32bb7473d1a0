"""`quorate join`: make this machine a cluster node, with files from a node on which `quorate invite` runs.

The inviting node shows a one-time *code*, which authenticates the connection. It then sends its quorate.toml, the
*offer*. From the offer, `plan_join` works out which node this machine is and what its own quorate.toml will contain.
This machine reports its node name, and only then does the inviting node send the cluster key.

A file that is replaced is kept as NAME.old. The command starts the cluster stack only with --start.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import click
import msgspec

from quorate.base.addresses_in_turn import NEXT_ADDRESS_SECONDS
from quorate.base.handshake import AuthenticationError
from quorate.base.locations import config_path
from quorate.base.requirements import find_unmet_requirement
from quorate.host.places import PlaceError
from quorate.host.state.kept_settings import load_agreed_settings
from quorate.host.state.removal_mark import REMOVAL_MARK_FILE, set_removal_mark
from quorate.model.cib import Cib, CibError
from quorate.model.messages import enrolment
from quorate.model.settings import Settings, SettingsError
from quorate.model.words import in_words
from quorate.tools.cluster.clock_skew import CLOCK_SKEW_MS_MAX, format_duration
from quorate.tools.enrolment.channel import TIMEOUT_SECONDS, ChannelError, EnrolmentChannel, VersionMismatchError
from quorate.tools.enrolment.keys import engine_files, installed_fingerprints, key_path
from quorate.tools.failure import CommandFailed, Exit, print_error_and_return
from quorate.tools.installation.layout import has_systemd, start_command
from quorate.tools.node.import_progress import ORIGIN_FILE, command_of
from quorate.tools.node.node_files import (
    is_local_address,
    is_manager_running,
    read_settings,
    require_manager_access,
    write_atomically,
)

from . import next_steps

_CODE_LINE_CHARS_MAX = 1000  # characters of standard input


class JoinPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The configuration that will be written."""

    settings: Settings
    text: str  # The text of the new quorate.toml.
    # The settings that are replaced, if they belong to another cluster.
    replaced_settings: Settings | None = msgspec.field(default=None, name="former")
    awaits_switch: bool = False  # The cluster is being imported from keepalived.
    has_former_state: bool = False  # The state directory is from before a removal, or from another cluster.


class JoinOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options of `quorate join`."""

    settings_path: Path  # The path of the quorate.toml to write.
    node: str = ""
    # Overrides for key_file, state_dir and run_dir; otherwise they are as on the inviting node.
    path_overrides: Mapping[str, str]
    force: bool = False
    start: bool = False


def plan_join(
    offer: enrolment.InvitationSettings, options: JoinOptions, is_local: Callable[[str], bool], hostname: str
) -> JoinPlan:
    """Validate the offered configuration and plan what to write. Raises CommandFailed with the reason if it cannot be
    used.
    """
    try:
        offered_settings = Settings.parse(offer.text, "quorate.toml of the other node")
        node = options.node or _local_node_name(offered_settings, offer.invited_nodes, is_local, hostname)
        if offered_settings.id_of(node) is None:
            names = ", ".join(member.name for member in offered_settings.nodes)
            raise CommandFailed(
                Exit.NOSUCH, f"{node} is not a node of cluster {offered_settings.cluster}, which has {names}"
            )
        text = enrolment.rewrite_for_node(offer.text, {"node": node, **options.path_overrides})
        settings = Settings.parse(text, str(options.settings_path))
    except SettingsError as error:
        raise CommandFailed(
            Exit.CONFIG,
            f"the other node's file cannot be used here (is quorate of the same version?): {error.problems[0]}",
        ) from None
    except ValueError as error:
        raise CommandFailed(Exit.CONFIG, f"in the other node's quorate.toml {error}; correct it there") from None
    assert settings.node == node and settings.digest() == offered_settings.digest()
    for path in (options.settings_path, key_path(settings)):
        if not _can_be_written(path):
            raise CommandFailed(
                Exit.CANTCREAT, f"{path} cannot be written by this user; run as root, or name another place"
            )
    existing_settings = _existing_settings(options.settings_path)
    if (
        existing_settings is not None
        and existing_settings.cluster != settings.cluster
        and is_manager_running(existing_settings)
    ):
        require_manager_access(existing_settings)
        raise CommandFailed(
            Exit.EXISTS, f"this node runs in cluster {existing_settings.cluster}; `quorate stop` it first"
        )
    conflicts = list(_conflicting_files(settings, options.settings_path, existing_settings, offer.key_fingerprints))
    if conflicts and not options.force:
        raise CommandFailed(Exit.EXISTS, f"{'; '.join(conflicts)}: --force replaces that (and keeps it as *.old)")
    if options.start and conflicts and os.path.isdir(settings.state_dir) and os.listdir(settings.state_dir):
        raise CommandFailed(
            Exit.EXISTS,
            f"the state of another cluster must not be reused; before --start: mv {settings.state_dir} {settings.state_dir}.old",
        )
    return JoinPlan(
        settings=settings,
        text=text,
        awaits_switch=offer.awaits_switch,
        has_former_state=_has_former_state(settings, offer),
        replaced_settings=existing_settings
        if existing_settings and existing_settings.cluster != settings.cluster
        else None,
    )


def _has_former_state(settings: Settings, offer: enrolment.InvitationSettings) -> bool:
    """Return whether the stored state must not be used. A member that only fetches its files again keeps its own."""
    try:
        stored = load_agreed_settings(Path(settings.state_dir))
    except PlaceError as error:
        raise CommandFailed(Exit.CONFIG, str(error)) from None
    return stored is not None and (
        settings.node in offer.awaited_nodes or offer.cluster_id not in ("", stored.cluster_id)
    )


def check_clock(offer: enrolment.InvitationSettings, wall_ms: int) -> None:
    """Compare this machine's clock with the cluster's.

    Raises CommandFailed if they differ so much that histories and certificates would make no sense.
    """
    skew_ms = abs(offer.wall_ms - wall_ms) if offer.wall_ms else 0
    if skew_ms > CLOCK_SKEW_MS_MAX:
        raise CommandFailed(
            Exit.CONFIG,
            f"this machine's clock is {format_duration(skew_ms)} "
            f"{'behind' if offer.wall_ms > wall_ms else 'ahead of'} the cluster's; set it "
            "(`timedatectl set-ntp true`) and run the command again",
        )


def _local_node_name(
    offered_settings: Settings, invited_nodes: tuple[str, ...], is_local: Callable[[str], bool], hostname: str
) -> str:
    """Return the invited node that has an address of this machine. If there are several, the host name decides."""
    candidates = enrolment.local_nodes(offered_settings, invited_nodes, is_local)
    if len(candidates) == 1:
        return candidates[0]
    if hostname in candidates:
        return hostname
    names = "|".join(candidates or invited_nodes)
    problem = (
        f"has the addresses of {' and '.join(candidates)}"
        if candidates
        else f"has no address of {' or '.join(invited_nodes) or 'any invited node'}"
    )
    raise CommandFailed(Exit.USAGE, f"this machine {problem}; say which node it is with --node {names}")


def _existing_settings(settings_path: Path) -> Settings | None:
    try:
        return read_settings(settings_path)
    except SettingsError:
        return None


def _conflicting_files(
    settings: Settings, settings_path: Path, existing_settings: Settings | None, key_fingerprints: tuple[str, ...]
) -> Iterator[str]:
    """Yield a description of each existing file that does not belong to this cluster."""
    if existing_settings is not None and existing_settings.cluster != settings.cluster:
        yield f"{settings_path} belongs to cluster {existing_settings.cluster}"
    elif existing_settings is None and os.path.lexists(settings_path):
        yield f"{settings_path} exists and is not a usable configuration"
    key_file = key_path(settings)
    if os.path.lexists(key_file) and not set(installed_fingerprints(settings)) & set(key_fingerprints):
        yield f"{key_file} holds another key than the cluster's"


def _can_be_written(path: Path) -> bool:
    directory = next(parent for parent in path.absolute().parents if parent.exists())
    return directory.is_dir() and os.access(directory, os.W_OK | os.X_OK)


def write_files(plan: JoinPlan, key: str, settings_path: Path) -> None:
    """Write the key and then the configuration, so that a configuration never exists without its key.

    Raises OSError, and ValueError if `key` is malformed.
    """
    for path, content, mode in (*engine_files(plan.settings, key), (settings_path, plan.text.encode(), 0o644)):
        if path.is_file() and path.read_bytes() != content:
            backup_path = path.with_name(f"{path.name}.old")
            backup_path.unlink(missing_ok=True)
            os.link(path, backup_path)
        write_atomically(path, content, mode)
    _set_former_state_aside(plan)


def _set_former_state_aside(plan: JoinPlan) -> None:
    """Let a former member start again, as a new one. Raises OSError.

    Its state has its former ID, and outranks the cluster's if it had its old majority behind a cut.
    """
    state_dir = Path(plan.settings.state_dir)
    is_former = plan.has_former_state or os.path.exists(state_dir / REMOVAL_MARK_FILE)
    if is_former and not is_manager_running(plan.settings):
        from quorate.migration.steps import archive_cluster_state

        archive_cluster_state(state_dir)
    set_removal_mark(state_dir, is_removed=False)


def _write_imported_cib(settings: Settings, cib: Cib) -> None:
    """Give this node the same state as the node that has imported. Earlier state is kept aside. Raises OSError."""
    from quorate.migration.steps import write_initial_state

    if not is_manager_running(settings):
        write_initial_state(settings, cib, ORIGIN_FILE, cib.serialize(pretty=True).decode())


class _WrongSourceAddress(Exception):
    """The inviting node accepts the code only from certain addresses, and this machine connected from another one."""

    def __init__(self, refusal: enrolment.InvitationRefusal) -> None:
        super().__init__(refusal.reason)
        self.addresses = refusal.addresses


async def fetch_files(
    address: str,
    port: int,
    code: bytes,
    make_plan: Callable[[enrolment.InvitationSettings], JoinPlan],
    settings_path: Path,
) -> JoinPlan:
    """Fetch and write the files, and return the plan that was executed. Raises CommandFailed.

    If the source address is refused, retry from another local address for which the code is valid.
    """
    try:
        return await _connect_and_fetch(address, port, code, make_plan, settings_path, "")
    except _WrongSourceAddress as refusal:
        source_address = next(
            (
                candidate
                for candidate in refusal.addresses
                if (":" in candidate) == (":" in address) and is_local_address(candidate)
            ),
            "",
        )
        if not source_address:
            raise CommandFailed(Exit.UNAVAILABLE, str(refusal)) from None
    try:
        return await _connect_and_fetch(address, port, code, make_plan, settings_path, source_address)
    except _WrongSourceAddress as refusal:
        raise CommandFailed(Exit.UNAVAILABLE, str(refusal)) from None


async def _connect_and_fetch(
    address: str,
    port: int,
    code: bytes,
    make_plan: Callable[[enrolment.InvitationSettings], JoinPlan],
    settings_path: Path,
    source_address: str,
) -> JoinPlan:
    """Connect to the inviting node and fetch the files. If `source_address` is "", the kernel chooses it."""
    endpoint = f"{address} port {port}"
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            try:
                reader, writer = await asyncio.open_connection(
                    address,
                    port,
                    local_addr=(source_address, 0) if source_address else None,
                    happy_eyeballs_delay=NEXT_ADDRESS_SECONDS,
                )
            except OSError as error:
                raise CommandFailed(
                    Exit.DISCONNECT,
                    f"{endpoint} cannot be reached ({error.strerror or error}); check that `quorate invite` still runs there, "
                    f"and that its firewall allows TCP port {port}",
                ) from None
            try:
                return await _run_exchange(EnrolmentChannel(reader, writer), endpoint, code, make_plan, settings_path)
            finally:
                writer.close()
    except TimeoutError:
        raise CommandFailed(
            Exit.TIMEOUT, f"{endpoint} does not answer; check whether a firewall blocks the port"
        ) from None
    except AuthenticationError:
        raise CommandFailed(
            Exit.INSUFFICIENT_PRIV, f"what answers at {endpoint} does not know the code; nothing was written"
        ) from None
    except ChannelError as error:
        raise CommandFailed(Exit.PROTOCOL, f"{endpoint}: {error}; nothing was written") from None


async def _run_exchange(
    channel: EnrolmentChannel,
    endpoint: str,
    code: bytes,
    make_plan: Callable[[enrolment.InvitationSettings], JoinPlan],
    settings_path: Path,
) -> JoinPlan:
    """Run the joining side of the protocol: authenticate, check the offer, receive the key and write the files."""
    try:
        await channel.handshake_as_joiner(code)
        await channel.send(enrolment.Proof())
        offer = await channel.receive(enrolment.InvitationSettings)
    except VersionMismatchError:
        raise
    except ChannelError:
        raise CommandFailed(
            Exit.INSUFFICIENT_PRIV,
            f"{endpoint} has not accepted the code; run the command again as `quorate invite` shows it there",
        ) from None
    if isinstance(offer, enrolment.InvitationRefusal):
        raise _WrongSourceAddress(offer)
    try:
        plan = make_plan(offer)
    except CommandFailed as failure:
        await _try_send(channel, _refusal(failure.message))
        raise
    await channel.send(enrolment.Choice(node=plan.settings.node))
    key = await channel.receive(enrolment.ClusterKeyMessage)
    if isinstance(key, enrolment.InvitationRefusal):
        raise CommandFailed(Exit.NOSUCH, key.reason)
    try:
        imported_cib = Cib.parse(key.imported_cib.encode()) if key.imported_cib else None
        write_files(plan, key.text, settings_path)
        if imported_cib is not None:
            _write_imported_cib(plan.settings, imported_cib)
            plan = msgspec.structs.replace(plan, replaced_settings=None)
    except (ValueError, CibError) as error:
        await _try_send(channel, _refusal(str(error)))
        raise CommandFailed(Exit.PROTOCOL, f"{endpoint}: {error}; nothing was written") from None
    except OSError as error:
        problem = f"{error.filename2 or error.filename or settings_path} cannot be written ({error.strerror})"
        await _try_send(channel, _refusal(problem))
        raise CommandFailed(Exit.CANTCREAT, f"{problem}; fix that, and invite this node again") from None
    await _try_send(channel, enrolment.FilesWritten())
    return plan


def _refusal(reason: str) -> enrolment.InvitationRefusal:
    """Build a refusal, with the reason truncated to a size that the inviting node accepts."""
    return enrolment.InvitationRefusal(
        reason=reason.encode()[: enrolment.REQUEST_BYTES_MAX // 2].decode(errors="ignore")
    )


async def _try_send(channel: EnrolmentChannel, message: enrolment.Message) -> None:
    """Send a message, and ignore a broken connection. The result on this machine is the same even if the peer never
    receives it.
    """
    with contextlib.suppress(ChannelError):
        await channel.send(message)


@click.command()
@click.argument("address", required=False)
@click.argument("code", required=False)
@click.option(
    "--node",
    default="",
    metavar="NAME",
    help="The name of this node. Default: the node that has an address of this machine.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    default=enrolment.PORT,
    show_default=True,
    help="The TCP port on which `quorate invite` listens.",
)
@click.option("--key-file", help="The path of the key file. Default: the same as on the other node.")
@click.option(
    "--state-dir", help="The directory for data that must survive a reboot. Default: the same as on the other node."
)
@click.option("--run-dir", help="The directory for sockets. Default: the same as on the other node.")
@click.option(
    "--config",
    metavar="PATH",
    help="The quorate.toml to write. Default: $QUORATE_CONFIG, else the file in /etc/quorate.",
)
@click.option(
    "--start", is_flag=True, help="Also start this node, now and at boot, and show where virtual IPs are served."
)
@click.option("--force", is_flag=True, help="Replace the files of another cluster.")
def join(
    address: str | None,
    code: str | None,
    node: str,
    port: int,
    key_file: str | None,
    state_dir: str | None,
    run_dir: str | None,
    config: str | None,
    start: bool,
    force: bool,
) -> int:
    """Get quorate.toml and the key from a node where `quorate invite` runs.

    ADDRESS is the address of that node. `quorate invite` shows the code there. This command asks you for the code, or reads it from
    standard input. Do not give it as an argument: every user of this machine could see it."""
    path_options = {"key_file": key_file, "state_dir": state_dir, "run_dir": run_dir}
    paths = {name: os.path.abspath(value) for name, value in path_options.items() if value}
    options = JoinOptions(settings_path=config_path(config), node=node, path_overrides=paths, force=force, start=start)
    try:
        if not address:
            raise CommandFailed(
                Exit.USAGE, "`quorate invite`, on a node that is already set up, prints the line to type here"
            )
        if unmet := find_unmet_requirement():
            raise CommandFailed(Exit.CONFIG, in_words(unmet))
        if start:
            _check_start(options.settings_path)
        if code:
            click.echo(
                "warning: every user of this machine can see a code in a command line; leave it out, and it is asked for",
                err=True,
            )
        try:
            secret = enrolment.parse_code(code or _prompt_for_code())
        except ValueError as error:
            raise CommandFailed(Exit.USAGE, str(error)) from None

        def make_plan(offer: enrolment.InvitationSettings) -> JoinPlan:
            check_clock(offer, int(time.time() * 1000))
            return plan_join(offer, options, is_local_address, os.uname().nodename)

        plan = asyncio.run(fetch_files(address, port, secret, make_plan, options.settings_path))
    except CommandFailed as failure:
        click.echo(f"error: {failure.message}", err=True)
        return failure.code
    click.echo(
        f"{options.settings_path} and {key_path(plan.settings)}: written for node {plan.settings.node} of cluster {plan.settings.cluster}."
    )
    if start and plan.awaits_switch:
        click.echo(f"keepalived serves the addresses until you run this on all nodes: {command_of('switch')}")
    if start:
        return _start(plan.settings)
    next_steps.print_steps(_next_steps(plan))
    return Exit.OK


def _check_start(settings_path: Path) -> None:
    """Raise CommandFailed if --start cannot work. This is checked first, because a code can be used only once."""
    from quorate.tools.enrolment.start import check_can_start

    settings = _existing_settings(settings_path)
    if settings is not None and is_manager_running(settings):
        require_manager_access(settings)
        raise CommandFailed(
            Exit.EXISTS, f"this node runs in cluster {settings.cluster} already; `crm status` shows its services"
        )
    check_can_start(settings_path)


def _start(settings: Settings) -> int:
    from quorate.tools.command_line.progress import set_step
    from quorate.tools.enrolment.start import start_node

    set_step("Waiting for this node to start and to meet the others")
    try:
        start_node(settings, click.echo, awaits_peer=True)
    except CommandFailed as failure:
        return print_error_and_return(failure.code, failure.message)
    return Exit.OK


def _prompt_for_code() -> str:
    """Read the code from the terminal without echo, or else from the first line of standard input.

    Raises CommandFailed if there is none.
    """
    code: str = (
        click.prompt("Code", hide_input=True, err=True)
        if sys.stdin.isatty()
        else sys.stdin.readline(_CODE_LINE_CHARS_MAX)
    )
    if not code.strip():
        raise CommandFailed(
            Exit.USAGE,
            "there is no code on standard input; enter the one that `quorate invite` (or `crm cluster invite`) shows on the other node",
        )
    return code


def _next_steps(plan: JoinPlan) -> Iterator[next_steps.Step]:
    state_dir = plan.settings.state_dir
    if plan.replaced_settings is not None and os.path.isdir(state_dir) and os.listdir(state_dir):
        yield (
            f"mv {state_dir} {state_dir}.old",
            f"the state from cluster {plan.replaced_settings.cluster} must not be reused",
        )
    if not plan.awaits_switch:
        yield from next_steps.starting_steps()
        return
    yield "quorate check", "what this machine still lacks"
    if not has_systemd():
        yield start_command(), "on this node"
    yield command_of("switch"), "here and on all other nodes"

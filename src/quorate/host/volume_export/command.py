"""`quorate fronts`: start the keeper of this node's fronts. The agent ocf:quorate:VolumeFront does it.

A guardian starts the keeper again when it dies, so that nothing waits longer in a front than it may. It knows nothing itself.
"""

from __future__ import annotations

import fcntl
import os
import syslog
import time
from pathlib import Path

import click
import msgspec

from quorate import directories
from quorate.host import places
from quorate.host.realtime import set_oom_score
from quorate.host.services.groups import leave
from quorate.model.settings import (
    NetworkLink,
    SettingsError,
    parser,  # noqa: F401 - the guardian outlives upgrades, so its forks must load nothing from the installed files
)

from .keeper import Keeper
from .operations import Operations
from .requests import CLIENT_PORT, INNER_PORT, NODES_MAX, Volume
from .system import StepFailed, System
from .watch import Sight

RUN_DEFAULT = "/run/quorate"
AGAIN_SECONDS = 1
_OOM_SCORE = -900


@click.command()
@click.option("--foreground", is_flag=True, help="Stay in the foreground. Do not restart after a failure.")
def fronts(foreground: bool) -> int:
    """Serve the volumes that two controllers export.

    The agent ocf:quorate:VolumeFront starts this command. You do not need to run it. It returns when agents can use it, and ends after the
    last volume was stopped.
    """
    directory = Path(os.environ.get("QUORATE_RUN") or RUN_DEFAULT) / "fronts"
    try:
        directories.own(directory, 0o700)
        lock = os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise click.ClickException(f"{directory}: {error.strerror}; run this as root") from None
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return 0  # one is there, or about to answer
    if foreground:
        _keep(directory)
        return 0
    reader, writer = os.pipe()
    if os.fork() == 0:
        os.close(reader)
        _guard(directory, writer)
    os.close(writer)
    if os.read(reader, 1) != b"1":
        raise click.ClickException("the keeper of the fronts has ended at once; the system's log says why")
    return 0


def _keep(directory: Path, writer: int | None = None) -> None:
    system = System()
    keeper = Keeper(directory, lambda volume, node: Operations(system, volume, node), Sight(system), completed)
    listener = keeper.open()
    if writer is not None:
        os.write(writer, b"1")
        os.close(writer)
    keeper.run(listener)


def _guard(directory: Path, writer: int) -> None:
    """Be the guardian, in the forked process; never returns."""
    try:
        os.setsid()
        leave()  # it keeps the fronts of all volumes, and was started for the first
        null = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):
            os.dup2(null, descriptor)
        os.chdir("/")
        syslog.openlog("quorate-fronts", syslog.LOG_PID, syslog.LOG_DAEMON)
        set_oom_score(_OOM_SCORE)
        told: int | None = writer
        while True:
            child = os.fork()
            if child == 0:
                _work(directory, told)
            if told is not None:
                os.close(told)
                told = None
            _, status = os.waitpid(child, 0)
            if status == 0:
                break
            syslog.syslog(syslog.LOG_ERR, f"the keeper ended ({os.waitstatus_to_exitcode(status)}); it is started again")
            time.sleep(AGAIN_SECONDS)
    finally:
        os._exit(0)


def _work(directory: Path, writer: int | None) -> None:
    code = 1
    try:
        _keep(directory, writer)
        code = 0
    except Exception as error:
        syslog.syslog(syslog.LOG_ERR, f"an error of the program itself: {type(error).__name__}: {error}")
    finally:
        os._exit(code)


def completed(volume: Volume, node: str) -> Volume:
    """The volume with the addresses that the agent was not given: between the controllers the first heartbeat network, for clients all.
    Raises StepFailed."""
    inner = dict(volume.inner) or _heartbeat_addresses()
    if node not in inner:
        raise StepFailed(f"inner= has no address of {node}; it names {', '.join(sorted(inner))}")
    if len(inner) > NODES_MAX:
        raise StepFailed(f"{len(inner)} nodes would export the volume, and {NODES_MAX} can: name them with inner=")
    portals = dict(volume.portals)
    if node not in portals:
        if portals:
            raise StepFailed(f"portals= has no address of {node}; it names {', '.join(sorted(portals))}")
        portals[node] = (f"0.0.0.0:{CLIENT_PORT}",)
    return msgspec.structs.replace(volume, inner=inner, portals=portals)


def _heartbeat_addresses() -> dict[str, str]:
    try:
        settings = places.load_settings(places.config_path(None))
    except (SettingsError, places.PlaceError) as error:
        raise StepFailed(f"the addresses between the controllers are not known: give them with inner= ({error})") from None
    link = next((each for each in settings.links if isinstance(each, NetworkLink)), None)
    if link is None:
        raise StepFailed("the cluster has no heartbeat network: give the addresses between the controllers with inner=")
    return {name: f"[{address}]:{INNER_PORT}" if ":" in address else f"{address}:{INNER_PORT}" for name, address in link.addresses.items()}

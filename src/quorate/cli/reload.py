"""The command `quorate reload`: switch this node to the installed version of quorate while its services keep running.

The command checks that no node is too old, tests the installed files, and waits until a reload is safe (see the module
`reload_lock`). It then asks the supervisor, the parent of the node's other processes, to replace them (see
`supervisor/succession`).
"""

from __future__ import annotations

import os
import time
from pathlib import Path

import click

from quorate import _build
from quorate._version import FULL_VERSION
from quorate.host import clock, places
from quorate.host.state import last_exit
from quorate.host.state.kept_settings import node_settings
from quorate.model import settings
from quorate.model.ids import SECOND
from quorate.model.reports import ExitCode
from quorate.model.words import in_words
from quorate.tools.command_line.progress import set_step

from .wrapper import config_option

_POLL_SECONDS = 0.1
_STEP_TIMEOUT_NS = 300 * SECOND  # no step of a reload takes this long
_NO_STATUS_MESSAGE = (
    "The quorate that runs here has not reported its version, so it cannot be replaced while it runs. If it has just "
    "started, try again. Otherwise upgrade with the whole cluster stopped (docs/operate/upgrade.md)"
)


class ReloadFailed(Exception):
    """The reload failed, or its outcome is unknown. The message is one sentence."""


@click.command()
@config_option
@click.option(
    "--timeout", "timeout_s", default=600, show_default=True, help="How many seconds to wait until a reload is safe."
)
@click.option("--force", is_flag=True, help="Do not wait until a reload is safe.")
def reload(config: str | None, timeout_s: int, force: bool) -> int:
    """Change this node to the installed version while its services run.

    The command replaces all processes of quorate on this node. It stops and moves no service. It waits while the cluster is busy, while a
    node is lost, and while another node is reloaded. If the installed version cannot take over, or a node runs too old a
    release, it says why and changes nothing."""
    from quorate.supervisor import floor, reloading, trial  # these load the whole program

    from .reload_lock import ReloadLock

    path = places.config_path(config).absolute()
    try:
        local_settings = node_settings(path)
        run_dir = places.places(local_settings).run
        reload_status = reloading.read_status(run_dir)
        supervisor_pid = _supervisor_pid(run_dir)
        if last_exit.waiting_supervisor_pid(run_dir):
            raise ReloadFailed(
                "quorate waits for a heartbeat link on this node, and runs nothing; restart it: systemctl restart quorate"
            )
        if not supervisor_pid:
            raise ReloadFailed("quorate does not run on this node; start it: systemctl start quorate")
        if reload_status is None or reload_status.pid != supervisor_pid:
            raise ReloadFailed(_NO_STATUS_MESSAGE)
        floor.check_floor(local_settings, reload_status.version)
        checked_settings = trial.check_can_take_over(path, reload_status.format)
        reload_lock = ReloadLock(places.places(checked_settings), checked_settings, _report)
        set_step("Waiting until no other node reloads")
        reload_lock.force_claim() if force else reload_lock.acquire(timeout_s)
        try:
            # An older node may have joined during the wait.
            if warning := floor.check_floor(checked_settings, reload_status.version):
                _report(f"warning: {in_words(warning)}")
            set_step("Waiting for this node to run the installed version")
            problems = _request_reload(run_dir, reload_status.pid)
            set_step("Waiting for the probes of the services")
            reload_lock.wait_for_probes(is_forced=force)
        finally:
            reload_lock.release()
    except (places.PlaceError, settings.SettingsError, trial.TrialError, floor.FloorError) as error:
        click.echo(f"{error}\nNothing has changed.", err=True)
        return ExitCode.CONFIG
    except TimeoutError as error:
        click.echo(f"{error}\nNothing has changed. To reload anyway: quorate reload --force", err=True)
        return ExitCode.TIMEOUT
    except PermissionError as error:
        click.echo(f"{error.filename or 'quorate'}: {error.strerror}; run this command as root", err=True)
        return ExitCode.INSUFFICIENT_PRIV
    except ReloadFailed as error:
        click.echo(str(error), err=True)
        return ExitCode.ERROR
    for problem in problems:
        click.echo(f"Not done: {problem}", err=True)
    click.echo(_format_outcome(checked_settings.node, reload_status.version))
    return ExitCode.ERROR if problems else 0


def _report(text: str) -> None:
    click.echo(text, err=True)


def _format_outcome(node: str, old_version: str) -> str:
    """Return the message that says which version runs after a reload. Two builds may have the same version."""
    return f"{node} runs version {FULL_VERSION}" + (
        ", as before, from the build that is installed now"
        if old_version == FULL_VERSION
        else f" (before: {old_version})"
    )


def _request_reload(run_dir: Path, pid: int) -> tuple[str, ...]:
    """Ask the supervisor to reload, and wait for it to finish. Return the steps that were not done, with the reasons.

    Raises ReloadFailed if nothing was done or the outcome is unknown.
    """
    from quorate.supervisor import reloading

    request_id = os.urandom(8).hex()
    try:
        reloading.request_reload(run_dir, reloading.ReloadRequest(request_id, _build.installed_interpreter()))
    except OSError as error:
        remedy = "run as root" if isinstance(error, PermissionError) else "nothing has changed; free some space there"
        raise ReloadFailed(f"{run_dir}: cannot be written: {error.strerror}; {remedy}") from None
    step, step_started_at, has_begun = "", clock.now(), False
    while clock.now() < step_started_at + _STEP_TIMEOUT_NS:
        status = reloading.read_status(run_dir)
        if status is not None and status.request_id == request_id:
            has_begun = has_begun or status.has_begun
            if status.is_finished and has_begun:
                return status.problems
            if status.is_finished:
                raise ReloadFailed(f"This node is not reloaded, and nothing has changed: {'; '.join(status.problems)}")
            if status.step != step:
                step, step_started_at = status.step, clock.now()
        if not _is_running(pid):
            raise ReloadFailed("quorate has exited on this node meanwhile: see its log")
        time.sleep(_POLL_SECONDS)
    raise ReloadFailed(
        f"The reload has made no progress for {_STEP_TIMEOUT_NS // SECOND} s ({step or 'the supervisor does not answer'}): see the log"
    )


def _is_running(pid: int) -> bool:
    return os.path.exists(f"/proc/{pid}")


def _supervisor_pid(run_dir: Path) -> int:
    """Return the PID of the supervisor, of any version, that holds this run directory, or 0 if there is none."""
    try:
        pid = int((run_dir / "supervisor.lock").read_text(errors="replace"))
    except PermissionError:
        raise  # Whether it runs is unknown.
    except (OSError, ValueError):
        return 0
    return pid if _is_running(pid) else 0

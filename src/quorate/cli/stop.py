"""The command `quorate stop`: asks the local manager for a clean shutdown of this node or of another node."""

from __future__ import annotations

import fcntl
import os
import signal
import sys
import threading
import time
from pathlib import Path
from typing import TYPE_CHECKING

import click

from quorate.base.local_time import local_now
from quorate.host import clock, places
from quorate.host.sockets.exchange import NotPermitted, NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.host.state import last_exit
from quorate.model import settings
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.node_names import canonical_name, is_same_name
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.words import in_words
from quorate.tools.command_line.progress import set_step
from quorate.tools.installation import stand_ins

from .wrapper import config_option

if TYPE_CHECKING:
    from quorate.diagnosis.prediction import LiveState, NodesStop, Prediction

TIMING_SECONDS_MAX = 5.0  # how long the question whether to go on waits for the durations of the outages
_POLL_SECONDS = 0.05
_RECORD_WAIT_NS = 2 * SECOND  # how long the cluster may take to record how a node has left the membership
_PRESENT_PRESENCES = ("online", "joining", "graced")
_UNCLEAN_PRESENCES = ("lost", "down", "lapsed")  # lost, fenced, or only presumed to be off


@click.command()
@config_option
@click.option(
    "--node", default=None, help="Stop this node of the cluster. Default: the node where you run the command."
)
@click.option(
    "--timeout", "timeout_s", default=300, show_default=True, help="How many seconds to wait until the node has left."
)
@click.option(
    "--force", is_flag=True, help="Do not ask. Stop the node even if the cluster then loses quorum or a service."
)
def stop(config: str | None, node: str | None, timeout_s: int, force: bool) -> int:
    """Move the services of this node to other nodes, and stop it.

    The command first says which services are interrupted, and checks whether the cluster would lose quorum, a service
    or a primary. It returns when the node has left the cluster."""
    try:
        node_settings = places.load_settings(places.config_path(config))
        paths = places.places(node_settings)
        is_other_node = node is not None and not is_same_name(node, node_settings.node)
        # A node that is still waiting for its first heartbeat link has no manager yet, so signal its main process.
        if not is_other_node and (supervisor_pid := last_exit.waiting_supervisor_pid(paths.run)):
            os.kill(supervisor_pid, signal.SIGTERM)
            return 0 if wait_for_supervisor_exit(paths.run, timeout_s) else ExitCode.TIMEOUT
        if not confirm_stop(paths.manager_socket, node_settings, node or node_settings.node, force, timeout_s):
            click.echo("nothing was done; to stop anyway: quorate stop --force", err=True)
            return ExitCode.UNSAFE
        set_step(f"Waiting until {node or node_settings.node} has stopped its services and left")
        reply = ask(
            paths.manager_socket, protocol.ShutdownRequest(serial=1, request=_request_id(), node=node), timeout_s
        )
    except (places.PlaceError, settings.SettingsError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    except NotRunning as error:
        click.echo(str(error), err=True)
        return ExitCode.INSUFFICIENT_PRIV if isinstance(error, NotPermitted) else ExitCode.ERROR
    if isinstance(reply, protocol.Reply) and (reply.rc or reply.message):  # refused, or the node is stopped already
        click.echo(reply.message, err=True)
        return reply.rc
    if not is_other_node:
        if wait_for_supervisor_exit(paths.run, timeout_s):
            stand_ins.wait_until_stopped(Path("/"))
            return 0
    elif reply is None:
        click.echo(in_words(say("prediction.stop-unanswered", node=str(node))), err=True)
        return ExitCode.ERROR
    elif (presence := wait_for_other_node_to_leave(paths.manager_socket, str(node), timeout_s)) is not None:
        if presence in _UNCLEAN_PRESENCES:
            click.echo(in_words(say("prediction.stop-lost", node=str(node))), err=True)
            return ExitCode.ERROR
        return 0
    click.echo(f"the node has not left within {timeout_s} s; see its log, or `crm status` on another node", err=True)
    return ExitCode.TIMEOUT


def confirm_stop(
    manager_socket: Path, node_settings: settings.Settings, node: str, force: bool, timeout_s: int
) -> bool:
    """Return whether `node` may be stopped.

    The answer is yes if neither quorum nor a service would be lost, or if the user confirms or forces the stop. Raises
    NotRunning.
    """
    from quorate.diagnosis.doctor import impact_of_leaving
    from quorate.diagnosis.prediction import LiveState, NodesStop
    from quorate.model.cib import Cib
    from quorate.model.cib.remotes import remote_names

    status = ask(manager_socket, protocol.StatusQuery(serial=1), timeout_s)
    if not isinstance(status, protocol.StatusReply) or status.cib is None:
        return True  # the manager is exiting, or has no configuration yet
    cib = Cib.parse(status.cib)
    online_nodes = [*(member.name for member in status.nodes if member.has_manager), *remote_names(cib)]
    if (node := canonical_name(node, online_nodes)) not in online_nodes:
        return True  # the manager answers the request with what is known about this name
    impact = impact_of_leaving(cib, status, node_settings, [node], local_now())
    # Quorum would depend on arbiters (external tie-breakers), so check that they answer.
    if impact.needed_arbiters:
        from .arbiters import find_arbiter_problems

        set_step("Asking the arbiters")
        impact = impact_of_leaving(
            cib, status, node_settings, [node], local_now(), silent_arbiters=find_arbiter_problems(node_settings)
        )
    state, event = LiveState(cib=cib, now=local_now(), status=status, settings=node_settings), NodesStop(nodes=(node,))
    is_attended = not force and sys.stdin.isatty()
    if is_attended and not impact.is_harmless:  # the stop waits for the answer anyway
        _print_notes(_timed_if_quick(state, event, impact.prediction))
    else:
        _print_notes(impact.prediction)
    if impact.is_harmless:
        if impact.needed_arbiters:
            click.echo(f"note: {in_words(impact.message)}", err=True)
        return True
    if is_attended:
        return click.confirm(f"{in_words(impact.message)}; go on", err=True)
    click.echo(f"warning: {in_words(impact.message)}", err=True)
    return force


def _timed(state: LiveState, event: NodesStop, prediction: Prediction) -> Prediction:
    if not prediction.interrupted:
        return prediction
    from quorate.analysis.prediction import time_outages  # imported late, because it loads the simulator

    return time_outages(state, event, prediction)


def _timed_if_quick(state: LiveState, event: NodesStop, prediction: Prediction) -> Prediction:
    """Return the timed prediction, or the untimed one if the simulation takes too long."""
    set_step("Simulating the stop")
    predictions = [prediction]
    thread = threading.Thread(target=lambda: predictions.append(_timed(state, event, prediction)), daemon=True)
    thread.start()
    thread.join(TIMING_SECONDS_MAX)
    return predictions[-1]


def _print_notes(prediction: Prediction) -> None:
    from quorate.diagnosis.prediction.text import format_services

    for message in format_services(prediction):
        click.echo(f"note: {in_words(message)}", err=True)


def wait_for_other_node_to_leave(manager_socket: Path, node: str, timeout_s: int) -> str | None:
    """Wait until another node has left the membership, as the local node sees it. Keep waiting if the local manager
    restarts.

    Return the presence that the cluster has recorded for the node ("" if none), or None on timeout.
    """
    deadline, left_at = clock.now() + timeout_s * SECOND, None
    while clock.now() < deadline:
        try:
            status = ask(manager_socket, protocol.StatusQuery(serial=1, cib=False), timeout_s)
        except NotRunning:
            status = None
        if isinstance(status, protocol.StatusReply):
            member = next((member for member in status.nodes if is_same_name(member.name, node)), None)
            if member is None:
                return ""
            if not member.in_view:
                left_at = left_at or clock.now()
                if member.presence not in _PRESENT_PRESENCES or clock.now() > left_at + _RECORD_WAIT_NS:
                    return member.presence
        time.sleep(_POLL_SECONDS)
    return None


def wait_for_supervisor_exit(run_dir: Path, timeout_s: int) -> bool:
    """Wait until the supervisor, the parent of all quorate processes, has exited. Return False on timeout."""
    deadline = clock.now() + timeout_s * SECOND
    while clock.now() < deadline:
        try:
            descriptor = os.open(run_dir / "supervisor.lock", os.O_RDWR | os.O_CLOEXEC)
        except FileNotFoundError:
            return True
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        except BlockingIOError:
            time.sleep(_POLL_SECONDS)
        finally:
            os.close(descriptor)
    return False


def _request_id() -> str:
    return f"stop-{os.urandom(8).hex()}"

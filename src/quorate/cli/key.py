"""`quorate key status` and `quorate key reload`: show and reload the cluster key during a key rotation.

The requests go to this node's *engine*, the process that handles heartbeats and membership, on its own socket. An
*epoch* is a key's generation number.
"""

from __future__ import annotations

from pathlib import Path

import click

from quorate.host import places
from quorate.host.sockets.exchange import NotPermitted, NotRunning, exchange
from quorate.model import settings
from quorate.model.engine import control as engine_control
from quorate.model.reports import ExitCode

from .json_output import json_option, print_json
from .wrapper import config_option

_TIMEOUT_SECONDS = 10
_FRAME_BYTES_MAX = 1 << 20


class _EngineNoAnswerError(Exception):
    """The engine did not answer. The message is one sentence."""


@click.command()
@click.argument("what", type=click.Choice(["status", "reload"]))
@config_option
@json_option
def key(what: str, config: str | None, as_json: bool) -> int:
    """Show which key each node has (status), or read this node's key file again (reload)."""
    try:
        paths = places.places(places.load_settings(places.config_path(config)))
    except (places.PlaceError, settings.SettingsError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    request = engine_control.ReloadKeysRequest() if what == "reload" else engine_control.KeyStatusRequest()
    try:
        answer = _send_request(paths.engine_socket, request)
    except NotPermitted:
        click.echo(f"{paths.engine_socket}: only root may ask for the keys; run this command as root", err=True)
        return ExitCode.INSUFFICIENT_PRIV
    except _EngineNoAnswerError as error:
        click.echo(str(error), err=True)
        return ExitCode.ERROR
    if isinstance(answer, engine_control.UnsupportedRequestReply):
        click.echo(answer.cause, err=True)
        return ExitCode.ERROR
    if as_json:
        print_json(status_document(answer))
    else:
        click.echo("\n".join(format_status(answer)))
    if answer.problem:
        click.echo(f"error: {answer.problem}; the running keys stay in use", err=True)
        return ExitCode.CONFIG
    return 0


def status_document(status: engine_control.KeyStatus) -> dict[str, object]:
    """Return the state of the keys for `--json`. The engine reports an epoch that it does not know as 0."""
    return {
        "sending_epoch": status.sending_epoch,
        "accepted_epochs": status.accepted_epochs,
        "retiring_epochs": status.retiring_epochs,
        "peers": [
            {
                "node": peer.peer,
                "up": peer.is_up,
                "sending_epoch": peer.sending_epoch or None,
                "newest_epoch": peer.newest_epoch or None,
            }
            for peer in status.peers
        ],
        "problem": status.problem or None,
    }


def format_status(status: engine_control.KeyStatus) -> list[str]:
    """Return the lines that describe the state of the keys, and the next step of a key rotation."""
    newest_epoch = status.accepted_epochs[0]
    lines = [
        f"this node sends with epoch {status.sending_epoch} and accepts {' and '.join(map(str, status.accepted_epochs))}"
    ]
    for peer in status.peers:
        if not peer.is_up:
            lines.append(f"{peer.peer} is unreachable: it needs the same key file before it can come back")
        elif peer.newest_epoch != newest_epoch:
            lines.append(
                f"{peer.peer} sends with epoch {peer.sending_epoch}; epoch {newest_epoch} has not been seen on it"
            )
        else:
            lines.append(f"{peer.peer} sends with epoch {peer.sending_epoch or peer.newest_epoch}")
    reachable_peers = [peer for peer in status.peers if peer.is_up]
    if len(status.accepted_epochs) == 1:
        return lines
    if status.retiring_epochs:
        retiring_epochs = " and ".join(map(str, status.retiring_epochs))
        lines.append(
            f"epoch {retiring_epochs} is refused as soon as no reachable node sends with it: `quorate key reload` where it is used"
        )
        return lines
    if any(peer.newest_epoch != newest_epoch for peer in reachable_peers):
        lines.append("next: copy the key file to those nodes and run `quorate key reload` there")
    elif status.sending_epoch != newest_epoch:
        lines.append("next: wait a moment; then, or if a node stays offline, `quorate keygen --finish`")
    elif any(peer.sending_epoch != newest_epoch for peer in reachable_peers):
        lines.append(
            "next: wait a moment; if a node keeps the old key, copy the key file there and run `quorate key reload`"
        )
    else:
        lines.append("next: `quorate keygen --finish`, copy the file to every node, `quorate key reload` on each")
    return lines


def _send_request(path: Path, request: engine_control.ControlRequest) -> engine_control.ControlAnswer:
    """Send a request to the engine's socket and return the answer. Raises _EngineNoAnswerError, NotPermitted."""
    try:
        answer = exchange(path, engine_control.encode(request), max_bytes=_FRAME_BYTES_MAX, seconds=_TIMEOUT_SECONDS)
        if answer is not None:
            return engine_control.decode_answer(answer)
    except NotPermitted:
        raise
    except NotRunning as error:
        raise _EngineNoAnswerError(str(error)) from None
    except (OSError, ValueError) as error:
        raise _EngineNoAnswerError(f"{path}: the engine did not answer ({error}); see its log") from None
    raise _EngineNoAnswerError(f"{path}: the engine closed the connection; is this user root?")

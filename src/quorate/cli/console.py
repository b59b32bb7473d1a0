"""`quorate console`: opens and closes sessions of the web console.

Output that a script needs goes to standard output, and all other text to standard error. To close a user's sessions,
the command adds a revocation record to the cluster's secrets, which are replicated to all nodes.
"""

from __future__ import annotations

import functools
import os
import pwd
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import ParamSpec, get_args

import click
import msgspec

from quorate.host import places
from quorate.host.sockets.exchange import NotPermitted, NotRunning, exchange
from quorate.model.encoding.untrusted import decode_json
from quorate.model.messages import peer_requests
from quorate.model.messages.console_logins import LOGIN_LINK_SECONDS, CreateLoginLinkRequest, LoginLink
from quorate.model.secrets import Secret
from quorate.model.settings import SettingsError
from quorate.model.state.console import SessionRevocation, TokenScope, build_registry
from quorate.tools.client import run_dir
from quorate.tools.cluster.peer_requests import store_secret, stored_secrets
from quorate.tools.failure import CommandFailed, Exit

from .wrapper import config_option

CLOCK_SKEW_SECONDS = 60  # the nodes' clocks may differ by this much
_SOCKET_NAME = "door.sock"  # the console process's Unix socket in the run directory
_REPLY_BYTES_MAX = 65_536
_TIMEOUT_SECONDS = 15
P = ParamSpec("P")


def with_config_and_error_handling(command: Callable[P, int]) -> Callable[P, int]:
    """Give a command the option --config, and turn its failure into a message and an exit code."""

    @config_option
    @functools.wraps(command)
    def wrapper(config: str | None, *args: P.args, **kwargs: P.kwargs) -> int:
        if config:
            os.environ["QUORATE_CONFIG"] = config
        try:
            return command(*args, **kwargs)
        except CommandFailed as failure:
            click.echo(failure.message, err=True)
            return failure.code

    return wrapper  # type: ignore[return-value]


@click.group()
def console() -> None:
    """Open the console in a browser, or end a user's sessions.

    The console runs on nodes where quorate.toml has `listen` under [console]."""


@console.command("open")
@click.option(
    "--user",
    default="",
    help="Open it with the permissions of this user. Only root may name another user. Default: you.",
)
@click.option(
    "--scope",
    type=click.Choice(get_args(TokenScope)),
    default="read",
    show_default=True,
    help="Allow no more than this: operate adds the actions, and configure the editing.",
)
@with_config_and_error_handling
def open_(user: str, scope: TokenScope) -> int:
    """Print a link that opens the console of this node.

    The link works once, within 5 minutes. The session in the browser then lasts 12 hours."""
    if user:
        require_local_user(user)
    reply = _request_link(os.environ, CreateLoginLinkRequest(user=user, scope=scope))
    if reply.problem:
        raise CommandFailed(reply.rc, reply.problem)
    click.echo(f"Open this link within {LOGIN_LINK_SECONDS // 60} minutes. It works once, for {reply.user}:", err=True)
    sys.stderr.flush()
    click.echo(reply.url)
    if scope == "read":
        click.echo("It allows only viewing. To act, add --scope operate; to edit too, --scope configure.", err=True)
    if reply.fingerprint:
        click.echo(
            f"The SHA-256 fingerprint of the certificate, for the browser's question:\n  {reply.fingerprint}", err=True
        )
    if reply.authority:
        base_url = reply.url.partition("/enter")[0]
        click.echo(
            f"The browser stops asking if it trusts the cluster's certificate authority, {base_url}/authority.pem:\n  {reply.authority}",
            err=True,
        )
    return 0


def _request_link(environ: Mapping[str, str], request: CreateLoginLinkRequest) -> LoginLink:
    path = Path(run_dir(environ)) / _SOCKET_NAME
    try:
        answer = exchange(path, msgspec.json.encode(request), max_bytes=_REPLY_BYTES_MAX, seconds=_TIMEOUT_SECONDS)
        if answer is not None:
            return decode_json(answer, LoginLink)
    except NotRunning as error:
        if isinstance(error, NotPermitted):
            raise CommandFailed(
                Exit.INSUFFICIENT_PRIV, "Only root and members of haclient may open the console"
            ) from None
        raise CommandFailed(Exit.DISCONNECT, _no_console_message()) from None
    except (OSError, ValueError) as error:
        raise CommandFailed(
            Exit.TIMEOUT, f"The console of this node does not answer ({error or type(error).__name__})"
        ) from None
    raise CommandFailed(Exit.DISCONNECT, "The console of this node ended the connection; its log says more")


def _no_console_message() -> str:
    try:
        is_enabled = places.load_settings(places.config_path(None)).console.listen is not None
    except (places.PlaceError, SettingsError):
        is_enabled = False
    if is_enabled:
        return "The console does not run yet. It starts within seconds while quorate runs on this node; if it does not, see the node's log"
    return 'No console runs on this node. Write listen = "0.0.0.0:7480" under [console] in its quorate.toml'


def require_local_user(user: str, remedy: str = "") -> None:
    try:
        pwd.getpwnam(user)
    except KeyError:
        raise CommandFailed(Exit.NOSUCH, f"There is no user {user} on this node{remedy}") from None


@console.command()
@click.argument("user")
@with_config_and_error_handling
def close(user: str) -> int:
    """End all sessions of USER, on all nodes.

    Links that USER has not opened yet become invalid too. Tokens remain valid: use `quorate token revoke` for them.
    """
    last_closed_at = max(
        (build_registry([secret]).revocations.get(user, 0) for secret in stored_secrets(os.environ)), default=0
    )
    distribute_secret(
        SessionRevocation(
            user=user, revoked_at=max(time.time_ns() // 10**9 + CLOCK_SKEW_SECONDS, last_closed_at + 1)
        ).to_secret(0)
    )
    if not user.isdecimal():  # That is the uid of a user without a name.
        # This comes last, because the user may have been deleted here and still exist on another node.
        require_local_user(user, f"; check the name. Any sessions of a user {user} on other nodes have ended")
    click.echo(f"The sessions of {user} have ended", err=True)
    return 0


def distribute_secret(secret: Secret) -> None:
    """Send a secret to all nodes that are up. Nodes that are offline are listed, and get it when they come back."""
    outcome = store_secret(os.environ, secret)
    if outcome.problem:
        raise CommandFailed(Exit.ERROR, outcome.problem)
    problems = {node: answer.problem for node, answer in outcome.answers.items() if answer.problem}
    offline_nodes = sorted(
        node
        for node, answer in outcome.answers.items()
        if answer.message_code == peer_requests.NODE_OFFLINE_PROBLEM.code
    )
    if offline_nodes:
        click.echo(f"{', '.join(offline_nodes)}: offline; will be updated when it comes back", err=True)
    if failures := [f"{node}: {problem}" for node, problem in sorted(problems.items()) if node not in offline_nodes]:
        raise CommandFailed(Exit.ERROR, f"Not all nodes have it: {'; '.join(failures)}")

"""`quorate token`: create, list and revoke the tokens with which programs use the web console."""

from __future__ import annotations

import os
import sys
import time
from typing import get_args

import click

from quorate.host.web.access import random_token, token_hash
from quorate.model.messages import peer_requests
from quorate.model.secrets import Secret
from quorate.model.state.console import DAY, TOKEN_NAME, TOKENS_RESOURCE, Scope, Token, tokens_of
from quorate.model.untrusted import decode_msgpack
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.peer_requests import ask_peers

from .console import check_user, distribute_secret, reporting_errors

TOKEN_PREFIX = "qc_"


DAYS_MAX = 3650


@click.group()
def token() -> None:
    """Create, list and revoke the tokens with which programs access the console."""


@token.command()
@click.argument("name")
@click.option("--user", required=True, help="The program has the permissions of this user.")
@click.option(
    "--scope", type=click.Choice(get_args(Scope)), default="read", show_default=True, help="Allow no more than this."
)
@click.option(
    "--days", type=click.IntRange(1, DAYS_MAX), default=90, show_default=True, help="For how long the token is valid."
)
@reporting_errors
def create(name: str, user: str, scope: Scope, days: int) -> int:
    """Create the token NAME and print it. It cannot be shown again.

    Programs send it as `Authorization: Bearer TOKEN`. The cluster keeps only a hash."""
    if not TOKEN_NAME.fullmatch(name):
        raise CommandFailed(
            Exit.USAGE, f"{name!r} cannot be the name of a token: up to 63 letters, digits, _ and - are allowed"
        )
    check_user(user)
    now = time.time_ns()
    if any(stored_token.name == name and stored_token.expires_at > now // 10**9 for stored_token in _fetch_tokens()):
        raise CommandFailed(
            Exit.EXISTS, f"There is a token {name} already; revoke it first: quorate token revoke {name}"
        )
    text = random_token(TOKEN_PREFIX)
    new_token = Token(
        name=name,
        user=user,
        scope=scope,
        sha256=token_hash(text),
        created_at=now // 10**9,
        expires_at=now // 10**9 + days * DAY,
    )
    try:
        distribute_secret(new_token.to_secret(0))
    except CommandFailed as failure:
        if not _is_stored(new_token):
            raise
        click.echo(failure.message, err=True)  # the token exists, and would be useless if it were not printed
    click.echo(
        f"The token {name}, for {days} day{'s' if days > 1 else ''}. Keep it now: it is not shown again.", err=True
    )
    sys.stderr.flush()
    click.echo(text)
    return 0


@token.command("list")
@reporting_errors
def list_() -> int:
    """List the tokens: name, user, scope, and the day on which each expires."""
    now = time.time()
    for stored_token in _fetch_tokens():
        expiry_date = time.strftime("%Y-%m-%d", time.localtime(stored_token.expires_at))
        click.echo(
            f"{stored_token.name:<24} {stored_token.user:<16} {stored_token.scope:<10} "
            f"{expiry_date}{'  (expired)' if stored_token.expires_at <= now else ''}"
        )
    return 0


@token.command()
@click.argument("name")
@reporting_errors
def revoke(name: str) -> int:
    """Revoke the token NAME, on all nodes."""
    names = [stored_token.name for stored_token in _fetch_tokens()]
    if name not in names:
        raise CommandFailed(
            Exit.NOSUCH, f"There is no token {name}" + (f"; there are {', '.join(names)}" if names else "")
        )
    distribute_secret(Secret(resource=TOKENS_RESOURCE, parameter=name, value=None, changed_at=0))
    click.echo(f"The token {name} is revoked", err=True)
    return 0


def _fetch_tokens() -> tuple[Token, ...]:
    # A request with an empty list of recipients is sent only to learn the local node's name.
    node = ask_peers(os.environ, peer_requests.AllSecrets(), ()).node
    answer = ask_peers(os.environ, peer_requests.AllSecrets(), (node,)).answers[node]
    if answer.problem:
        raise CommandFailed(Exit.ERROR, answer.problem)
    return tokens_of(decode_msgpack(answer.data, list[Secret]))


def _is_stored(new_token: Token) -> bool:
    try:
        return any(stored_token.sha256 == new_token.sha256 for stored_token in _fetch_tokens())
    except CommandFailed:
        return False

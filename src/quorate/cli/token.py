"""`quorate token`: create, list and revoke the tokens with which programs use the web console."""

from __future__ import annotations

import os
import sys
import time
from typing import get_args

import click

from quorate.host.web.access import random_token, token_hash
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages import peer_requests
from quorate.model.secrets import Secret
from quorate.model.state.console import DAY, TOKEN_NAME_PATTERN, TOKENS_RESOURCE, ApiToken, TokenScope, tokens_of
from quorate.tools.cluster.peer_requests import ask_peers
from quorate.tools.failure import CommandFailed, Exit

from .console import distribute_secret, require_local_user, with_config_and_error_handling
from .json_output import json_option, print_json

TOKEN_PREFIX = "qc_"


DAYS_MAX = 3650


@click.group()
def token() -> None:
    """Create, list and revoke the tokens with which programs access the console."""


@token.command()
@click.argument("name")
@click.option("--user", required=True, help="The program has the permissions of this user.")
@click.option(
    "--scope",
    type=click.Choice(get_args(TokenScope)),
    default="read",
    show_default=True,
    help="The highest level of access that the token grants.",
)
@click.option(
    "--days", type=click.IntRange(1, DAYS_MAX), default=90, show_default=True, help="For how long the token is valid."
)
@with_config_and_error_handling
def create(name: str, user: str, scope: TokenScope, days: int) -> int:
    """Create the token NAME and print it. It cannot be shown again.

    Programs send it as `Authorization: Bearer TOKEN`. The cluster keeps only a hash."""
    if not TOKEN_NAME_PATTERN.fullmatch(name):
        raise CommandFailed(
            Exit.USAGE, f"{name!r} cannot be the name of a token: up to 63 letters, digits, _ and - are allowed"
        )
    require_local_user(user)
    now_ns = time.time_ns()
    if any(stored_token.name == name and stored_token.expires_at > now_ns // 10**9 for stored_token in _fetch_tokens()):
        raise CommandFailed(
            Exit.EXISTS, f"There is a token {name} already; revoke it first: quorate token revoke {name}"
        )
    token_text = random_token(TOKEN_PREFIX)
    new_token = ApiToken(
        name=name,
        user=user,
        scope=scope,
        sha256=token_hash(token_text),
        created_at=now_ns // 10**9,
        expires_at=now_ns // 10**9 + days * DAY,
    )
    try:
        distribute_secret(new_token.to_secret(0))
    except CommandFailed as failure:
        if not _is_stored(new_token):
            raise
        click.echo(failure.message, err=True)  # The token was stored despite the error, so it must still be printed.
    click.echo(
        f"The token {name}, for {days} day{'s' if days > 1 else ''}. Keep it now: it is not shown again.", err=True
    )
    sys.stderr.flush()
    click.echo(token_text)
    return 0


@token.command("list")
@json_option
@with_config_and_error_handling
def list_(as_json: bool) -> int:
    """List the tokens: name, user, scope, and the day on which each expires."""
    now = time.time()
    if as_json:
        print_json({"tokens": [_token_document(stored_token, now) for stored_token in _fetch_tokens()]})
        return 0
    for stored_token in _fetch_tokens():
        expiry_date = time.strftime("%Y-%m-%d", time.localtime(stored_token.expires_at))
        click.echo(
            f"{stored_token.name:<24} {stored_token.user:<16} {stored_token.scope:<10} "
            f"{expiry_date}{'  (expired)' if stored_token.expires_at <= now else ''}"
        )
    return 0


@token.command()
@click.argument("name")
@with_config_and_error_handling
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


def _token_document(stored_token: ApiToken, now: float) -> dict[str, object]:
    """Return a token for `--json`, without its hash."""
    return {
        "name": stored_token.name,
        "user": stored_token.user,
        "scope": stored_token.scope,
        "created_at": stored_token.created_at,
        "expires_at": stored_token.expires_at,
        "expired": stored_token.expires_at <= now,
    }


def _fetch_tokens() -> tuple[ApiToken, ...]:
    # A request with an empty list of recipients is sent only to learn the local node's name.
    node = ask_peers(os.environ, peer_requests.ListSecretsRequest(), ()).node
    answer = ask_peers(os.environ, peer_requests.ListSecretsRequest(), (node,)).answers[node]
    if answer.problem:
        raise CommandFailed(Exit.ERROR, answer.problem)
    return tokens_of(decode_msgpack(answer.data, list[Secret]))


def _is_stored(new_token: ApiToken) -> bool:
    try:
        return any(stored_token.sha256 == new_token.sha256 for stored_token in _fetch_tokens())
    except CommandFailed:
        return False

"""`quorate claim`: acquire, show or release a claim, which is a named lock that at most one node holds.

Claims are kept in quorate's two-node key-value store. With a command, a helper process (the guardian) keeps the claim
while the command runs.
"""

from __future__ import annotations

import os
import shutil

import click
import msgspec

from quorate.model.store import requests
from quorate.model.words import in_words
from quorate.store.commands import holding, running
from quorate.store.commands.channel import JobFinished
from quorate.store.commands.guarding import GuardedClaim
from quorate.tools.command_line.progress import finish_progress
from quorate.tools.command_line.staging import with_error_reporting
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.store.client import StoreConnection, format_job, reply_error

from .json_output import json_option, print_json

_HELP_SETTINGS = {"help_option_names": ["-h", "--help"]}
NAME_LENGTH_MAX = 200


class _ClaimCommand(click.Command):
    """A click command that rejects `NAME -- COMMAND` if an empty shell variable has left out one of the two.

    Such a call would run nothing, and would acquire a claim that is never released.
    """

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        has_separator = "--" in args
        is_separator_last = args[-1:] == ["--"]
        remaining_args = super().parse_args(ctx, args)
        params = ctx.params
        if ctx.resilient_parsing or params["show"] or params["release"]:
            return remaining_args
        if params["command"][:1] == ("",) or (is_separator_last and not params["command"]):
            raise click.UsageError("the COMMAND after -- is empty", ctx)
        if (
            has_separator and not params["command"] and shutil.which(params["name"])
        ):  # otherwise `-- NAME` only ends the options
            raise click.UsageError(f"NAME is missing before --, and {params['name']} is a program", ctx)
        return remaining_args


@click.command(cls=_ClaimCommand, context_settings={**_HELP_SETTINGS, "ignore_unknown_options": False})
@click.argument("name")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
@click.option(
    "--wait",
    "wait_seconds",
    type=click.FloatRange(0),
    default=0.0,
    metavar="SECONDS",
    help="Wait this long for the claim.",
)
@click.option(
    "--for",
    "for_seconds",
    type=click.IntRange(5, 30 * 86400),
    metavar="SECONDS",
    help="The claim expires after this time. With a COMMAND it lasts at least this long, so that no node runs the command again meanwhile.",
)
@click.option("--release", is_flag=True, help="Release the claim.")
@click.option(
    "--force",
    is_flag=True,
    help="With --release: also if the other node has left with the claim. First make sure that its job has ended.",
)
@click.option("--show", is_flag=True, help="Only say which node has the claim.")
@click.option(
    "-q",
    "--quiet",
    is_flag=True,
    help="Say nothing if somebody else has the claim, unless it has outlived its command, or its node has left.",
)
@click.option(
    "-E",
    "--conflict-exit-code",
    type=click.IntRange(0, 255),
    default=1,
    metavar="NUMBER",
    help="The exit code if somebody else has the claim. Default: 1.",
)
@json_option
@with_error_reporting
def claim(
    *,
    name: str,
    command: tuple[str, ...],
    wait_seconds: float,
    for_seconds: int | None,
    release: bool,
    force: bool,
    show: bool,
    quiet: bool,
    conflict_exit_code: int,
    as_json: bool,
) -> int:
    """Claim NAME for this node: at most one node holds it. With a COMMAND (after --), run it, and keep the claim until
    it and all processes that it started have exited. On-demand daemons such as gpg-agent and ssh-agent do not count.

    Exit codes: 0 if this node holds the claim now, or held it already; 1 if another node or command holds it; 75 if
    this cannot be decided now. With a COMMAND: the exit code of the command, or 75 if the claim was lost and the
    command was killed.
    """
    if not name.strip() or len(name) > NAME_LENGTH_MAX or not name.isprintable():
        raise click.UsageError(f"NAME has 1 to {NAME_LENGTH_MAX} printable characters")
    if release + show + (bool(command) or for_seconds is not None) > 1:
        raise click.UsageError("--release and --show cannot be combined with each other, with --for or with a COMMAND")
    if force and not release:
        raise click.UsageError("--force needs --release")
    if as_json and not show:
        raise click.UsageError("--json needs --show")

    def report_conflict(owner: requests.ClaimStatus) -> int:
        if not quiet and not as_json:
            click.echo(f"{owner.node or 'no node'} has the claim {name}")
        if not as_json:
            _warn_of_leftovers(name, owner.job)
        if owner.is_stranded and not as_json:
            click.echo(f"warning: {in_words(requests.stranded_message(owner.node, [name]))}", err=True)
        return conflict_exit_code if owner.node else 1

    try:
        with StoreConnection(os.environ) as connection:
            if show:
                owner = _query_owner(connection, name)
                if as_json:
                    print_json(
                        {
                            "name": name,
                            "node": owner.node or None,
                            "held_here": owner.is_held_by_requester,
                            "job": msgspec.to_builtins(owner.job),
                        }
                    )
                if not owner.is_held_by_requester:
                    return report_conflict(owner)
                if not as_json:
                    click.echo(f"{owner.node} has the claim {name}")
                    if owner.job is not None:  # Scripts read the single line of standard output.
                        click.echo(format_job(name, owner.job), err=True)
                return 0
            if release:
                owner = holding.release(connection, name, is_forced=force)
                return report_conflict(owner) if owner.node else 0
            if not command:
                owner = holding.acquire(connection, name, ttl_ms=1000 * (for_seconds or 0), wait_seconds=wait_seconds)
                return 0 if owner.is_held_by_requester else report_conflict(owner)
            with running.GuardedCommand(connection, name, command) as job:
                owner = job.claim.acquire(wait_seconds=wait_seconds, keep_seconds=for_seconds or 0)
                if not owner.is_held_by_requester:
                    return report_conflict(owner)
                finish_progress()
                exit_code = _run_command(job, name, command[0])
    except KeyboardInterrupt:
        running.exit_by_interrupt()
    if job.is_interrupted:
        running.exit_by_interrupt()
    return exit_code


def _warn_of_leftovers(name: str, job: requests.ClaimJob | None) -> None:
    """Name the processes that hold a claim after its command has exited. Under cron, this sends a mail."""
    if job is not None and job.has_command_exited:
        click.echo(f"warning: {format_job(name, job)}", err=True)


def _query_owner(connection: StoreConnection, name: str) -> requests.ClaimStatus:
    answer = connection.send_request(requests.ListClaimsRequest(name))
    if not isinstance(answer, requests.ClaimList):
        raise reply_error(answer)
    return answer.claims[0] if answer.claims else requests.ClaimStatus(name, "", is_held_by_requester=False)


def _run_command(job: running.GuardedCommand, name: str, program: str) -> int:
    """Run the command, release the claim unless processes are left, and return the exit code."""
    result = job.run()
    exit_code: int = Exit.TEMPFAIL
    if result is None:
        click.echo(f"error: the guardian of the claim {name} was killed, and the command was ended", err=True)
    elif result.start_errno:
        click.echo(f"error: {program}: cannot be started: {os.strerror(result.start_errno)}", err=True)
        exit_code = Exit.NOT_INSTALLED
    elif result.is_claim_lost:
        click.echo(f"error: this node has lost the claim {name}, and the command was ended", err=True)
    else:
        exit_code = result.returncode if result.returncode >= 0 else 128 - result.returncode
    _release_claim(job.claim, name, result)
    if result is not None:
        _warn_of_leftovers(name, result.job)
    return exit_code


def _release_claim(guarded_claim: GuardedClaim, name: str, result: JobFinished | None) -> None:
    """Release a claim, and warn if that fails. A failure does not change the exit code, which is the command's."""

    def on_delay(error: CommandFailed) -> None:
        click.echo(
            f"The claim {name} cannot be given back yet: {error.message}. Trying for two minutes; Ctrl-C ends this",
            err=True,
        )

    try:
        guarded_claim.release(result, on_delay=on_delay)
    except (CommandFailed, KeyboardInterrupt) as error:
        detail = f": {error.message}" if isinstance(error, CommandFailed) else ""
        remedy = "Later" if result is None else "This is retried in the background. By hand"
        click.echo(
            f"warning: the claim {name} is not given back yet{detail}. {remedy}: quorate claim {name} --release",
            err=True,
        )

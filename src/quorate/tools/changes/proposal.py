"""The procedure that every change of the cluster-wide settings follows.

A command reads the settings that the nodes have agreed on (`AgreedSettings`) and builds the next ones. This module then
has all nodes check them, shows the difference, asks for confirmation, and proposes them to the manager.

Nothing changes before the last step, which is atomic: the manager replies when every member uses the new settings.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Concatenate, ParamSpec

import click
import msgspec

from quorate.model.files.authkey import AuthKeyError
from quorate.model.messages.peer_requests import CheckSettingsResult
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.agreed import AgreedSettings, describe_differences
from quorate.model.settings.effect import describe_change, no_quorum_reason
from quorate.model.settings.raw import SettingsChangeError
from quorate.model.settings.short_token import short_token_advice, shortest_token_ms
from quorate.model.words import in_words
from quorate.tools.cluster.clock_skew import CLOCK_SKEW_MS_MAX, CLOCK_SKEW_WARNING_MS, format_duration

from ..command_line.staging import config_option
from ..failure import CommandFailed, Exit
from .cluster import SettingsCheckReports, SettingsClient

_P = ParamSpec("_P")


class ChangeOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options that all commands that change settings accept."""

    yes: bool = False
    dry_run: bool = False
    force: bool = False


def settings_change_command(
    command: Callable[Concatenate[SettingsClient, ChangeOptions, _P], int],
) -> Callable[..., int]:
    """Decorate a command that changes settings: add the common options, connect to the cluster, and map errors to exit
    codes.
    """

    @click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
    @click.option("-n", "--dry-run", is_flag=True, help="Only show what would change.")
    @click.option(
        "--force",
        is_flag=True,
        help="Make the change even if the cluster loses quorum, or if an arbiter does not answer.",
    )
    @config_option
    @functools.wraps(command)
    def run(*arguments: Any, yes: bool, dry_run: bool, force: bool, config: str | None, **kwargs: Any) -> int:
        return run_reporting_errors(
            lambda: command(
                SettingsClient(config), ChangeOptions(yes=yes, dry_run=dry_run, force=force), *arguments, **kwargs
            )
        )

    return run


def run_reporting_errors(work: Callable[[], int]) -> int:
    """Run `work` and return its exit code. If it fails, print one line per reason on standard error and return the
    error's exit code.
    """
    try:
        return work()
    except SettingsError as error:
        reasons, code = [str(problem) for problem in error.problems], int(Exit.CONFIG)
    except SettingsChangeError as error:
        reasons, code = str(error).splitlines(), int(Exit.USAGE)
    except AuthKeyError as error:
        reasons, code = [str(error)], int(Exit.CONFIG)
    except CommandFailed as failure:
        reasons, code = failure.message.splitlines(), failure.code
    for reason in reasons:
        click.echo(f"error: {reason}", err=True)
    return code


def ask_confirmation(options: ChangeOptions, question: str) -> bool:
    if options.yes:
        return True
    if not sys.stdin.isatty():
        raise CommandFailed(
            Exit.USAGE, "there is no terminal to ask for confirmation, so nothing was changed; use --yes"
        )
    return click.confirm(question)


def propose_settings(
    cluster: SettingsClient,
    options: ChangeOptions,
    new_settings: AgreedSettings,
    *,
    warnings: Iterable[str] = (),
    before_change: Callable[[], None] | None = None,
    allow_edited_files: bool = False,
) -> bool:
    """Check and show `new_settings`, ask for confirmation, and apply them to the cluster.

    Return whether they were applied: False if nothing differs, after --dry-run, or if the user declines. Raises
    CommandFailed with the objections.

    `before_change` is called after the confirmation and before the change. `allow_edited_files` accepts quorate.toml
    files that were edited by hand, for a change that adopts such an edit.
    """
    current = cluster.shared_settings
    if new_settings.is_equivalent(current):
        click.echo("Nothing to change: the cluster has these settings.")
        return False
    check_warnings = check_proposal(cluster, new_settings, force=options.force, allow_edited_files=allow_edited_files)
    if options.dry_run or not options.yes:
        click.echo("Planned, and not done yet:")
    for line in describe_change(current, new_settings):
        click.echo(in_words(line))
    for warning in (*warnings, *check_warnings):
        click.echo(f"warning: {warning}", err=True)
    if options.dry_run or not ask_confirmation(options, "Change the cluster?"):
        return False
    if before_change is not None:
        before_change()
    nodes = cluster.change(new_settings, options.force).nodes
    click.echo(f"Active on {' and '.join(node.node for node in nodes if node.is_member)}.")
    return True


def check_proposal(
    cluster: SettingsClient, new_settings: AgreedSettings, *, force: bool, allow_edited_files: bool = False
) -> list[str]:
    """Have all online nodes check the proposed settings, and return the warnings. Raises CommandFailed with the
    objections.
    """
    current = cluster.shared_settings
    # The engine is the membership layer. All nodes must switch it together.
    if new_settings.engine != current.engine and (
        offline_nodes := [name for name in current.node_names if name not in cluster.online_nodes]
    ):
        raise CommandFailed(
            Exit.UNSAFE,
            f"{' '.join(offline_nodes)} is offline and would start with {current.engine}, on which no other node "
            "would hear it; start it first",
        )
    _check_quorum(current, new_settings, cluster.online_nodes, force)
    reports = cluster.check_settings_on_nodes(new_settings)
    objections = list(_objections(reports, None if allow_edited_files else current, new_settings.engine))
    objections += () if force else _unusable_arbiters(reports, new_settings)
    if objections:
        raise CommandFailed(Exit.CONFIG, "\n".join([*objections, "nothing was changed"]))
    return [*_new_advice(cluster.settings, current, new_settings), *_warnings(reports)]


def check_removable(cluster: SettingsClient, name: str) -> None:
    """Check that the cluster keeps quorum without the node `name`.

    A running node is stopped before it is removed, and only a partition with quorum can remove it. Raises CommandFailed
    if the other nodes would have no quorum.
    """
    quorum_problem = no_quorum_reason(cluster.shared_settings, [node for node in cluster.online_nodes if node != name])
    if quorum_problem:
        offline_names = " and ".join(
            node for node in cluster.shared_settings.node_names if node not in cluster.online_nodes
        )
        problem = f"without {name}, {in_words(quorum_problem)}: everything would stop, and {name} could not be removed"
        raise CommandFailed(Exit.QUORUM, f"{problem}; nothing was done; first start {offline_names}")


def _check_quorum(
    current: AgreedSettings, new_settings: AgreedSettings, online_nodes: Sequence[str], force: bool
) -> None:
    """Refuse a change that would lose quorum, unless `force` is set. New nodes are ignored, because they have no vote
    until they join.
    """
    current_ids = {node.id for node in current.nodes}
    without_new_nodes = msgspec.structs.replace(
        new_settings, nodes=tuple(node for node in new_settings.nodes if node.id in current_ids)
    )
    remaining_online = {new_settings.name_of(node.id) for node in current.nodes if node.name in online_nodes} - {None}
    quorum_problem = no_quorum_reason(without_new_nodes, {name for name in remaining_online if name})
    if quorum_problem and not force and not no_quorum_reason(current, online_nodes):
        raise CommandFailed(
            Exit.QUORUM,
            f"{in_words(quorum_problem)}, so everything would stop; start the offline nodes, or use --force",
        )


def _objections(reports: SettingsCheckReports, expected_file: AgreedSettings | None, engine: str) -> Iterator[str]:
    """Yield the objections to a change that follow from the nodes' reports.

    `expected_file` is what each node's quorate.toml should contain, or None to accept any content.
    """
    yield from (f"{name}: {problem}" for name, problem in reports.problems.items())
    for name, report in reports.by_node.items():
        yield from (f"{name}: {objection}" for objection in report.objections)
        if (skew_ms := _clock_skew_ms(report, reports)) > CLOCK_SKEW_MS_MAX:
            yield _format_clock_skew(name, skew_ms)
        file_differences = (
            ()
            # A file that merely has an older version of the agreed settings was not edited by hand.
            if expected_file is None or report.file_settings is None or report.is_file_outdated
            else describe_differences(expected_file.without_change_state, report.file_settings)
        )
        if file_differences:
            edits = "; ".join(map(in_words, file_differences))
            yield (
                f"{name}: its quorate.toml was edited by hand ({edits}); "
                f"first `quorate settings adopt {name}` or `quorate settings discard`"
            )
    yield from _key_mismatches({name: report.key_fingerprints for name, report in reports.by_node.items()}, engine)


def _new_advice(local_settings: Settings, current: AgreedSettings, new_settings: AgreedSettings) -> Iterator[str]:
    """Yield the advice against valid but unwise choices in the new settings. Advice that already applies to the current
    settings is left out.
    """
    old, new = current.apply_to(local_settings), new_settings.apply_to(local_settings)
    current_codes = {advice.code for advice in old.advice()}
    yield from (in_words(advice.problem) for advice in new.advice() if advice.code not in current_codes)
    if shortest_token_ms(new) < shortest_token_ms(old) and (token_advice := short_token_advice(new)):
        yield in_words(token_advice.problem)


def _unusable_arbiters(reports: SettingsCheckReports, new_settings: AgreedSettings) -> Iterator[str]:
    """Yield an objection for each voting arbiter (quorum tie-breaker) that a node cannot use."""
    for arbiter in (candidate for candidate in new_settings.arbiters if candidate.quorum_votes):
        problems = {
            name: report.arbiter_problems[arbiter.name]
            for name, report in reports.by_node.items()
            if report.arbiter_problems.get(arbiter.name)
        }
        if problems and len(problems) == len(reports.by_node):
            yield f"arbiter {arbiter.name} cannot be used by any node: {next(iter(problems.values()))}"
        else:
            for name, problem in problems.items():
                yield f"arbiter {arbiter.name} cannot be used by {name}, which could not rely on its vote: {problem}"


def _warnings(reports: SettingsCheckReports) -> Iterator[str]:
    for name, report in reports.by_node.items():
        yield from (f"{name}: {warning}" for warning in report.warnings)
        if (skew_ms := _clock_skew_ms(report, reports)) > CLOCK_SKEW_WARNING_MS:
            yield _format_clock_skew(name, skew_ms)


def _clock_skew_ms(report: CheckSettingsResult, reports: SettingsCheckReports) -> float:
    """Return a lower bound on the difference between a node's clock and ours.

    The node read its clock at an unknown moment between our request and its reply.
    """
    return max(report.wall_ms - reports.query_end_ms, reports.query_start_ms + report.took_ms - report.wall_ms, 0)


def _format_clock_skew(name: str, skew_ms: float) -> str:
    return f"{name}: its clock is {format_duration(skew_ms)} off; set it (`timedatectl set-ntp true`)"


def _key_mismatches(keys: Mapping[str, Sequence[str]], engine: str) -> Iterator[str]:
    """Yield an objection for each node that shares no authentication key with the first node. Every pair of nodes needs
    a common key.
    """
    fingerprints_by_node = {name: set(fingerprints) for name, fingerprints in keys.items() if fingerprints}
    first_node = next(iter(fingerprints_by_node), "")
    for name, fingerprints in fingerprints_by_node.items():
        if not fingerprints & fingerprints_by_node[first_node]:
            reload_hint = "" if engine == "corosync" else " and run `quorate key reload`"
            yield f"{name}: its key differs from that of {first_node}; copy the key file there{reload_hint}"

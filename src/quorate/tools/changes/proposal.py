"""The procedure that every change of the cluster-wide settings follows.

A command reads the settings that the nodes have agreed on (`Agreed`) and builds the next ones. This module then has all
nodes check them, shows the difference, asks for confirmation, and proposes them to the manager.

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
from quorate.model.messages.courier import Fitness
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.agreed import Agreed, differences
from quorate.model.settings.effect import lines, quorum_lost
from quorate.model.settings.raw import ChangeError
from quorate.model.words import in_words

from ..failure import CommandFailed, Exit
from ..staging import config_option
from ..when import CLOCK_MS_MAX, CLOCK_MS_WISE, time_words
from .cluster import Answers, ChangedCluster

_P = ParamSpec("_P")


class Wishes(msgspec.Struct, frozen=True, kw_only=True):
    """The options that all commands that change settings accept."""

    yes: bool = False
    dry_run: bool = False
    force: bool = False


def changing(command: Callable[Concatenate[ChangedCluster, Wishes, _P], int]) -> Callable[..., int]:
    """Decorate a command that changes settings: add the common options, connect to the cluster, and map errors to exit
    codes.
    """

    @click.option("-y", "--yes", is_flag=True, help="Do not ask.")
    @click.option("-n", "--dry-run", is_flag=True, help="Only show what would change.")
    @click.option(
        "--force",
        is_flag=True,
        help="Make the change even if the cluster loses quorum, or if an arbiter does not answer.",
    )
    @config_option
    @functools.wraps(command)
    def run(*arguments: Any, yes: bool, dry_run: bool, force: bool, config: str | None, **given: Any) -> int:  # noqa: ANN401
        return told(
            lambda: command(ChangedCluster(config), Wishes(yes=yes, dry_run=dry_run, force=force), *arguments, **given)
        )

    return run


def told(work: Callable[[], int]) -> int:
    """Run `work` and return its exit code. If it fails, print one line per reason on standard error and return the
    error's exit code.
    """
    try:
        return work()
    except SettingsError as error:
        reasons, code = [str(mistake) for mistake in error.mistakes], int(Exit.CONFIG)
    except ChangeError as error:
        reasons, code = str(error).splitlines(), int(Exit.USAGE)
    except AuthKeyError as error:
        reasons, code = [str(error)], int(Exit.CONFIG)
    except CommandFailed as failure:
        reasons, code = failure.message.splitlines(), failure.code
    for reason in reasons:
        click.echo(f"error: {reason}", err=True)
    return code


def confirmed(wishes: Wishes, question: str) -> bool:
    if wishes.yes:
        return True
    if not sys.stdin.isatty():
        raise CommandFailed(Exit.USAGE, "nobody can be asked here, so nothing was changed; --yes confirms it")
    return click.confirm(question)


def propose(
    cluster: ChangedCluster,
    wishes: Wishes,
    agreed: Agreed,
    *,
    warnings: Iterable[str] = (),
    before: Callable[[], None] | None = None,
    ignore_files: bool = False,
) -> bool:
    """Check and show the settings `agreed`, ask for confirmation, and apply them to the cluster.

    Return whether they were applied: False if nothing differs, after --dry-run, or if the user declines. Raises
    CommandFailed with the objections.

    `before` is called after the confirmation and before the change.

    `ignore_files` allows quorate.toml files that were edited by hand, for a change that adopts such an edit.
    """
    present = cluster.agreed
    if agreed.says_the_same(present):
        click.echo("Nothing to change: the cluster has these settings.")
        return False
    doubts = examine(cluster, agreed, force=wishes.force, ignore_files=ignore_files)
    for line in lines(present, agreed):
        click.echo(in_words(line))
    for warning in (*warnings, *doubts):
        click.echo(f"warning: {warning}", err=True)
    if wishes.dry_run or not confirmed(wishes, "Change the cluster?"):
        return False
    if before is not None:
        before()
    nodes = cluster.change(agreed, wishes.force).nodes
    click.echo(f"Active on {' and '.join(node.node for node in nodes if node.is_here)}.")
    return True


def examine(cluster: ChangedCluster, agreed: Agreed, *, force: bool, ignore_files: bool = False) -> list[str]:
    """Have all online nodes check the proposed settings, and return the warnings. Raises CommandFailed with the
    objections.
    """
    present = cluster.agreed
    if agreed.engine != present.engine and (away := [name for name in present.names if name not in cluster.here]):
        raise CommandFailed(
            Exit.UNSAFE,
            f"{' '.join(away)} is away and would start with {present.engine}, where nobody hears it; start it first",
        )
    _check_quorum(present, agreed, cluster.here, force)
    answers = cluster.answers(agreed)
    objections = list(_objections(answers, None if ignore_files else present, agreed.engine))
    objections += () if force else _useless(answers, agreed)
    if objections:
        raise CommandFailed(Exit.CONFIG, "\n".join([*objections, "nothing was changed"]))
    return [*_unwise(cluster.settings, present, agreed), *_warnings(answers)]


def check_removable(cluster: ChangedCluster, name: str) -> None:
    """Check that the cluster keeps quorum without the node `name`.

    A running node is stopped before it is removed, and only a partition with quorum can remove it. Raises CommandFailed
    if the other nodes would have no quorum.
    """
    lost = quorum_lost(cluster.agreed, [each for each in cluster.here if each != name])
    if lost:
        away = " and ".join(each for each in cluster.agreed.names if each not in cluster.here)
        problem = f"without {name}, {in_words(lost)}: everything would stop, and {name} could not be removed"
        raise CommandFailed(Exit.QUORUM, f"{problem}; nothing was done; first start {away}")


def _check_quorum(present: Agreed, agreed: Agreed, here: Sequence[str], force: bool) -> None:
    """Refuse a change that would lose quorum, unless `force` is set. New nodes are ignored, because they have no vote
    until they join.
    """
    known = {node.id for node in present.nodes}
    seated = msgspec.structs.replace(agreed, nodes=tuple(node for node in agreed.nodes if node.id in known))
    staying = {agreed.name_of(node.id) for node in present.nodes if node.name in here} - {None}
    lost = quorum_lost(seated, {name for name in staying if name})
    if lost and not force and not quorum_lost(present, here):
        raise CommandFailed(
            Exit.QUORUM, f"{in_words(lost)}, so everything would stop; start the nodes that are away, or use --force"
        )


def _objections(answers: Answers, present: Agreed | None, engine: str) -> Iterator[str]:
    """Yield the objections to a change that follow from the nodes' reports.

    `present` is what each node's quorate.toml should contain, or None to accept any content.
    """
    yield from (f"{name}: {problem}" for name, problem in answers.problems.items())
    for name, each in answers.found.items():
        yield from (f"{name}: {objection}" for objection in each.objections)
        if (apart := _apart_ms(each, answers)) > CLOCK_MS_MAX:
            yield _clock(name, apart)
        edited = () if present is None or each.file is None or each.is_behind else differences(present.bare, each.file)
        if edited:
            told = "; ".join(map(in_words, edited))
            yield (
                f"{name}: its quorate.toml was edited by hand ({told}); first `quorate settings adopt {name}` or `quorate settings discard`"
            )
    yield from _strange_keys({name: each.keys for name, each in answers.found.items()}, engine)


def _unwise(local: Settings, present: Agreed, agreed: Agreed) -> Iterator[str]:
    """Yield the advice against settings that are valid but unwise, if it did not already apply before the change."""
    known = {each.code for each in present.over(local).advice()}
    yield from (in_words(each.what) for each in agreed.over(local).advice() if each.code not in known)


def _useless(answers: Answers, agreed: Agreed) -> Iterator[str]:
    """Yield an objection for each voting arbiter (quorum tie-breaker) that a node cannot use."""
    for arbiter in (each for each in agreed.arbiters if each.weight):
        said = {
            name: each.arbiters[arbiter.name] for name, each in answers.found.items() if each.arbiters.get(arbiter.name)
        }
        if said and len(said) == len(answers.found):
            yield f"arbiter {arbiter.name} is of use to no node: {next(iter(said.values()))}"
        else:
            for name, problem in said.items():
                yield f"arbiter {arbiter.name} is of no use to {name}, which could not go on with its vote: {problem}"


def _warnings(answers: Answers) -> Iterator[str]:
    for name, each in answers.found.items():
        yield from (f"{name}: {warning}" for warning in each.warnings)
        if (apart := _apart_ms(each, answers)) > CLOCK_MS_WISE:
            yield _clock(name, apart)


def _apart_ms(found: Fitness, answers: Answers) -> float:
    """Return a lower bound on the difference between a node's clock and ours.

    The node read its clock at an unknown moment between our request and its reply.
    """
    return max(found.wall_ms - answers.ended, answers.began + found.took_ms - found.wall_ms, 0)


def _clock(name: str, apart_ms: float) -> str:
    return f"{name}: its clock is {time_words(apart_ms)} off; set it (`timedatectl set-ntp true`)"


def _strange_keys(keys: Mapping[str, Sequence[str]], engine: str) -> Iterator[str]:
    """Yield an objection for each node that shares no key with the first node. Every pair of nodes needs a common key."""
    known = {name: set(each) for name, each in keys.items() if each}
    first = next(iter(known), "")
    for name, each in known.items():
        if not each & known[first]:
            reload = "" if engine == "corosync" else " and run `quorate key reload`"
            yield f"{name}: it has another key than {first}; copy the key file there{reload}"

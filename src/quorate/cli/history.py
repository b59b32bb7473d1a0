"""The command `quorate history [list | show | diff | restore]`.

It shows, compares and restores earlier configurations. A fork is a configuration that a node had but the cluster did
not adopt.
"""

from __future__ import annotations

import json
import sys
import time
from contextlib import closing
from pathlib import Path

import click

from quorate.base.locations import config_path
from quorate.model.cib import Cib, CibError
from quorate.model.cib.document import CONFIGURATION_SECTIONS
from quorate.model.patterns import lazy_pattern
from quorate.model.settings import SettingsError
from quorate.model.state.history import DIRECTORY, FORK_NAME, LOST, Fork, TakeFork, decode_fork
from quorate.model.update import Updates
from quorate.tools.backends import open_backend
from quorate.tools.drills import read as read_drills
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.history import restore as restoring
from quorate.tools.history import text
from quorate.tools.history.book import ConfigurationHistory, Entry, forks_here, take_fork
from quorate.tools.history.difference import difference
from quorate.tools.invocation import Invocation, from_process
from quorate.tools.node_files import read_settings
from quorate.tools.peer_requests import ask_peers
from quorate.tools.staging import CONFIG_HELP, document, echo, is_agreed, show_change, told_plainly
from quorate.tools.when import parse_time

SHOWN_DEFAULT = 20
ERRAND_SECONDS = 15.0
_NUMBER = lazy_pattern(r"\d+(?:\.\d+)?~*")
_NOW = "now"
_HELP = {"help_option_names": ["-h", "--help"]}


class HistorySource:
    """Access to this node's history, and to the cluster if it runs here."""

    def __init__(self, config: str | None) -> None:
        self.call: Invocation = from_process("quorate", sys.argv[1:])
        try:
            settings = read_settings(config_path(config))
        except SettingsError as error:
            raise CommandFailed(Exit.CONFIG, str(error.mistakes[0])) from None
        self.call.environ = {**self.call.environ, "QUORATE_RUN": settings.run_dir}
        self.node = settings.node
        self.state = Path(settings.state_dir)
        self.book = ConfigurationHistory(self.state / DIRECTORY)

    def present(self) -> Cib:
        """Return the CIB of the running cluster, or the last one in this node's history if the cluster is not running."""
        try:
            return self.live()
        except CommandFailed as failure:
            if failure.code != Exit.DISCONNECT:
                raise
        latest = self.book.latest(1)
        if not latest:
            raise CommandFailed(Exit.NOINPUT, f"This node has kept no history yet ({self.state / DIRECTORY})")
        return latest[0].cib

    def live(self) -> Cib:
        with closing(open_backend(self.call)) as backend:
            return backend.cib()

    def entry(self, words: str) -> Entry:
        """Find an entry by number or time. Raises CommandFailed, with what is available, if there is no such entry."""
        number = _NUMBER.fullmatch(words)
        if number:
            found = self.book.numbered(words)
        else:
            try:
                found = self.book.as_of(parse_time(words, time.time()))
            except ValueError as error:
                told = f"{error}; or give an entry's number (`quorate history` lists them) or a fork's name"
                raise CommandFailed(Exit.USAGE, told) from None
        if found is not None:
            return found
        if not self.book.entries:
            raise CommandFailed(Exit.NOSUCH, f"This node has kept no history yet ({self.state / DIRECTORY})")
        oldest = self.book.entries[0]
        what = f"There is no entry {words}" if number else f"There is nothing as old as {words!r}"
        raise CommandFailed(
            Exit.NOSUCH,
            f"{what}; the history of this node begins at {text.stamp(oldest.at)} with entry {oldest.number or '-'}",
        )

    def fork(self, name: str) -> Fork:
        """Fetch a fork from this node or another one. Every node that has it marks it as seen."""
        wanted = TakeFork(name=name, by=self.call.environ.get("SUDO_USER", "root"))
        found = take_fork(self.state, wanted)
        others = self._holders(name)
        problem = ""
        if others or found is None:
            try:
                outcome = ask_peers(self.call.environ, wanted, others or None, seconds=ERRAND_SECONDS)
            except CommandFailed as failure:
                problem = f"; the other nodes cannot be asked: {failure.message}"
            else:
                for answer in outcome.answers.values():
                    found = found or (None if answer.problem else decode_fork(answer.data))
        if found is None:
            told = f"There is no fork {name}{problem}; `quorate history` lists those of this node, `crm_mon` names all that matter"
            raise CommandFailed(Exit.NOSUCH, told)
        return found

    def _holders(self, name: str) -> tuple[str, ...]:
        """Return the other nodes that report this fork in their node attributes."""
        try:
            states = self.live().status.iterchildren("node_state")
        except CommandFailed:
            return ()
        told = [
            (state.get("uname") or "", pair)
            for state in states
            for pair in state.iter("nvpair")
            if pair.get("name") == LOST
        ]
        return tuple(node for node, pair in told if node != self.node and name in (pair.get("value") or "").split())

    def document(self, words: str) -> Cib:
        """Return the CIB that `selector` names: "now", a fork, an entry's number or a time."""
        if words == _NOW:
            return self.present()
        return Cib.parse(self.fork(words).document) if FORK_NAME.fullmatch(words) else self.entry(words).cib


@click.group(context_settings=_HELP, invoke_without_command=True)
@click.option("--config", type=click.Path(dir_okay=False), help=CONFIG_HELP)
@click.option(
    "-n", "count", type=click.IntRange(1), default=SHOWN_DEFAULT, show_default=True, help="How many entries to show."
)
@click.option("-a", "--all", "everything", is_flag=True, help="Show all entries.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_context
@told_plainly
def history(context: click.Context, config: str | None, count: int, everything: bool, as_json: bool) -> int:
    """Show who changed the configuration, when, and with which command.

    It also works while the cluster is down. ENTRY is a number from the list, a time such as `yesterday 18:00` or `2 hours ago`, or the
    name of a fork."""
    context.obj = config
    if context.invoked_subcommand is not None:
        return 0
    place = HistorySource(config)
    if everything:
        place.book.read_all()
    entries = place.book.changes if everything else place.book.latest(count)
    forks = forks_here(place.state)
    if as_json:
        found = [
            {"name": fork.name, "at": fork.at, "lost": fork.note is not None, "seen": not fork.is_unseen}
            for fork in forks
        ]
        click.echo(json.dumps({"entries": [text.values(entry) for entry in entries], "forks": found}, indent=2))
    elif entries or forks:
        echo(text.timeline(entries, forks))
    else:
        click.echo("This node has kept no history yet")
    return 0


@history.command(context_settings=_HELP)
@click.argument("entry", nargs=-1, required=True)
@click.option(
    "--xml", "as_xml", is_flag=True, help="Print the whole configuration as XML, for cibadmin and crm_simulate."
)
@click.pass_obj
@told_plainly
def show(config: str | None, entry: tuple[str, ...], as_xml: bool) -> int:
    """Show what ENTRY changed.

    For a fork, the command shows the changes that the cluster does not have. This also ends the warning about the fork in crm_mon."""
    words = " ".join(entry)
    place = HistorySource(config)
    if as_xml:
        document(place.document(words).serialize(pretty=True))
        return 0
    if FORK_NAME.fullmatch(words):
        fork = place.fork(words)
        base = Cib.parse(fork.base) if fork.base else place.present()
        lines = difference(base, Cib.parse(fork.document))
        since = (
            "What was changed there and is not in the cluster"
            if fork.base
            else "It differs from the present configuration"
        )
        echo([f"{since}:", *lines] if lines else [f"{words} says the same as the present configuration"])
        return 0
    found = place.entry(words)
    echo([text.head(found), *(text.changes_of(found) or ["(nothing that can be shown)"])])
    return 0


@history.command(context_settings=_HELP)
@click.argument("old")
@click.argument("new", default=_NOW)
@click.pass_obj
@told_plainly
def diff(config: str | None, old: str, new: str) -> int:
    """Show what changed from entry OLD to entry NEW.

    Without NEW, OLD is compared with the present configuration. The exit code is 1 if there is a difference."""
    place = HistorySource(config)
    lines = difference(place.document(old), place.document(new))
    echo(lines or ["Both are the same"])
    return 1 if lines else 0


@history.command(context_settings=_HELP)
@click.argument("entry", nargs=-1, required=True)
@click.option(
    "--only",
    multiple=True,
    type=click.Choice([*CONFIGURATION_SECTIONS]),
    help="Restore only this section. You can use the option several times.",
)
@click.option("--whole", is_flag=True, help="For a fork: restore its whole configuration, not only its changes.")
@click.option("--dry-run", is_flag=True, help="Only show what would change.")
@click.option("-y", "--yes", "--force", "yes", is_flag=True, help="Do not ask.")
@click.pass_obj
@told_plainly
def restore(
    config: str | None, entry: tuple[str, ...], only: tuple[str, ...], whole: bool, dry_run: bool, yes: bool
) -> int:
    """Restore the configuration of ENTRY, or the changes of a fork.

    The command shows what would change and what the cluster would do. Then it asks you. The status, the votes and the list of nodes do not
    change."""
    words = " ".join(entry)
    try:
        place = HistorySource(config)
        if FORK_NAME.fullmatch(words):
            fork = place.fork(words)
            present, then = place.live(), Cib.parse(fork.document)
            if whole or only or not fork.base:
                target = restoring.as_it_was(present, then, only)
            else:
                target = restoring.with_changes_of(present, Cib.parse(fork.base), then)
        else:
            then = place.entry(words).cib
            present = place.live()
            target = restoring.as_it_was(present, then, only)
        found = restoring.staged(present, target, int(time.time()))
        if found is None:
            click.echo("Nothing to do: the configuration is like that already")
            return 0
        will = restoring.foreseen(found.result, place.call.now())
        show_change(found.lines, will)
        if dry_run:
            return 0
        if not yes and not is_agreed():
            return 1
        _commit(place, found.patch)
    except CibError as error:
        raise CommandFailed(Exit.DATAERR, f"{words} cannot be read: {error}") from None
    click.echo("Done")
    return 0


@history.command(context_settings=_HELP)
@click.pass_obj
@told_plainly
def drills(config: str | None) -> int:
    """List the failovers that were tested with `quorate drill`."""
    try:
        known = read_drills(HistorySource(config).state).drills
    except OSError as error:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"The record of drills cannot be read: {error.strerror}") from None
    echo([text.of_drill(each) for each in known] or ["No takeover was tried yet; `quorate drill SERVICE` does it"])
    return 0


@history.command(context_settings=_HELP)
@click.pass_obj
@told_plainly
def updates(config: str | None) -> int:
    """List the last runs of `quorate update`."""
    with closing(open_backend(HistorySource(config).call)) as backend:
        known = backend.status().updates or Updates()
    runs = [*known.earlier, *([known.run] if known.run is not None and known.run.is_agreed else [])]
    echo([line for run in runs for line in text.of_update(run)] or ["No update has run yet; `quorate update` does it"])
    return 0


def _commit(place: HistorySource, patch: bytes) -> None:
    backend = open_backend(place.call)
    try:
        backend.change("patch", xml=patch)
    except CommandFailed as failure:
        if failure.code in (Exit.OLD, Exit.DIGEST):
            told = (
                "The configuration was changed by somebody else meanwhile, so nothing was done; give the command again"
            )
            raise CommandFailed(Exit.OLD, told) from None
        raise
    finally:
        backend.close()

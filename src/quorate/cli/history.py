"""The command `quorate history [list | show | diff | restore]`.

It shows, compares and restores earlier configurations, which each node keeps in its state directory.

A *fork* is a configuration that one node had but the cluster did not adopt, for example one that was changed during a
network split. `fork.document` is its XML, and `fork.base`, if known, is the configuration from which it diverged. If a
fork contains changes that the cluster lacks, crm_mon warns until an administrator has viewed the fork, which marks it
as *seen*.
"""

from __future__ import annotations

import json
import sys
import time
from contextlib import closing
from pathlib import Path

import click

from quorate.base.local_time import local_now
from quorate.base.locations import config_path
from quorate.model.cib import Cib, CibError
from quorate.model.cib.document import CONFIGURATION_SECTIONS
from quorate.model.sentences import Sentence
from quorate.model.settings import SettingsError
from quorate.model.state.drills import Drill
from quorate.model.state.history import (
    DIRECTORY,
    FORK_NAME,
    LOST_FORKS_ATTRIBUTE,
    FetchForkRequest,
    ForkContents,
    decode_fork,
)
from quorate.model.text.patterns import lazy_pattern
from quorate.model.update import Updates
from quorate.model.words import in_words
from quorate.tools.backends import open_backend
from quorate.tools.cluster.drills import read_drill_record as read_drills
from quorate.tools.cluster.peer_requests import ask_peers
from quorate.tools.command_line.staging import (
    CONFIG_HELP,
    exit_code_unless_confirmed,
    print_document,
    print_lines,
    show_change,
    with_quorate_error_prefix,
)
from quorate.tools.command_line.times import parse_time
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.history import restore as restore_module
from quorate.tools.history import text
from quorate.tools.history.difference import format_difference
from quorate.tools.history.reader import ConfigurationHistory, HistoryEntry, local_forks, read_fork_and_mark_seen
from quorate.tools.invocation import Invocation, invocation_from_process
from quorate.tools.node.node_files import read_settings

from .json_output import json_option, print_json

DEFAULT_ENTRY_COUNT = 20
PEER_TIMEOUT_SECONDS = 15.0
_ENTRY_NUMBER_PATTERN = lazy_pattern(r"\d+(?:\.\d+)?~*")
_CURRENT_CIB_SELECTOR = "now"
_HELP_SETTINGS = {"help_option_names": ["-h", "--help"]}


class HistorySource:
    """Access to this node's history, and to the cluster if it runs here."""

    def __init__(self, config: str | None) -> None:
        self.invocation: Invocation = invocation_from_process("quorate", sys.argv[1:])
        try:
            settings = read_settings(config_path(config))
        except SettingsError as error:
            raise CommandFailed(Exit.CONFIG, str(error.problems[0])) from None
        self.invocation.environ = {**self.invocation.environ, "QUORATE_RUN": settings.run_dir}
        self.node = settings.node
        self.state_dir = Path(settings.state_dir)
        self.history = ConfigurationHistory(self.state_dir / DIRECTORY)

    def current_cib(self) -> Cib:
        """Return the CIB of the running cluster, or the last one in this node's history if the cluster is not running."""
        try:
            return self.live_cib()
        except CommandFailed as failure:
            if failure.code != Exit.DISCONNECT:
                raise
        latest = self.history.latest_changes(1)
        if not latest:
            raise CommandFailed(Exit.NOINPUT, f"This node has kept no history yet ({self.state_dir / DIRECTORY})")
        return latest[0].cib

    def live_cib(self) -> Cib:
        with closing(open_backend(self.invocation)) as backend:
            return backend.cib()

    def find_entry(self, selector: str) -> HistoryEntry:
        """Find an entry by number or time. Raises CommandFailed if there is no such entry."""
        number_match = _ENTRY_NUMBER_PATTERN.fullmatch(selector)
        if number_match:
            entry = self.history.find_by_number(selector)
        else:
            try:
                entry = self.history.entry_at_time(parse_time(selector, time.time()))
            except ValueError as error:
                message = f"{error}; or give an entry's number (`quorate history` lists them) or a fork's name"
                raise CommandFailed(Exit.USAGE, message) from None
        if entry is not None:
            return entry
        if not self.history.entries:
            raise CommandFailed(Exit.NOSUCH, f"This node has kept no history yet ({self.state_dir / DIRECTORY})")
        oldest = self.history.entries[0]
        problem = f"There is no entry {selector}" if number_match else f"There is nothing as old as {selector!r}"
        raise CommandFailed(
            Exit.NOSUCH,
            f"{problem}; the history of this node begins at {text.format_time(oldest.at)} with entry {oldest.number or '-'}",
        )

    def fetch_fork(self, name: str) -> ForkContents:
        """Fetch a fork from this node or another one. Every node that has it marks it as seen."""
        request = FetchForkRequest(name=name, reviewer=self.invocation.environ.get("SUDO_USER", "root"))
        fork = read_fork_and_mark_seen(self.state_dir, request)
        peers_with_fork = self._peers_with_fork(name)
        problem = ""
        if peers_with_fork or fork is None:
            try:
                outcome = ask_peers(
                    self.invocation.environ, request, peers_with_fork or None, timeout_seconds=PEER_TIMEOUT_SECONDS
                )
            except CommandFailed as failure:
                problem = f"; the other nodes cannot be asked: {failure.message}"
            else:
                for answer in outcome.answers.values():
                    fork = fork or (None if answer.problem else decode_fork(answer.data))
        if fork is None:
            message = f"There is no fork {name}{problem}; `quorate history` lists those of this node, `crm status` names the unmerged ones"
            raise CommandFailed(Exit.NOSUCH, message)
        return fork

    def _peers_with_fork(self, name: str) -> tuple[str, ...]:
        """Return the other nodes that report this fork in their node attributes."""
        try:
            states = self.live_cib().status.iterchildren("node_state")
        except CommandFailed:
            return ()
        fork_attributes = [
            (state.get("uname") or "", pair)
            for state in states
            for pair in state.iter("nvpair")
            if pair.get("name") == LOST_FORKS_ATTRIBUTE
        ]
        return tuple(
            node for node, pair in fork_attributes if node != self.node and name in (pair.get("value") or "").split()
        )

    def select_cib(self, selector: str) -> Cib:
        """Return the CIB that `selector` names: "now", a fork, an entry's number or a time."""
        if selector == _CURRENT_CIB_SELECTOR:
            return self.current_cib()
        return (
            Cib.parse(self.fetch_fork(selector).document)
            if FORK_NAME.fullmatch(selector)
            else self.find_entry(selector).cib
        )


@click.group(context_settings=_HELP_SETTINGS, invoke_without_command=True)
@click.option("--config", type=click.Path(dir_okay=False), help=CONFIG_HELP)
@click.option(
    "-n",
    "count",
    type=click.IntRange(1),
    default=DEFAULT_ENTRY_COUNT,
    show_default=True,
    help="How many entries to show.",
)
@click.option("-a", "--all", "everything", is_flag=True, help="Show all entries.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_context
@with_quorate_error_prefix
def history(context: click.Context, config: str | None, count: int, everything: bool, as_json: bool) -> int:
    """Show who changed the configuration, when, and with which command.

    It also works while the cluster is down. ENTRY is a number from the list, a time such as `yesterday 18:00` or `2 hours ago`, or the
    name of a fork."""
    context.obj = config
    if context.invoked_subcommand is not None:
        return 0
    source = HistorySource(config)
    if everything:
        source.history.read_all()
    entries = source.history.changes if everything else source.history.latest_changes(count)
    forks = local_forks(source.state_dir)
    if as_json:
        fork_dicts = [
            {"name": fork.name, "at": fork.at, "lost": fork.note is not None, "seen": not fork.is_unseen}
            for fork in forks
        ]
        click.echo(
            json.dumps({"entries": [text.entry_as_dict(entry) for entry in entries], "forks": fork_dicts}, indent=2)
        )
    elif entries or forks:
        print_lines(text.format_timeline(entries, forks))
    else:
        click.echo("This node has kept no history yet")
    return 0


@history.command(context_settings=_HELP_SETTINGS)
@click.argument("entry", nargs=-1, required=True)
@click.option(
    "--xml", "as_xml", is_flag=True, help="Print the whole configuration as XML, for cibadmin and crm_simulate."
)
@json_option
@click.pass_obj
@with_quorate_error_prefix
def show(config: str | None, entry: tuple[str, ...], as_xml: bool, as_json: bool) -> int:
    """Show what ENTRY changed.

    For a fork, the command shows the changes that the cluster does not have. This also ends the warning about the fork in crm_mon."""
    if as_xml and as_json:
        raise click.UsageError("--xml and --json exclude each other")
    selector = " ".join(entry)
    source = HistorySource(config)
    if as_xml:
        print_document(source.select_cib(selector).serialize(pretty=True))
        return 0
    if FORK_NAME.fullmatch(selector):
        fork = source.fetch_fork(selector)
        base = Cib.parse(fork.base) if fork.base else source.current_cib()
        lines = format_difference(base, Cib.parse(fork.document))
        if as_json:
            print_json({"fork": selector, "compared_with": "base" if fork.base else "now", "difference": lines})
            return 0
        heading = (
            "What this fork changed and is not in the cluster"
            if fork.base
            else "It differs from the present configuration"
        )
        print_lines([f"{heading}:", *lines] if lines else [f"{selector} says the same as the present configuration"])
        return 0
    history_entry = source.find_entry(selector)
    if as_json:
        print_json(text.entry_as_dict(history_entry))
        return 0
    print_lines(
        [
            text.format_heading(history_entry),
            *(text.format_entry_diff(history_entry) or ["(nothing that can be shown)"]),
        ]
    )
    return 0


@history.command(context_settings=_HELP_SETTINGS)
@click.argument("old")
@click.argument("new", default=_CURRENT_CIB_SELECTOR)
@json_option
@click.pass_obj
@with_quorate_error_prefix
def diff(config: str | None, old: str, new: str, as_json: bool) -> int:
    """Show what changed from entry OLD to entry NEW.

    Without NEW, OLD is compared with the present configuration. The exit code is 1 if there is a difference."""
    source = HistorySource(config)
    lines = format_difference(source.select_cib(old), source.select_cib(new))
    if as_json:
        print_json({"old": old, "new": new, "difference": lines})
    else:
        print_lines(lines or ["Both are the same"])
    return 1 if lines else 0


@history.command(context_settings=_HELP_SETTINGS)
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
@with_quorate_error_prefix
def restore(
    config: str | None, entry: tuple[str, ...], only: tuple[str, ...], whole: bool, dry_run: bool, yes: bool
) -> int:
    """Restore the configuration of ENTRY, or the changes of a fork.

    The command shows what would change and what the cluster would do. Then it asks you. The status, the votes and the list of nodes do not
    change."""
    selector = " ".join(entry)
    try:
        source = HistorySource(config)
        kept_notes: list[Sentence] = []
        if FORK_NAME.fullmatch(selector):
            fork = source.fetch_fork(selector)
            current_cib, old_cib = source.live_cib(), Cib.parse(fork.document)
            if whole or only or not fork.base:
                restored_cib = restore_module.with_past_configuration(current_cib, old_cib, only, kept_notes.append)
            else:
                restored_cib = restore_module.merge_fork(current_cib, Cib.parse(fork.base), old_cib, kept_notes.append)
        else:
            old_cib = source.find_entry(selector).cib
            current_cib = source.live_cib()
            restored_cib = restore_module.with_past_configuration(current_cib, old_cib, only, kept_notes.append)
        for note in kept_notes:
            source.invocation.print_error(f"NOTE: {in_words(note)}")
        staged_change = restore_module.stage_change(current_cib, restored_cib, local_now())
        if staged_change is None:
            click.echo("Nothing to do: the configuration is like that already")
            return 0
        planned_actions = restore_module.preview_actions(staged_change.new_cib, source.invocation.now())
        show_change(staged_change.diff_lines, planned_actions)
        if (exit_code := exit_code_unless_confirmed(dry_run=dry_run, yes=yes)) is not None:
            return exit_code
        _commit(source, staged_change.patch)
    except CibError as error:
        raise CommandFailed(Exit.DATAERR, f"{selector} cannot be read: {error}") from None
    click.echo("Done")
    return 0


@history.command(context_settings=_HELP_SETTINGS)
@json_option
@click.pass_obj
@with_quorate_error_prefix
def drills(config: str | None, as_json: bool) -> int:
    """List the failovers that were tested with `quorate drill`."""
    try:
        past_drills = read_drills(HistorySource(config).state_dir).drills
    except OSError as error:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"The record of drills cannot be read: {error.strerror}") from None
    if as_json:
        print_json({"drills": [_drill_document(drill) for drill in past_drills]})
        return 0
    print_lines(
        [text.format_drill(drill) for drill in past_drills]
        or ["No failover was tested yet; `quorate drill SERVICE` does it"]
    )
    return 0


@history.command(context_settings=_HELP_SETTINGS)
@json_option
@click.pass_obj
@with_quorate_error_prefix
def updates(config: str | None, as_json: bool) -> int:
    """List the last runs of `quorate update`."""
    with closing(open_backend(HistorySource(config).invocation)) as backend:
        update_history = backend.status().updates or Updates()
    runs = [
        *update_history.finished_runs,
        *([update_history.run] if update_history.run is not None and update_history.run.is_approved else []),
    ]
    if as_json:
        from quorate.analysis.update.text import to_json_values

        print_json({"updates": to_json_values(None, runs)["earlier"]})  # as in `quorate update status --json`
        return 0
    print_lines(
        [line for run in runs for line in text.format_update_run(run)]
        or ["No update has run yet; `quorate update` does it"]
    )
    return 0


def _drill_document(drill: Drill) -> dict[str, object]:
    """Return a drill for `--json`. The record has -1 for a duration that is not known."""
    steps = [
        {
            "kind": "return" if step.kind == "return" else "failover",
            "from": step.origin,
            "to": step.target,
            "predicted_ms": step.predicted_ms if step.predicted_ms >= 0 else None,
            "measured_ms": step.measured_ms if step.measured_ms >= 0 else None,
            "took_ms": step.took_ms if step.took_ms >= 0 else None,
        }
        for step in drill.steps
    ]
    return {
        "id": drill.id,
        "service": drill.service,
        "at": drill.at,
        "user": drill.user,
        "hard": drill.cuts_power,
        "outcome": drill.outcome or None,
        "steps": steps,
    }


def _commit(source: HistorySource, patch: bytes) -> None:
    backend = open_backend(source.invocation)
    try:
        backend.change("patch", xml=patch)
    except CommandFailed as failure:
        if failure.code in (Exit.OLD, Exit.DIGEST):
            message = (
                "The configuration was changed by somebody else meanwhile, so nothing was done; give the command again"
            )
            raise CommandFailed(Exit.OLD, message) from None
        raise
    finally:
        backend.close()

"""`quorate what-if`: re-enacts a recorded incident with another setting, and compares the outcomes.

An outcome says which nodes were fenced, which actions failed, and where the services run afterwards.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

import click
import msgspec

from quorate.analysis.replay.player import CheckpointError, Player
from quorate.analysis.replay.sources import covering, find
from quorate.analysis.replay.terminal import day, say
from quorate.analysis.whatif import changes
from quorate.analysis.whatif.reenactment import NEVER, CannotPlay, Needs, play
from quorate.analysis.whatif.script import Script, What, script
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.state import durations
from quorate.model.state.durations import Durations, Took
from quorate.simulation.services import plain
from quorate.tools.doctor import stored
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.history.incidents.entries import EntryKind, Fact
from quorate.tools.history.incidents.serving import Interruption, interruptions

from .explain import LAST, about
from .replay import own_recording


class IncidentOutcome(msgspec.Struct, frozen=True):
    """The outcome of a real or simulated incident."""

    fenced: tuple[str, ...]  # the fenced nodes, in order
    failed: frozenset[tuple[str, str, str]]  # (operation, primitive, node) of each failed action
    served: dict[str, str]  # primitive -> the node on which it runs after its outage; "" if none
    # primitive -> its minimum and maximum outage in ns; None: it has not recovered
    away: dict[str, tuple[int, int] | None]


def outcome(facts: Sequence[Fact], interruptions: Iterable[Interruption]) -> IncidentOutcome:
    served: dict[str, str] = {}
    away: dict[str, tuple[int, int] | None] = {}
    for each in interruptions:
        served[each.resource] = each.node
        before = away.get(each.resource, (0, 0))
        if each.until is None or before is None:
            away[each.resource] = None
        else:
            away[each.resource] = before[0] + each.until - each.noticed, before[1] + each.until - each.since
    return IncidentOutcome(
        fenced=tuple(dict.fromkeys(fact.node for fact in facts if fact.kind is EntryKind.FENCED)),
        failed=frozenset(
            (fact.operation, plain(fact.resource), fact.node)
            for fact in facts
            if fact.kind is EntryKind.FAILED and fact.operation != "monitor" and not fact.is_device
        ),
        served=served,
        away=away,
    )


def differences(then: IncidentOutcome, now: IncidentOutcome) -> Iterator[str]:
    """Describe the differences between the real outcome and the simulated one."""
    if then.fenced != now.fenced:
        yield f"{_names(then.fenced)} fenced, and in the simulator {_names(now.fenced)}"
    for operation, resource, node in sorted(then.failed ^ now.failed):
        where = "only in the simulator" if (operation, resource, node) in now.failed else "not in the simulator"
        yield f"{operation} of {resource} on {node} fails {where}"
    for resource in sorted(then.served.keys() | now.served.keys()):
        one, other = then.served.get(resource), now.served.get(resource)
        if one != other:
            yield f"{resource} {_place(one)}, and in the simulator it {_place(other)}"


def _names(nodes: Sequence[str]) -> str:
    return f"{', '.join(nodes)} {'was' if len(nodes) == 1 else 'were'}" if nodes else "nobody was"


def _place(node: str | None) -> str:
    return "was not touched" if node is None else f"came to run on {node}" if node else "stayed down"


def told(found: IncidentOutcome) -> tuple[str, str]:
    """Return the texts for the outages and for the fenced nodes."""
    parts = [f"{name} {_time(length)}" for name, length in found.away.items()]
    return ", ".join(parts) or "nothing", ", then ".join(found.fenced) or "none"


def _time(length: tuple[int, int] | None) -> str:
    """Format an outage in whole seconds. It can be a range, because a service may have died some time before its
    monitor noticed.
    """
    if length is None:
        return "until the end"
    least, most = (f"{ns / SECOND:.0f}" for ns in length)
    return f"{most} s" if least == most else f"{least} to {most} s"


MORE_NS = SECOND  # a timed-out action is assumed to have needed at least this much longer


class Row(msgspec.Struct, frozen=True):
    """A row of the result table: an option value, and the outcome with it."""

    value: str
    found: IncidentOutcome


def lines(path: Path, text: str, at: str, known: Durations | None = None) -> Iterator[str]:
    """Yield the lines of the command's output. Raises CommandFailed.

    `past_durations` has the durations of agent actions at other times.
    """
    found = find(path)
    teller, incident = about(found, at, None, None)
    film = covering(found.films[teller], incident.begins - 1)
    if film is None:
        raise CommandFailed(Exit.NOSUCH, f"the recording of {teller} begins in the midst of the incident")
    try:
        player = Player(film)
    except CheckpointError as error:
        raise CommandFailed(Exit.DATAERR, f"{film.name} cannot be played: {error}") from None
    for _ in player.steps(incident.begins - 1):
        pass
    if player.problem:
        raise CommandFailed(Exit.DATAERR, player.problem)
    what = script(incident, player.manager)
    variant = changes.varied(text, what.configuration, what.cib)
    needs = {key: _needs(what, key, known or {}) for key in what.cut_off}
    before = _played(what, needs)
    if different := list(differences(outcome(incident.facts, incident.interruptions), before)):
        raise CommandFailed(
            Exit.UNSATISFIED, f"the incident of {day(incident.begins)} cannot be re-enacted: {'; '.join(different)}"
        )
    yield f"The incident of {day(incident.begins)} was played again in the simulator, with the outcome that it had."
    yield ""
    other = msgspec.structs.replace(what, configuration=variant.configuration, cib=variant.cib)
    rows = [Row(f"{variant.was or 'default'} (was)", before)]
    after = _played(other, needs)
    at_worst = _played(other, dict.fromkeys(needs, NEVER)) if needs else after
    if told(after) == told(at_worst):
        rows.append(Row(variant.value, after))
    else:
        rows += [Row(f"{variant.value}, at best", after), Row(f"{variant.value}, at worst", at_worst)]
    yield from _table(variant.option, rows)
    for node, resource, operation in needs:
        took = needs[node, resource, operation] / SECOND
        yield f"{operation} of {resource} on {node} was cut off by its timeout. At best it needs {took:.0f} s, at worst it never ends."
    for deed in what.deeds:
        if deed.what is What.LOST:
            yield f"It is assumed that {deed.node} had lost its power. A node that is only cut off goes on serving until it is fenced."


def _needs(what: Script, key: tuple[str, str, str], known: Durations) -> int:
    """Return the shortest time that a timed-out action may have needed. That is its longest past duration, if that
    exceeds its timeout.
    """
    _, resource, operation = key
    before = known.get(durations.key(resource, operation), Took()).longest_ms * MILLISECOND
    return max(max(result.took for result in what.results[key]) + MORE_NS, before)


def _played(what: Script, needs: Needs) -> IncidentOutcome:
    try:
        facts = play(what, needs)
    except CannotPlay as error:
        raise CommandFailed(Exit.UNSATISFIED, f"the incident cannot be re-enacted: {error}") from None
    return outcome(facts, interruptions(facts))


def _table(option: str, rows: list[Row]) -> Iterator[str]:
    cells = [(option, "not served", "fenced"), *((row.value, *told(row.found)) for row in rows)]
    widths = [max(len(row[column]) for row in cells) for column in range(3)]
    for row in cells:
        yield "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
    yield ""


@click.command("what-if", context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("change", metavar="OPTION=VALUE")
@click.option("--incident", default=LAST, metavar="TIME", help="The incident at that time (default: the last one).")
@click.option("--recording", help="A report or a directory with recordings, instead of this node's.", metavar="PATH")
def what_if(change: str, incident: str, recording: str | None) -> None:
    """Show what another setting would have changed in an incident.

    OPTION is an option of the cluster (stonith-timeout=90s), of a resource (web.migration-threshold=1), or of an
    operation (pgsql.stop.timeout=40s). The incident is first simulated with the old setting. If that does not reproduce
    what happened, there is no answer.
    """
    path = own_recording(os.environ) if recording is None else Path(recording)
    say(lines(path, change, incident, stored.read_durations(path.parent) if recording is None else None))

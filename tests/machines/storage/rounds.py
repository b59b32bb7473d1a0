"""Run events one after another while the client writes, and collect the results."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

from .exports import Export
from .machines import Trouble
from .rights import Rights
from .stack import Stack
from .writes import Verdict

Say = Callable[[str], None]
Event = Callable[[], object]


@dataclass(frozen=True, slots=True, kw_only=True)
class Round:
    """What the client of one set saw during one event.

    `about` describes the set. `trouble` is the error message if the event did not complete.
    """

    name: str
    verdict: Verdict
    about: str = ""
    trouble: str = ""

    @property
    def title(self) -> str:
        return f"{self.name} ({self.about})" if self.about else self.name

    @property
    def is_good(self) -> bool:
        return self.verdict.is_good and not self.trouble


class Rounds:
    """Runs events, and collects their rounds in `found`."""

    def __init__(self, stack: Stack, say: Say) -> None:
        self.stack, self.say = stack, say
        self.found: list[Round] = []
        self._rights = Rights(stack.machines)

    def run_event(self, name: str, event: Event, stages: Mapping[Export, str] | None = None) -> None:
        """Run `event` while the client writes, and record a round for each set. `stages` gives the state of their
        disks.

        Raise `Trouble` after the first failed round. Later rounds would mean little, and a kept lab then still shows
        the cause.
        """
        self._rights.begin()
        trouble = ""
        try:
            event()
        except Trouble as error:
            trouble = str(error)
            self.say(f"{name}: {trouble}")
        rivals = self._rights.count()
        written = [export for export in self.stack.exports if export.is_written]
        with ThreadPoolExecutor() as pool:
            verdicts = list(pool.map(lambda export: export.verdict(), written))
        for export, verdict in zip(written, verdicts, strict=True):
            about = ", ".join(filter(None, (export.kind, (stages or {}).get(export))))
            result = Round(name=name, about=about, verdict=replace(verdict, rivals=rivals), trouble=trouble)
            self.found.append(result)
            self.say(f"{result.title}: {result.verdict}")
        if not all(round_.is_good for round_ in self.found):
            raise Trouble(f"the round `{name}` failed")


def totals(rounds: Sequence[Round]) -> list[str]:
    """Return one line for each kind of round."""
    lines = []
    for name in dict.fromkeys(round_.title for round_ in rounds):
        matching = [round_ for round_ in rounds if round_.title == name]
        good, pauses = sum(round_.is_good for round_ in matching), sorted(round_.verdict.pause for round_ in matching)
        lines.append(
            f"{name}: {good} of {len(matching)} without a lost write or an error; pause {pauses[0]:.1f} to {pauses[-1]:.1f} s"
        )
    return lines


def summary(rounds: Sequence[Round]) -> str:
    """Return the last line of a run: the totals of all rounds, and the longest pauses."""
    verdicts = [round_.verdict for round_ in rounds]
    longest = {
        name: max((round_.verdict.pause for round_ in rounds if round_.name == name), default=0.0)
        for name in ("port", "give back", "power")
    }
    pauses = ", ".join(f"{name} {pause:.1f} s" for name, pause in longest.items())
    lost, errors = sum(verdict.lost + verdict.torn for verdict in verdicts), sum(verdict.errors for verdict in verdicts)
    return (
        f"storage: {sum(verdict.writes for verdict in verdicts)} writes acknowledged, {lost} lost, {errors} errors; "
        f"longest pause: {pauses}"
    )

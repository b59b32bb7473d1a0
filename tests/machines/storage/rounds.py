"""Events under a client's writes, one after the other, and what they come to."""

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
    """What the client of one set has seen of an event. `about`: that set. `trouble`: what did not come to its end."""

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
    """`found`: all so far."""

    def __init__(self, stack: Stack, say: Say) -> None:
        self.stack, self.say = stack, say
        self.found: list[Round] = []
        self._rights = Rights(stack.machines)

    def watch(self, name: str, event: Event, stages: Mapping[Export, str] | None = None) -> None:
        """`event` while the client writes to all sets. `stages`: how their disks are. Raises Trouble after the first round that is not
        good: what came then would say little, and a laboratory that is kept shows why."""
        self._rights.begin()
        trouble = ""
        try:
            event()
        except Trouble as told:
            trouble = str(told)
            self.say(f"{name}: {trouble}")
        rivals = self._rights.count()
        written = [each for each in self.stack.exports if each.is_written]
        with ThreadPoolExecutor() as pool:
            verdicts = list(pool.map(lambda each: each.verdict(), written))
        for export, verdict in zip(written, verdicts, strict=True):
            about = ", ".join(filter(None, (export.kind, (stages or {}).get(export))))
            found = Round(name=name, about=about, verdict=replace(verdict, rivals=rivals), trouble=trouble)
            self.found.append(found)
            self.say(f"{found.title}: {found.verdict}")
        if not all(each.is_good for each in self.found):
            raise Trouble(f"the round `{name}` was not good")


def totals(rounds: Sequence[Round]) -> list[str]:
    """A line for each kind of round."""
    lines = []
    for name in dict.fromkeys(each.title for each in rounds):
        own = [each for each in rounds if each.title == name]
        good, pauses = sum(each.is_good for each in own), sorted(each.verdict.pause for each in own)
        lines.append(
            f"{name}: {good} of {len(own)} without a lost write or an error; pause {pauses[0]:.1f} to {pauses[-1]:.1f} s"
        )
    return lines


def summary(rounds: Sequence[Round]) -> str:
    """The line that ends a demonstration."""
    verdicts = [each.verdict for each in rounds]
    longest = {
        name: max((each.verdict.pause for each in rounds if each.name == name), default=0.0)
        for name in ("port", "give back", "power")
    }
    pauses = ", ".join(f"{name} {pause:.1f} s" for name, pause in longest.items())
    lost, errors = sum(each.lost + each.torn for each in verdicts), sum(each.errors for each in verdicts)
    return f"storage: {sum(each.writes for each in verdicts)} writes acknowledged, {lost} lost, {errors} errors; longest pause: {pauses}"

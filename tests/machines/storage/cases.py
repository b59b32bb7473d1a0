"""What the laboratory can show, each by its name. All begin with a cluster that has no set, or with one that was kept."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from .disks import REBUILT, STAGES, Disks
from .exports import SET, SHELF, Export, Volume
from .files import Files
from .machines import CONTROLLERS
from .mirrored import Mirrored
from .rounds import Event, Rounds
from .takeovers import STEPS, Takeovers

CUTS_IN_A_REBUILD = 5  # after more of them, it could be at its end


def begin(rounds: Rounds, *exports: Export) -> Takeovers:
    """The client writes to these sets, and they are at home."""
    takeovers = Takeovers(rounds.stack)
    for export in exports:
        export.make()
    for export in exports:
        export.begin()
        rounds.say(f"the client writes to {export.name} by {export.kind}")
    rounds.watch("at home", takeovers.home)
    return takeovers


def volume(rounds: Rounds, *, is_small: bool = True) -> Volume:
    return Volume(rounds.stack, SET, SHELF[:3], "lun", is_small=is_small)


def three(takeovers: Takeovers) -> list[tuple[str, Event]]:
    """A port fails, then the power; the sets are given back each time."""
    return [
        ("port", takeovers.port),
        ("give back", takeovers.give_back),
        ("power", takeovers.power),
        ("return", takeovers.back),
        ("give back", takeovers.give_back),
    ]


def twice(takeovers: Takeovers) -> list[tuple[str, Event]]:
    """Two takeovers of each kind. The second power cut is that of c2, which brings the sets home."""
    return [
        *three(takeovers),
        ("port", takeovers.port),
        ("power", partial(takeovers.power, "c2")),
        ("return", takeovers.back),
    ]


def demonstration(rounds: Rounds) -> None:
    for name, event in three(begin(rounds, volume(rounds, is_small=False))):
        rounds.watch(name, event)


def plain(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """The three takeovers `count` times, then once all that can happen in the midst of one. With `words`, only those of the latter that
    have one of them in their name, `count` times."""
    takeovers = begin(rounds, volume(rounds))
    for name, event in three(takeovers) * (0 if words else count):
        rounds.watch(name, event)
    for name, event in chosen(list(_mishaps(takeovers)), words) * (count if words else 1):
        rounds.watch(name, event)
        rounds.watch("at home", takeovers.home)


def chosen(events: Sequence[tuple[str, Event]], words: Sequence[str]) -> list[tuple[str, Event]]:
    return [(name, event) for name, event in events if not words or any(word in name for word in words)]


def _mishaps(takeovers: Takeovers) -> Iterator[tuple[str, Event]]:
    for step in STEPS:
        for victim in CONTROLLERS:
            yield f"power of {victim} when the set is {step}", partial(takeovers.power_at, step, victim)
    for seconds in (2, 10):  # before and after the others have noticed it
        yield f"frozen for {seconds} s", partial(takeovers.freeze, seconds)
    yield "frozen, and declared dead", takeovers.declared_dead
    yield "heartbeat cable", takeovers.heartbeat
    for first in CONTROLLERS:
        yield f"both off, {first} first", partial(takeovers.both, first)


def aged(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """The three takeovers, `count` times at each stage of the disks. The set goes on to the next stage after two takeovers of
    each kind. With the word `together`, three sets move at once, each at another stage."""
    exports = [volume(rounds)]
    if "together" in words:
        exports += [Volume(rounds.stack, "md41", SHELF[3:6], "mail"), Volume(rounds.stack, "md51", SHELF[6:9], "web")]
    takeovers = begin(rounds, *exports)
    disks = {export: Disks(rounds.stack, export) for export in exports}
    stages: dict[Export, str] = {}

    def go_on() -> None:
        stages.clear()
        for export in exports:
            while (stage := disks[export].go_on()) in stages.values():
                pass
            stages[export] = stage

    def checked(event: Event) -> None:
        event()
        for export in exports:
            disks[export].check(stages[export])

    for _ in range(-(-count // 2) * len(STAGES) // len(exports)):
        rounds.watch("disks change", go_on)
        for name, event in twice(takeovers):
            rounds.watch(name, partial(checked, event), stages)


def rebuilt(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Only the slowest takeover of `aged`, `count` times: the power is cut while a disk is being rebuilt."""
    export = volume(rounds)
    takeovers, disks = begin(rounds, export), Disks(rounds.stack, export)

    def rebuild_anew() -> None:
        while disks.go_on() != REBUILT:
            pass

    def cut() -> None:
        takeovers.power(export.node)
        disks.check(REBUILT)

    for number in range(count):
        if number % CUTS_IN_A_REBUILD == 0:
            rounds.watch("disks change", rebuild_anew)
        rounds.watch("power", cut, {export: REBUILT})
        rounds.watch("return", takeovers.back)


def files(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """The three takeovers of a set by NFS, `count` times, while the client has a file open and locked."""
    takeovers = begin(rounds, Files(rounds.stack))
    for name, event in twice(takeovers) * -(-count // 2):
        rounds.watch(name, event)


def cached(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """The mirror of a write cache is lost, and then a controller."""
    export = Mirrored(rounds.stack)
    takeovers = begin(rounds, export)
    events: list[tuple[str, Event]] = [
        (f"mirror lost, then power of {each}", partial(export.lost, each)) for each in CONTROLLERS
    ]
    for name, event in chosen(events, words) * (count if words else 1):
        export.await_cache()
        rounds.watch(name, event)
        rounds.watch("at home", takeovers.home)


Case = Callable[[Rounds, int, Sequence[str]], None]

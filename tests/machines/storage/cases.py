"""The basic test cases of the storage lab.

Each starts on a cluster without sets, or in a lab that an earlier run kept.
"""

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

POWER_CUTS_PER_REBUILD = 5  # after more power cuts than this, the rebuild might have finished


def start_writing(rounds: Rounds, *exports: Export) -> Takeovers:
    """Create the sets, start the client's writes, and bring all sets to their home controller."""
    takeovers = Takeovers(rounds.stack)
    for export in exports:
        export.make()
    for export in exports:
        export.begin()
        rounds.say(f"the client writes to {export.name} over {export.kind}")
    rounds.run_event("at home", takeovers.bring_home)
    return takeovers


def volume(rounds: Rounds, *, is_small: bool = True) -> Volume:
    """Return the default iSCSI set, on the first three disks of the shelf."""
    return Volume(rounds.stack, SET, SHELF[:3], "lun", is_small=is_small)


def basic_takeovers(takeovers: Takeovers) -> list[tuple[str, Event]]:
    """Return the events of a port failure and of a power cut, each followed by a giveback."""
    return [
        ("port", takeovers.fail_port),
        ("give back", takeovers.give_back),
        ("power", takeovers.cut_power),
        ("return", takeovers.wait_for_both),
        ("give back", takeovers.give_back),
    ]


def double_takeovers(takeovers: Takeovers) -> list[tuple[str, Event]]:
    """Return the events of two takeovers of each kind. The second power cut hits c2, which brings the sets home."""
    return [
        *basic_takeovers(takeovers),
        ("port", takeovers.fail_port),
        ("power", partial(takeovers.cut_power, "c2")),
        ("return", takeovers.wait_for_both),
    ]


def demonstration(rounds: Rounds) -> None:
    for name, event in basic_takeovers(start_writing(rounds, volume(rounds, is_small=False))):
        rounds.run_event(name, event)


def plain(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Run the three basic takeovers `count` times, then each edge case once.

    With `words`, run only the edge cases whose names contain one of them, `count` times.
    """
    takeovers = start_writing(rounds, volume(rounds))
    for name, event in basic_takeovers(takeovers) * (0 if words else count):
        rounds.run_event(name, event)
    for name, event in select_events(list(_edge_cases(takeovers)), words) * (count if words else 1):
        rounds.run_event(name, event)
        rounds.run_event("at home", takeovers.bring_home)


def select_events(events: Sequence[tuple[str, Event]], words: Sequence[str]) -> list[tuple[str, Event]]:
    """Return the events whose names contain one of `words`, or all events if there are no words."""
    return [(name, event) for name, event in events if not words or any(word in name for word in words)]


def _edge_cases(takeovers: Takeovers) -> Iterator[tuple[str, Event]]:
    """Yield the edge cases: power cuts during a takeover, freezes, a cut heartbeat cable, and the loss of both
    nodes.
    """
    for step in STEPS:
        for victim in CONTROLLERS:
            yield f"power of {victim} when the set is {step}", partial(takeovers.cut_power_at, step, victim)
    for seconds in (2, 10):  # c1 resumes before, or after, the others detect the freeze
        yield f"frozen for {seconds} s", partial(takeovers.freeze, seconds)
    yield "frozen, and declared dead", takeovers.freeze_and_declare_dead
    yield "heartbeat cable", takeovers.cut_heartbeat
    for first in CONTROLLERS:
        yield f"both off, {first} first", partial(takeovers.power_off_both, first)


def aged(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Run the three basic takeovers `count` times at each stage of a disk replacement.

    The set advances to the next stage after two takeovers of each kind. With the word `together`, three sets move at
    once, each at a different stage.
    """
    exports = [volume(rounds)]
    if "together" in words:
        exports += [Volume(rounds.stack, "md41", SHELF[3:6], "mail"), Volume(rounds.stack, "md51", SHELF[6:9], "web")]
    takeovers = start_writing(rounds, *exports)
    disks = {export: Disks(rounds.stack, export) for export in exports}
    stages: dict[Export, str] = {}

    def advance_stages() -> None:
        stages.clear()
        for export in exports:
            while (stage := disks[export].advance_stage()) in stages.values():
                pass
            stages[export] = stage

    def run_and_check(event: Event) -> None:
        event()
        for export in exports:
            disks[export].check(stages[export])

    for _ in range(-(-count // 2) * len(STAGES) // len(exports)):
        rounds.run_event("disks change", advance_stages)
        for name, event in double_takeovers(takeovers):
            rounds.run_event(name, partial(run_and_check, event), stages)


def rebuilt(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Run only the slowest takeover of `aged`, `count` times: a power cut while a disk is being rebuilt."""
    export = volume(rounds)
    takeovers, disks = start_writing(rounds, export), Disks(rounds.stack, export)

    def start_new_rebuild() -> None:
        while disks.advance_stage() != REBUILT:
            pass

    def cut_power() -> None:
        takeovers.cut_power(export.node)
        disks.check(REBUILT)

    for number in range(count):
        if number % POWER_CUTS_PER_REBUILD == 0:
            rounds.run_event("disks change", start_new_rebuild)
        rounds.run_event("power", cut_power, {export: REBUILT})
        rounds.run_event("return", takeovers.wait_for_both)


def files(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Run the three basic takeovers of an NFS set `count` times, while the client keeps a file open and locked."""
    takeovers = start_writing(rounds, Files(rounds.stack))
    for name, event in double_takeovers(takeovers) * -(-count // 2):
        rounds.run_event(name, event)


def cached(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Cut the mirror link of a write cache, and then the power of a controller."""
    export = Mirrored(rounds.stack)
    takeovers = start_writing(rounds, export)
    events: list[tuple[str, Event]] = [
        (f"mirror lost, then power of {controller}", partial(export.lose_mirror_then_power, controller))
        for controller in CONTROLLERS
    ]
    for name, event in select_events(events, words) * (count if words else 1):
        export.await_cache()
        rounds.run_event(name, event)
        rounds.run_event("at home", takeovers.bring_home)


Case = Callable[[Rounds, int, Sequence[str]], None]

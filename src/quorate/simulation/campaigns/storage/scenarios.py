"""What happens to the pair. Each act tells what it did; most of them have a second fault somewhere in what follows."""

from __future__ import annotations

from collections.abc import Callable

from quorate.core.volume_export.interface import Notice
from quorate.model.ids import SECOND

from .controller import Controller
from .run import Pair

ACTS: dict[str, Callable[[Pair], str]] = {}


def act(run: Callable[[Pair], str]) -> Callable[[Pair], str]:
    ACTS[run.__name__.replace("_", "-")] = run
    return run


def _fault(pair: Pair) -> str:
    """Plans a fault on one of the two controllers, at one of the steps to come."""
    if pair.luck.random() < 0.3:
        return "and nothing else"
    controller = pair.luck.choice(tuple(pair.controllers.values()))
    faults: dict[str, Callable[[], None]] = {
        "power": controller.power_off,
        "freeze": lambda: _freeze(pair, controller, pair.luck.randint(1, 15)),
        "keeper": controller.kill_keeper,
        "no-scheduler": lambda: pair.scheduler.go_away(pair.luck.randint(1, 40) * SECOND),
        "errors": lambda: setattr(controller, "failing", pair.luck.randint(1, 3)),
        "slow": lambda: setattr(controller, "slow_until", pair.world.now + 10 * SECOND),
        "cable": lambda: _cut(pair, controller),
        "between": lambda: _part(pair),
    }
    kind = pair.luck.choice(tuple(faults))

    def fail() -> None:
        if not pair.is_peace:
            pair.world.note("fault", f"{kind} {controller.name}")
            faults[kind]()

    return f"{kind} of {controller.name} {pair.at_some_step(fail)}"


def _freeze(pair: Pair, controller: Controller, seconds: int) -> None:
    if controller.answers:
        controller.freeze()
        pair.world.after(seconds * SECOND, controller.thaw)


def _cut(pair: Pair, controller: Controller) -> None:
    pair.client.cut.add(controller.name)
    pair.client.lose_sight(controller.name)


def _join(pair: Pair, controller: Controller) -> None:
    pair.client.cut.discard(controller.name)
    pair.client.see_again(controller.name)


def _part(pair: Pair) -> None:
    pair.controllers["c1"].kernel.wires["between"] = False


@act
def move(pair: Pair) -> str:
    """D3, and D4's second half."""
    pair.scheduler.home = pair.other.name
    return f"to {pair.scheduler.home}, {_fault(pair)}"


@act
def power(pair: Pair) -> str:
    """D2, or the other one dies; then D4: it comes back as the remote side."""
    controller = pair.luck.choice((pair.serving, pair.serving, pair.other))
    pair.scheduler.home = next(name for name in pair.controllers if name != controller.name)
    told = _fault(pair)
    controller.power_off()
    return f"of {controller.name} is cut, {told}"


@act
def port(pair: Pair) -> str:
    """D3 because the client's cable to the serving controller is out."""
    controller = pair.serving
    _cut(pair, controller)
    pair.scheduler.home = pair.other.name
    return f"of {controller.name} is cut, {_fault(pair)}"


@act
def freeze(pair: Pair) -> str:
    controller, seconds = pair.luck.choice(tuple(pair.controllers.values())), pair.luck.randint(1, 30)
    if pair.luck.random() < 0.5:
        pair.scheduler.home = pair.other.name
    told = _fault(pair)
    _freeze(pair, controller, seconds)
    return f"{controller.name} stands still for {seconds} s, {told}"


@act
def called_off(pair: Pair) -> str:
    """The serving controller is lost for a moment: the other one hears that the set will move, and it does not."""
    near, far = pair.serving, pair.other
    far.ask(
        "notify",
        lambda code: None,
        notice=Notice(is_before=True, operation="demote", nodes=(near.name,)),
        successor=far.name,
    )
    pair.world.run_until(pair.world.now + 15 * SECOND)
    return f"{near.name} keeps the set"


@act
def long_hold(pair: Pair) -> str:
    """A move is begun, nobody goes on with it, and clients lose the controller that has given way, and find it again."""
    former, seconds = pair.serving, pair.luck.randint(8, 14)
    pair.scheduler.home = pair.other.name
    loses_keeper = pair.luck.random() < 0.4

    def trouble() -> None:
        pair.scheduler.go_away(pair.luck.choice((16, 18, 20, 30) if loses_keeper else (10, 12, 14, 30)) * SECOND)
        pair.world.after(SECOND, lambda: _cut(pair, former))  # by then it holds a request of each block
        pair.world.after((seconds + 1) * SECOND, lambda: _join(pair, former))
        if loses_keeper:
            pair.world.after(3 * SECOND, lambda: former.kill_keeper(is_guarded=False))

    pair.after_step("stop-set", trouble)
    pair.world.run_until(pair.world.now + (seconds + 10) * SECOND)
    return f"the port of {former.name} is out for {seconds} s{', and its keeper is dead' if loses_keeper else ''}"


@act
def still_hold(pair: Pair) -> str:
    """The controller that has given way stands still, long enough to lose its disks, not always its clients. Nobody is fenced. What it was
    asked last, to send on what waits, it does when it wakes."""
    pair.scheduler.fences = False
    former, seconds = pair.serving, pair.luck.randint(4, 12)
    step = pair.luck.choice(("stop-set", "post-promote"))
    pair.scheduler.home = pair.other.name

    def trouble() -> None:
        _freeze(pair, former, seconds)
        if step == "stop-set":
            pair.after_step("promote", lambda: pair.scheduler.go_away(30 * SECOND))

    pair.after_step(step, trouble)
    pair.world.run_until(pair.world.now + 25 * SECOND)
    return f"{former.name} stands still for {seconds} s at {step}"


@act
def far_path(pair: Pair) -> str:
    """Clients write through the remote side, which then stands still with what they sent; they go on by the other, and it wakes."""
    pair.scheduler.fences = False
    near, far = pair.serving, pair.other
    _cut(pair, near)
    after, seconds = pair.luck.randint(12, 16), pair.luck.randint(8, 16)

    def trouble() -> None:
        _freeze(pair, far, seconds)
        pair.world.after(SECOND, lambda: _join(pair, near))  # until then all is sent to the far one

    pair.world.after(after * SECOND, trouble)
    pair.world.run_until(pair.world.now + (after + seconds) * SECOND)
    return f"{far.name} stands still for {seconds} s"


@act
def between(pair: Pair) -> str:
    """The cable between the controllers, not the cluster's others."""
    _part(pair)
    if pair.luck.random() < 0.5:
        pair.scheduler.home = pair.other.name
    return f"cut, {_fault(pair)}"


@act
def keeper(pair: Pair) -> str:
    controller = pair.luck.choice(tuple(pair.controllers.values()))
    controller.kill_keeper()
    return f"of {controller.name} is killed"


@act
def mirror(pair: Pair) -> str:
    """The journal has one copy; a second fault in the same seconds is more than it promises to survive."""
    pair.shelf.copies = 1
    return "one copy"

"""Daily-campaign scenarios for `quorate update` (a rolling update): with a bad package, with a leader that dies, and
with other faults.

They are long, so they are drawn only when they are requested: `quorate simulate --daily --acts update,bad-update`. Each
returns a description of what it did, or "" if it could not run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Literal

from quorate.core.update.telling import cause_of
from quorate.core.update.updater import Task
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.update import AT_REST, OF_ONE, Options, Turn, UpdateRun, UpdateStep
from quorate.model.words import in_words
from quorate.simulation import idle
from quorate.simulation.ground_truth import DISK_DELAY_NS
from quorate.simulation.updaters import SimulatedUpdater, updates_of

from . import scenarios
from .run import ANSWER_NS, Day
from .scenarios import Act
from .strangers import _alone
from .update_checks import Patching

LOOK_NS = 100 * MILLISECOND
TIMEOUT_S, WATCH_S = 150, 25  # A start may take most of a minute, and a monitor runs within 20 s.
SLOW_DISK_NS = (500 * MILLISECOND, 900 * MILLISECOND)
RUN_NS = 1800 * SECOND
STEPS = (UpdateStep.FETCHING, UpdateStep.WAITING, *OF_ONE, UpdateStep.FINISHING)
TROUBLES = ("restart-manager", "restart-engine", "power", "service-dies")


class Update:
    """One update run on a day's cluster, as its administrator sees it."""

    def __init__(self, day: Day, patching: Patching) -> None:
        self.day, self.patching = day, patching
        self.id = day.cluster.new_request("run")[1]
        self.updaters = {
            name: SimulatedUpdater(day.cluster, place, patching) for name, place in day.cluster.places.items()
        }

    def run(self) -> UpdateRun | None:
        updates = updates_of(self.day.cluster)
        runs = (updates.run, *updates.earlier) if updates is not None else ()
        return next((run for run in runs if run is not None and run.id == self.id), None)

    def until(self, is_so: Callable[[UpdateRun], bool]) -> UpdateRun:
        """Wait until `condition` holds, the run is over, or it waits for an operator. It is a violation if none of
        these happens.
        """
        day, end = self.day, self.day.world.now + RUN_NS
        while (run := self.run()) is None or not (
            is_so(run) or run.step in (*AT_REST, UpdateStep.DONE, UpdateStep.ABANDONED)
        ):
            if day.world.now > end:
                day.must(
                    "an update was begun",
                    f"it stands at {run.step.value if run else 'nothing'} for ever",
                    "update-hangs",
                )
            day.world.run_until(day.world.now + LOOK_NS)
        return run

    def end(self) -> UpdateRun:
        return self.until(lambda run: False)

    def wish(
        self, verb: Literal["plan", "begin", "resume", "abandon"], turns: tuple[Turn, ...] = (), *, twice: bool = False
    ) -> int:
        """Send an update request, and return how many were accepted.

        With `twice`, a second administrator sends the same request on another node at the same moment.
        """
        day, answers = self.day, list[protocol.Answer]()
        nodes = [name for name in day.names if day.has_joined(name)][: 1 + twice]
        for node in nodes:
            serial, key = day.cluster.new_request("update")
            options = Options(timeout_s=TIMEOUT_S, watch_s=WATCH_S, check=("check",))
            asked = protocol.UpdateChange(
                serial=serial, request=key, verb=verb, run=self.id, turns=turns, options=options
            )
            day.cluster.ask(node, asked, answers.append)
        end = day.world.now + ANSWER_NS
        while len(answers) < len(nodes) and day.world.now < end:
            day.world.run_until(day.world.now + LOOK_NS)
        day.world.note("admin", f"update {verb}: {[getattr(answer, 'message', '') for answer in answers]}")
        return sum(not getattr(answer, "rc", 1) for answer in answers)

    def begin(self, trials: tuple[str, ...] = ()) -> bool:
        """Plan and start an update, with `trials` on the first node. Return whether it started."""
        names = self.day.luck.sample(list(self.updaters), len(self.updaters))
        turns = tuple(Turn(node=name, trials=trials if name == names[0] else ()) for name in names)
        accepted = self.wish("plan", turns, twice=True)
        if accepted > 1:
            self.day.must("two administrators began an update at once", "both were told yes", "two-updates")
        return (
            bool(accepted)
            and self.until(lambda run: run.step is UpdateStep.PLANNED).step is UpdateStep.PLANNED
            and bool(self.wish("begin", turns))
        )

    def mend(self) -> None:
        """Repair everything that is wrong, as far as an administrator can."""
        day, patching = self.day, self.patching
        patching.fails, patching.breaks, patching.slow_ns = set(), "", 0
        scenarios.heal(day)
        end = day.world.now + RUN_NS
        while (
            any(each.task is not None for each in self.updaters.values() if each.updater is not None)
            and day.world.now < end
        ):
            day.wait(1_000, 1_000)
            for place in day.cluster.places.values():
                place.boot()
        day.wait(30_000, 30_000)
        for place in day.cluster.places.values():
            place.boot()
            place.start_software()
        day.wait(10_000, 10_000)
        day.rests(120 * SECOND)
        day.crm("resource cleanup")
        day.rests(120 * SECOND)
        patching.is_doubted = False

    def see_through(self) -> UpdateRun:
        """Drive an update to its end. After each stop, repair everything and then resume the run or give up."""
        run = self.end()
        for _ in range(3):
            if run.step not in AT_REST:
                break
            self.day.world.note("admin", f"the update has stopped: {in_words(cause_of(run))}")
            self.mend()
            if self.day.luck.random() < 0.25 or not self.wish("resume"):
                break
            run = self.end()
        return run


@contextmanager
def _updating(day: Day) -> Iterator[Update]:
    """Provide an update for the block. Afterwards, end the run and check that it has left a node that the user put in
    standby as it was.
    """
    patching = Patching(day, reboots=day.luck.random() < 0.6)
    update = Update(day, patching)
    day.crm("resource cleanup")
    resting = day.luck.choice(day.names) if len(day.names) > 2 and day.luck.random() < 0.2 else ""
    if resting:
        day.crm(f"node standby {resting}")
    day.rests(120 * SECOND)
    day.cluster.observers.append(patching)
    yield update
    for _ in range(5):
        updates = updates_of(day.cluster)
        if updates is not None and updates.run is None:
            break
        update.mend()
        patching.unchecked.clear()  # The administrator accepts the node as it is.
        update.wish("abandon")
        day.wait(5_000, 5_000)
    else:
        day.must("an update was abandoned", "it is not over", "update-left")
    day.cluster.observers.remove(patching)
    for updater in update.updaters.values():
        updater.end()
    if (
        resting
        and day.rests(120 * SECOND)
        and day.cluster.nodes[resting].machine.services.keys() - {"power"}
        and day.has_joined(resting)
    ):
        day.must(f"{resting} was in standby before an update", "it runs services after it", "standby-lost")
    if resting:
        day.crm(f"node online {resting}")


def _must_be_complete(update: Update, run: UpdateRun) -> None:
    if run.step is UpdateStep.DONE and (left := set(update.updaters) - update.patching.installed):
        update.day.must("an update is done", f"{' '.join(sorted(left))} has not installed", "update-incomplete")


def update(day: Day) -> str:
    """Update without faults, possibly with slow disks. The run may still stop before a node whose services cannot run
    elsewhere.
    """
    if not day.is_well():
        return ""
    with _updating(day) as each:
        delay_ns = day.luck.choice((DISK_DELAY_NS, SLOW_DISK_NS))
        for node in day.cluster.nodes.values():
            node.machine.disk.delay_ns = delay_ns
        if not each.begin(tuple(_alone(day)[:1])):
            return ""
        run = each.end()
        if run.step is not UpdateStep.DONE and (
            len(each.patching.patched) > sum(turn.is_done for turn in run.turns) or run.emptied
        ):
            day.must("an update met no trouble", f"it stopped: {in_words(cause_of(run))}", "update-stops")
        _must_be_complete(each, run)
        for node in day.cluster.nodes.values():
            node.machine.disk.delay_ns = DISK_DELAY_NS
    return f"the nodes are updated: {run.step.value}"


def bad_update(day: Day) -> str:
    """Update with a package that fails, hangs or breaks a service, or with a check that fails. Only one node may be
    affected.
    """
    if not day.is_well():
        return ""
    with _updating(day) as each:
        patching = each.patching
        service = day.luck.choice(_alone(day) or [""])
        what = day.luck.choice(
            ("install", "confirm", "check", "verify", "slow", *(("service",) * 3 if service else ()))
        )
        if what == "service":
            patching.breaks = service
        elif what == "slow":
            patching.slow_ns = (TIMEOUT_S + 60) * SECOND
        else:
            patching.fails = {Task(what)}
        if not each.begin((service,) if service else ()):
            return ""
        first = each.until(lambda run: run.step is UpdateStep.INSTALLING).node
        patching.is_doubted |= what == "slow" and bool(each.until(lambda run: bool(patching.patched)))
        run = each.until(lambda run: run.step is UpdateStep.WATCHING)
        if what == "service" and first in day.cluster.owners(service) and run.step is UpdateStep.WATCHING:
            patching.is_doubted = True
        run = each.end()
        day.wait(20_000, 90_000)
        if patching.is_doubted and (run.step is not UpdateStep.STOPPED or len(patching.patched) > 1):
            day.must(
                f"the {what} of {first} went wrong",
                f"the run is {run.step.value} with {patching.patched}",
                "bad-spreads",
            )
        _must_be_complete(each, each.see_through())
    return f"the nodes are updated, and the {what} goes wrong"


def _troubled(day: Day, trouble: Callable[[Update, UpdateRun], str]) -> str:
    if not day.is_well():
        return ""
    with _updating(day) as each:
        if not each.begin(tuple(_alone(day)[:1])):
            return ""
        step, passed = day.luck.choice(STEPS), day.luck.randrange(len(day.names))
        run = each.until(
            lambda run: (
                run.step is step and (step is UpdateStep.FETCHING or sum(turn.is_done for turn in run.turns) >= passed)
            )
        )
        day.wait(0, 12_000 if step is UpdateStep.INSTALLING else 1_200)
        told = trouble(each, run)
        ended = each.see_through()
        _must_be_complete(each, ended)
        day.outcome.acts[f"update-hit-{run.step.value}"] += 1
    return f"the nodes are updated; in the step {run.step.value}: {told}; {ended.step.value}"


def update_leader_dies(day: Day) -> str:
    def dies(each: Update, run: UpdateRun) -> str:
        dc = idle.dc_of(day.cluster)
        if dc is not None:
            scenarios.lose_power(day, dc.configuration.node, 3, 25)
        return "the DC loses power"

    return _troubled(day, dies)


def update_among_troubles(day: Day) -> str:
    def trouble(each: Update, run: UpdateRun) -> str:
        node = run.node or day.luck.choice(day.names)
        what = day.luck.choice(("node", "node", "all", "cut", "updater", "replace", "abandon", "other", "other"))
        if what in ("node", "all"):
            for name in [node] if what == "node" else day.names:
                scenarios.lose_power(day, name, 3, 25)
        elif what == "cut":
            scenarios.cut_off(day, day.luck.choice(day.names))
            day.world.after(day.luck.randint(2, 30) * SECOND, lambda: scenarios.heal(day))
        elif what == "updater":
            each.updaters[node].kill()
        elif what == "replace":
            _replace_configuration(day)
        elif what == "abandon":
            each.wish("abandon")
        else:
            return scenarios.ACTS[day.luck.choice(TROUBLES)](day)
        return f"{what} ({node})"

    return _troubled(day, trouble)


def _replace_configuration(day: Day) -> None:
    """Replace the configuration with a copy of itself, as restoring a backup does."""
    node = day.pick(joined=True)
    answers: list[protocol.Answer] = []
    if node is not None:
        day.cluster.ask(
            node,
            protocol.CibQuery(serial=day.cluster.new_request("backup")[0], section="configuration"),
            answers.append,
        )
    if node is not None and answers and isinstance(xml := getattr(answers[0], "data", None), bytes):
        serial, key = day.cluster.new_request("restore")
        day.cluster.ask(
            node, protocol.CibChange(serial=serial, request=key, kind="replace", section="configuration", xml=xml)
        )


def reboots_at_once(day: Day) -> str:
    """Make all nodes request a reboot in the same second, as after an automatic update."""
    if not day.is_well():
        return ""
    with _updating(day) as each:
        day.wait(1_000, 1_000)
        boots = {name: day.cluster.places[name].machine.boot for name in day.names}
        for name in day.names:
            if (updater := each.updaters[name].updater) is not None:
                updater.wants_reboot = True
        end = day.world.now + RUN_NS
        while left := [
            name
            for name, boot in boots.items()
            if day.cluster.places[name].machine.boot == boot or not day.has_joined(name)
        ]:
            if day.world.now > end:
                day.must("all nodes wanted to reboot", f"{' '.join(left)} never did", "reboot-hangs")
            day.wait(500, 500)
        day.rests(120 * SECOND)
        day.wait(3_000, 3_000)
    return "all nodes want to reboot at once"


ACTS: dict[str, Act] = {
    "update": update,
    "bad-update": bad_update,
    "update-leader-dies": update_leader_dies,
    "update-among-troubles": update_among_troubles,
    "reboots-at-once": reboots_at_once,
}

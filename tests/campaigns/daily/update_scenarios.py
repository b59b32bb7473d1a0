"""Simulation scenarios for `quorate update` (a rolling update): with a bad package, with a DC that dies, and with other
faults.

A *run* is one update of the whole cluster, and a *turn* is one node's part in it. Each node's *updater* process
executes the tasks, such as installing. A `SimulatedDay` is one simulated cluster with its helpers.

The scenarios are long, so they are drawn only when they are requested:
`python -m tests.campaigns --daily --acts update,bad-update`. Each returns a description of what it did, or "" if it could not
run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Literal

from quorate.core.update.status_text import last_stop_cause
from quorate.core.update.updater import UpdaterTask
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.store import won
from quorate.model.update import PAUSED_STEPS, PER_NODE_STEPS, NodeUpdateTurn, UpdateOptions, UpdateRun, UpdateStep
from quorate.model.words import in_words
from quorate.simulation import idle
from quorate.simulation.ground_truth import DISK_DELAY_RANGE_NS
from quorate.simulation.updaters import SimulatedUpdater, cluster_updates

from . import scenarios
from .external_writer_scenarios import _movable_resources
from .run import ANSWER_TIMEOUT_NS, SimulatedDay
from .scenarios import DailyScenario
from .update_checks import UpdateTaskSimulator

POLL_NS = 100 * MILLISECOND
STEP_TIMEOUT_S, WATCH_S = 150, 25  # A start may take most of a minute, and a monitor runs within 20 s.
SLOW_DISK_NS = (500 * MILLISECOND, 900 * MILLISECOND)
RUN_TIMEOUT_NS = 1800 * SECOND
# The steps in which a fault may be injected.
FAULT_STEPS = (UpdateStep.FETCHING, UpdateStep.WAITING, *PER_NODE_STEPS, UpdateStep.FINISHING)
DISTURBING_SCENARIO_NAMES = ("restart-manager", "restart-engine", "power", "service-dies")


class Rollout:
    """One update run on a day's cluster, as its administrator sees it."""

    def __init__(self, day: SimulatedDay, update_model: UpdateTaskSimulator) -> None:
        self.day, self.update_model = day, update_model
        self.run_id = day.cluster.new_request("run")[1]
        self.updaters = {
            name: SimulatedUpdater(day.cluster, node, update_model) for name, node in day.cluster.all_nodes.items()
        }

    def current_run(self) -> UpdateRun | None:
        updates = cluster_updates(self.day.cluster)
        runs = (updates.run, *updates.finished_runs) if updates is not None else ()
        return next((run for run in runs if run is not None and run.id == self.run_id), None)

    def wait_until(self, condition: Callable[[UpdateRun], bool]) -> UpdateRun:
        """Wait until `condition` holds, the run is over, or it waits for an operator. It is a violation if none of
        these happens.
        """
        day, deadline = self.day, self.day.world.now + RUN_TIMEOUT_NS
        while (run := self.current_run()) is None or not (
            condition(run) or run.step in (*PAUSED_STEPS, UpdateStep.DONE, UpdateStep.ABANDONED)
        ):
            if day.world.now > deadline:
                day.fail(
                    "an update was begun",
                    f"it stands at {run.step.value if run else 'nothing'} for ever",
                    "update-hangs",
                )
            day.world.run_until(day.world.now + POLL_NS)
        return run

    def wait_for_end(self) -> UpdateRun:
        return self.wait_until(lambda run: False)

    def send_request(
        self,
        verb: Literal["plan", "begin", "resume", "abandon"],
        turns: tuple[NodeUpdateTurn, ...] = (),
        *,
        from_two_nodes: bool = False,
    ) -> int:
        """Send an update request, and return how many were accepted.

        With `from_two_nodes`, a second administrator sends the same request on another node at the same moment.
        """
        day, answers = self.day, list[protocol.Answer]()
        nodes = [name for name in day.node_names if day.has_joined(name)][: 1 + from_two_nodes]
        for node in nodes:
            serial, key = day.cluster.new_request("update")
            options = UpdateOptions(timeout_s=STEP_TIMEOUT_S, watch_s=WATCH_S, check_command=("check",))
            change = protocol.UpdateChange(
                serial=serial, request=key, verb=verb, run_id=self.run_id, node_turns=turns, options=options
            )
            day.cluster.ask(node, change, answers.append)
        deadline = day.world.now + ANSWER_TIMEOUT_NS
        while len(answers) < len(nodes) and day.world.now < deadline:
            day.world.run_until(day.world.now + POLL_NS)
        day.world.note("admin", f"update {verb}: {[getattr(answer, 'message', '') for answer in answers]}")
        return sum(not getattr(answer, "rc", 1) for answer in answers)

    def begin(self, trial_services: tuple[str, ...] = ()) -> bool:
        """Plan and start an update, and return whether it started. `trial_services` are tried on the first updated
        node.
        """
        names = self.day.rng.sample(list(self.updaters), len(self.updaters))
        turns = tuple(
            NodeUpdateTurn(node=name, trial_services=trial_services if name == names[0] else ()) for name in names
        )
        accepted_count = self.send_request("plan", turns, from_two_nodes=True)
        if accepted_count > 1:
            self.day.fail("two administrators began an update at once", "both were told yes", "two-updates")
        return (
            bool(accepted_count)
            and self.wait_until(lambda run: run.step is UpdateStep.PLANNED).step is UpdateStep.PLANNED
            and bool(self.send_request("begin", turns))
        )

    def repair(self) -> None:
        """Repair everything that is wrong, as far as an administrator can."""
        day, update_model = self.day, self.update_model
        update_model.failing_tasks, update_model.broken_service, update_model.install_ns = set(), "", 0
        scenarios.heal_network(day)
        deadline = day.world.now + RUN_TIMEOUT_NS
        while (
            any(
                simulated_updater.task is not None
                for simulated_updater in self.updaters.values()
                if simulated_updater.updater is not None
            )
            and day.world.now < deadline
        ):
            day.wait(1_000, 1_000)
            for node in day.cluster.all_nodes.values():
                node.boot()
        day.wait(30_000, 30_000)
        for node in day.cluster.all_nodes.values():
            node.boot()
            node.start_software()
        day.wait(10_000, 10_000)
        day.wait_idle(120 * SECOND)
        day.crm("resource cleanup")
        day.wait_idle(120 * SECOND)
        update_model.must_stop = False

    def run_to_end(self) -> UpdateRun:
        """Drive an update to its end. After each stop, repair everything and then resume the run or give up."""
        run = self.wait_for_end()
        for _ in range(3):
            if run.step not in PAUSED_STEPS:
                break
            self.day.world.note("admin", f"the update has stopped: {in_words(last_stop_cause(run))}")
            self.repair()
            if self.day.rng.random() < 0.25 or not self.send_request("resume"):
                break
            run = self.wait_for_end()
        return run


@contextmanager
def _rollout_context(day: SimulatedDay) -> Iterator[Rollout]:
    """Provide an update for the `with` block, and end the run afterwards.

    Sometimes a node is put in standby first. It must still be in standby after the update.
    """
    update_model = UpdateTaskSimulator(day, needs_reboot=day.rng.random() < 0.6)
    rollout = Rollout(day, update_model)
    day.crm("resource cleanup")
    standby_node = day.rng.choice(day.node_names) if len(day.node_names) > 2 and day.rng.random() < 0.2 else ""
    if standby_node:
        day.crm(f"node standby {standby_node}")
    day.wait_idle(120 * SECOND)
    day.cluster.observers.append(update_model)
    yield rollout
    for _ in range(5):
        updates = cluster_updates(day.cluster)
        if updates is not None and updates.run is None:
            break
        rollout.repair()
        update_model.unchecked_nodes.clear()  # The administrator accepts the node as it is.
        rollout.send_request("abandon")
        day.wait(5_000, 5_000)
    else:
        day.fail("an update was abandoned", "it is not over", "update-left")
    day.cluster.observers.remove(update_model)
    for updater in rollout.updaters.values():
        updater.stop()
    if (
        standby_node
        and day.wait_idle(120 * SECOND)
        and day.cluster.nodes[standby_node].machine.services.keys() - {"power"}
        and day.has_joined(standby_node)
    ):
        day.fail(f"{standby_node} was in standby before an update", "it runs services after it", "standby-lost")
    if standby_node:
        day.crm(f"node online {standby_node}")


def _check_complete(rollout: Rollout, run: UpdateRun) -> None:
    if run.step is UpdateStep.DONE and (not_installed := set(rollout.updaters) - rollout.update_model.installed_nodes):
        rollout.day.fail(
            "an update is done", f"{' '.join(sorted(not_installed))} has not installed", "update-incomplete"
        )


def update_without_faults(day: SimulatedDay) -> str:
    """Update without faults, possibly with slow disks. The update may still refuse to drain a node whose services
    cannot run elsewhere.
    """
    if not day.wait_healthy():
        return ""
    with _rollout_context(day) as rollout:
        delay_ns = day.rng.choice((DISK_DELAY_RANGE_NS, SLOW_DISK_NS))
        for node in day.cluster.nodes.values():
            node.machine.disk.delay_range_ns = delay_ns
        if not rollout.begin(tuple(_movable_resources(day)[:1])):
            return ""
        run = rollout.wait_for_end()
        if run.step is not UpdateStep.DONE and (
            len(rollout.update_model.install_started_nodes) > sum(turn.is_done for turn in run.node_turns)
            or run.drained_node
        ):
            day.fail("an update met no trouble", f"it stopped: {in_words(last_stop_cause(run))}", "update-stops")
        _check_complete(rollout, run)
        for node in day.cluster.nodes.values():
            node.machine.disk.delay_range_ns = DISK_DELAY_RANGE_NS
    return f"the nodes are updated: {run.step.value}"


def update_with_bad_package(day: SimulatedDay) -> str:
    """Update with a package that fails, hangs or breaks a service, or with a check that fails. Only one node may be
    affected.
    """
    if not day.wait_healthy():
        return ""
    with _rollout_context(day) as rollout:
        update_model = rollout.update_model
        service = day.rng.choice(_movable_resources(day) or [""])
        failure = day.rng.choice(
            ("install", "confirm", "check", "verify", "slow", *(("service",) * 3 if service else ()))
        )
        if failure == "service":
            update_model.broken_service = service
        elif failure == "slow":
            update_model.install_ns = (STEP_TIMEOUT_S + 60) * SECOND
        else:
            update_model.failing_tasks = {UpdaterTask(failure)}
        if not rollout.begin((service,) if service else ()):
            return ""
        first_node = rollout.wait_until(lambda run: run.step is UpdateStep.INSTALLING).node
        update_model.must_stop |= failure == "slow" and bool(
            rollout.wait_until(lambda run: bool(update_model.install_started_nodes))
        )
        run = rollout.wait_until(lambda run: run.step is UpdateStep.WATCHING)
        if failure == "service" and first_node in day.cluster.owners(service) and run.step is UpdateStep.WATCHING:
            update_model.must_stop = True
        run = rollout.wait_for_end()
        day.wait(20_000, 90_000)
        if update_model.must_stop and (
            run.step is not UpdateStep.STOPPED or len(update_model.install_started_nodes) > 1
        ):
            day.fail(
                f"the {failure} of {first_node} went wrong",
                f"the run is {run.step.value} with {update_model.install_started_nodes}",
                "bad-spreads",
            )
        _check_complete(rollout, rollout.run_to_end())
    return f"the nodes are updated, and the {failure} goes wrong"


def update_with_primary(day: SimulatedDay) -> str:
    """Update a cluster with a primary that is elected through the store, and switch it over when the run asks for that.

    Sometimes the primary also moves to the node whose turn has just begun, or the wait outlasts the timeout of a step.
    """
    if not day.wait_healthy():
        return ""
    with _rollout_context(day) as rollout:
        model = rollout.update_model
        _move_primary(rollout, day.rng.choice(day.node_names))
        if rollout.begin():
            if day.rng.random() < 0.5:
                run = rollout.wait_until(lambda run: run.step is UpdateStep.AWAITING_CLEARANCE)
                if run.step is UpdateStep.AWAITING_CLEARANCE and run.node in day.node_names:
                    _move_primary(rollout, run.node)
            run = rollout.wait_until(lambda run: bool(run.switchover_node))
            if run.switchover_node:
                if set(rollout.updaters) - model.installed_nodes != {model.primary_node}:
                    day.fail("an update waits for a switchover", "other nodes are not updated yet", "primary-not-last")
                day.wait(1_000, 2_000 * STEP_TIMEOUT_S)
                if (waiting_run := rollout.current_run()) is None or waiting_run.step is not UpdateStep.WAITING:
                    day.fail("an update waited for a switchover", "it has not gone on waiting", "primary-not-awaited")
                _move_primary(rollout, day.rng.choice([name for name in day.node_names if name != model.primary_node]))
            _check_complete(rollout, rollout.wait_for_end())
        _move_primary(rollout, "")
    return "the nodes are updated around a primary"


def _move_primary(rollout: Rollout, node: str) -> None:
    """Let the stores report that the leader key is now held on `node`, or nowhere."""
    cluster, model = rollout.day.cluster, rollout.update_model
    for name, key_count in ((model.primary_node, 0), (node, 1)):
        if name:
            serial, key = cluster.new_request("store")
            value = won.format_attribute(won.WonKeysReport(won_keys=key_count))
            cluster.ask(
                name,
                protocol.AttributeSet(
                    serial=serial, request=key, name=won.ATTRIBUTE, value=value, node=name, private=True
                ),
            )
    model.primary_node, model.primary_since = node, cluster.world.now


def _update_with_fault(day: SimulatedDay, inject: Callable[[Rollout, UpdateRun], str]) -> str:
    if not day.wait_healthy():
        return ""
    with _rollout_context(day) as rollout:
        if not rollout.begin(tuple(_movable_resources(day)[:1])):
            return ""
        step, done_count = day.rng.choice(FAULT_STEPS), day.rng.randrange(len(day.node_names))
        run = rollout.wait_until(
            lambda run: (
                run.step is step
                and (step is UpdateStep.FETCHING or sum(turn.is_done for turn in run.node_turns) >= done_count)
            )
        )
        day.wait(0, 12_000 if step is UpdateStep.INSTALLING else 1_200)
        description = inject(rollout, run)
        final_run = rollout.run_to_end()
        _check_complete(rollout, final_run)
        day.outcome.scenario_counts[f"update-hit-{run.step.value}"] += 1
    return f"the nodes are updated; in the step {run.step.value}: {description}; {final_run.step.value}"


def update_with_dc_loss(day: SimulatedDay) -> str:
    def kill_dc(rollout: Rollout, run: UpdateRun) -> str:
        dc = idle.find_dc(day.cluster)
        if dc is not None:
            scenarios.lose_power(day, dc.configuration.node, 3, 25)
        return "the DC loses power"

    return _update_with_fault(day, kill_dc)


def update_with_random_fault(day: SimulatedDay) -> str:
    def inject_random_fault(rollout: Rollout, run: UpdateRun) -> str:
        node = run.node or day.rng.choice(day.node_names)
        fault = day.rng.choice(("node", "node", "all", "cut", "updater", "replace", "abandon", "other", "other"))
        if fault in ("node", "all"):
            for name in [node] if fault == "node" else day.node_names:
                scenarios.lose_power(day, name, 3, 25)
        elif fault == "cut":
            scenarios.isolate_node(day, day.rng.choice(day.node_names))
            day.world.after(day.rng.randint(2, 30) * SECOND, lambda: scenarios.heal_network(day))
        elif fault == "updater":
            rollout.updaters[node].kill()
        elif fault == "replace":
            _replace_configuration(day)
        elif fault == "abandon":
            rollout.send_request("abandon")
        else:
            return scenarios.BASIC_SCENARIOS[day.rng.choice(DISTURBING_SCENARIO_NAMES)](day)
        return f"{fault} ({node})"

    return _update_with_fault(day, inject_random_fault)


def _replace_configuration(day: SimulatedDay) -> None:
    """Replace the configuration with a copy of itself, as restoring a backup does."""
    node = day.pick_node(joined=True)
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


def reboot_all_nodes_at_once(day: SimulatedDay) -> str:
    """Make all nodes request a reboot in the same second, as after an automatic update."""
    if not day.wait_healthy():
        return ""
    with _rollout_context(day) as rollout:
        day.wait(1_000, 1_000)
        boots = {name: day.cluster.all_nodes[name].machine.boot_count for name in day.node_names}
        for name in day.node_names:
            if (updater := rollout.updaters[name].updater) is not None:
                updater.wants_reboot = True
        deadline = day.world.now + RUN_TIMEOUT_NS
        while remaining_nodes := [
            name
            for name, boot in boots.items()
            if day.cluster.all_nodes[name].machine.boot_count == boot or not day.has_joined(name)
        ]:
            if day.world.now > deadline:
                day.fail("all nodes wanted to reboot", f"{' '.join(remaining_nodes)} never did", "reboot-hangs")
            day.wait(500, 500)
        day.wait_idle(120 * SECOND)
        day.wait(3_000, 3_000)
    return "all nodes want to reboot at once"


SCENARIOS: dict[str, DailyScenario] = {
    "update": update_without_faults,
    "bad-update": update_with_bad_package,
    "update-with-primary": update_with_primary,
    "update-leader-dies": update_with_dc_loss,
    "update-among-troubles": update_with_random_fault,
    "reboots-at-once": reboot_all_nodes_at_once,
}

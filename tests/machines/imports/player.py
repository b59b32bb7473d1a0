"""Plays one case under one program, and observes the nodes after each step."""

from __future__ import annotations

import contextlib
import shutil
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from quorate.lab import Laboratory

from . import machines
from .case import Case, CaseError
from .faults import START_S, Step, election_seconds, list_steps
from .migration import switch_to_quorate, write_files
from .verdict import GRACE_S, Observation, Run, is_behind

_setup_lock = threading.Lock()  # A set-up needs much more CPU time than a run, so they take turns.


def play_keepalived(case: Case, directory: Path) -> Run:
    """Play the case under keepalived. Raises CaseError."""
    with _boot(case, directory, None) as player:
        player.play(Step("import", lambda: None, 0))
        return player.play_faults()


def play_quorate(case: Case, directory: Path, reference: Run | None) -> Run:
    """Import the running keepalived, and play the case. Without a reference, stop after the import's first step."""
    with _boot(case, directory, reference) as player:
        with _setup_lock:
            write_files(case, player.lab, player.run)
        if player.run.refusal or reference is None:
            player.run.steps.clear()
            return player.run
        player.play(Step("import", lambda: switch_to_quorate(case, player.lab, player.run), election_seconds(case)))
        return player.play_faults()


class _Player:
    def __init__(self, case: Case, lab: Laboratory, reference: Run | None) -> None:
        self._case, self._reference = case, reference
        self.lab, self.run = lab, Run()
        self.timeline: list[str] = []

    def play_faults(self) -> Run:
        for step in list_steps(self._case, self.lab):
            self.play(step)
        return self.run

    def play(self, step: Step) -> None:
        self.timeline.append(f"{time.strftime('%T')} {step.name}\n")
        step.act()
        time.sleep(step.wait_s)
        for late_s in range(GRACE_S + 1):
            time.sleep(1)
            observations = {node: self._observe(node) for node in self._case.nodes}
            if self._reference is None or not is_behind(self._reference.steps[step.name], observations):
                if late_s:
                    self.run.late_s[step.name] = late_s
                break
        self.run.steps[step.name] = observations
        self.timeline += [f"    {node} {observation}\n" for node, observation in observations.items()]

    def _observe(self, node: str) -> Observation:
        lab, history = self.lab, [step[node] for step in self.run.steps.values()]
        is_running = lab.state(node)["runs"]
        return Observation(
            addresses=tuple(machines.list_addresses(lab, node)) if is_running else (),
            routes=tuple(machines.list_routes(lab, node)) if is_running else (),
            calls=tuple(machines.list_calls(lab, node, sum(len(past.calls) for past in history))),
            removals=tuple(machines.list_removals(lab, node)[sum(len(past.removals) for past in history) :]),
        )


@contextlib.contextmanager
def _boot(case: Case, directory: Path, reference: Run | None) -> Iterator[_Player]:
    """Start keepalived on one node after the other. At the end, keep the logs in `directory`."""
    with _setup_lock:
        lab = Laboratory(machines.plan_lab(case))
    with lab:
        player = _Player(case, lab, reference)
        try:
            wait_s = election_seconds(case) + case.environment.delay_s + START_S
            lab.power_on(case.nodes[0])
            time.sleep(wait_s)
            player.play(Step("boot", lab.power_on, wait_s))
            if not any("Entering MASTER" in lab.read(node, "/var/log/boot-0.log") for node in case.nodes):
                raise CaseError("keepalived has elected no master")
            yield player
        finally:
            (directory / "timeline.txt").write_text("".join(player.timeline))
            (directory / "import.txt").write_text("\n".join(player.run.output))
            for node in case.nodes:
                for file in Path(lab.directory, node, "log").glob("*.log"):
                    shutil.copyfile(file, directory / f"{node}-{file.name}")

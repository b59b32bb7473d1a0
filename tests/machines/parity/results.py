"""Plays each run in a process of its own, and stores its outcome and logs, so that a campaign can be resumed.

A run is stored under its scenario, the version of its stack, and the code that plays it. Errors are never reused.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import threading
from pathlib import Path

import msgspec

from quorate.model import python
from tests.machines import ROOT

from .outcome import Outcome
from .player import OUTCOME_FILE, REQUEST_FILE, RunRequest
from .scenario import Scenario, ScenarioError, Wait
from .versions import digest_of, harness_version, stack_version

OVERHEAD_S = 1800  # A run that takes this much longer than its waits is stuck.
START_INTERVAL_S = 4.0  # The start of a cluster needs much more CPU time than its run, so the starts are spread out.


class ResultStore:
    """The runs below one directory. Several threads may ask for runs of different scenarios."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._harness_version = harness_version()
        self._start_lock = threading.Lock()
        self._is_cancelled = threading.Event()
        self._players: list[subprocess.Popen[bytes]] = []

    def outcome(self, request: RunRequest, version: str, number: int) -> Outcome:
        """Return the stored outcome of a run, or else play it. Raises ScenarioError."""
        key = digest_of(msgspec.json.encode([request.scenario, version, self._harness_version]))
        directory = self._directory / request.scenario.name / f"{request.stack}-{key}-{number + 1}"
        if not (directory / OUTCOME_FILE).exists():
            self._play(request, directory)
            if (stack_version(request.stack, Path(request.checkout)), harness_version()) != (
                version,
                self._harness_version,
            ):
                shutil.rmtree(directory)
                raise ScenarioError("the code was changed during the campaign: run it again")
        return msgspec.json.decode((directory / OUTCOME_FILE).read_bytes(), type=Outcome)

    def forget(self, scenario: Scenario) -> None:
        """Remove all runs of a scenario."""
        shutil.rmtree(self._directory / scenario.name, ignore_errors=True)

    def cancel(self) -> None:
        """Make the running players clean up and exit, and start no more."""
        self._is_cancelled.set()
        with self._start_lock:
            for player in self._players:
                player.terminate()

    def _play(self, request: RunRequest, directory: Path) -> None:
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        (directory / REQUEST_FILE).write_bytes(msgspec.json.encode(request))
        log = directory / "player.log"
        with self._start_lock, log.open("wb") as output:
            if self._is_cancelled.is_set():
                raise ScenarioError("the campaign was interrupted")
            player = subprocess.Popen(
                python.module("tests.machines.parity.player", str(directory)),
                env={**os.environ, "PYTHONPATH": ROOT},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
            self._players.append(player)
            self._is_cancelled.wait(START_INTERVAL_S)
        steps = (*request.scenario.preparation, *request.scenario.steps)
        try:
            player.wait(OVERHEAD_S + sum(step.seconds for step in steps if isinstance(step, Wait)))
        except subprocess.TimeoutExpired:
            player.terminate()
            raise ScenarioError(f"the run on {request.stack} is stuck (see {directory})") from None
        if not (directory / OUTCOME_FILE).exists():
            cause = log.read_text(errors="replace").strip().rpartition("\n")[2]
            raise ScenarioError(f"on {request.stack}: {cause or f'exit code {player.returncode}'} (see {directory})")

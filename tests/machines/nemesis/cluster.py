"""One live cluster of a recipe: play an episode on it, repair it, and collect the evidence.

quorate is asked for its status only to learn when the next episode can begin. The answer is no part of the evidence.
"""

from __future__ import annotations

import shutil
import time
from collections import Counter
from pathlib import Path
from typing import Any

import msgspec

from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack, StackError
from quorate.lab.timeline import parse_requests

from . import machines
from .administrator import PATIENCE_S, Administrator
from .faults import Injector
from .judge import SECOND, Answer, Evidence, Pause, Promise, Shot, Write, parse_writes
from .recipes import Recipe
from .scenarios import Episode
from .state_disks import StateDisks
from .steps import Command, Confirm, Fault, Kind, Repair, Setting, SlowStop, Step, Until, Wait, format_step

POLL_S = 0.1
CLIENT_EVERY_MS = 100
RECOVERY_S = 150.0
ADDRESS_TRIES = 5  # a second apart, at the end of an episode: the second copy of the address may just be stopping
# The promises hold for a cluster at rest. An arbiter needs longer: old leases expire, and a held grant follows the
# service.
REST_S, REST_WITH_ARBITER_S = 3.0, 11.0


class Played(msgspec.Struct, frozen=True, kw_only=True):
    """The records of one episode."""

    evidence: Evidence
    faults: Counter[str]  # the injected faults, by kind
    notes: list[tuple[int, str]]  # what the test and the lab did, for the timeline
    trouble: str  # why the cluster is not fit for another episode, or ""


class _Tail:
    """Reads the complete lines that were appended to a file since the last call."""

    def __init__(self, path: Path) -> None:
        self._path, self._offset = path, 0

    def read(self) -> str:
        with self._path.open("rb") as file:
            file.seek(self._offset)
            data = file.read()
        data = data[: data.rfind(b"\n") + 1]
        self._offset += len(data)
        return data.decode(errors="replace")


class SharedFile:
    """The writes of the service, one episode at a time."""

    def __init__(self, path: Path) -> None:
        self._tail = _Tail(path)
        self._writes: list[Write] = []

    def read_episode(self) -> list[Write]:
        """Return the last write of the previous episode, and all later ones.

        That write shows which run was there first, even if a fault strikes before the run writes again.
        """
        self._writes = [*self._writes[-1:], *parse_writes(self._tail.read())]
        return self._writes


class Cluster:
    """Call `start`, then `play` for each episode, and `close` in any case."""

    def __init__(self, recipe: Recipe, mutant: str = "", *, has_state_disks: bool = False) -> None:
        self.recipe = recipe
        self._stack = QuorateStack()
        self._state_disks = StateDisks(recipe.nodes) if has_state_disks else None
        plan = machines.plan_lab(recipe, mutant)
        self._lab = Laboratory(self._state_disks.add_to(plan) if self._state_disks else plan)
        self._notes: list[tuple[int, str]] = []
        self._faults: Counter[str] = Counter()
        self._address_answers: list[Answer] = []
        self._administrator = Administrator(self._lab, recipe, self._note)
        self._began = self._whole_since = 0

    def start(self) -> None:
        lab = self._lab
        self._shared_file = SharedFile(machines.make_shared_files(lab, self.recipe))
        self._requests = _Tail(Path(lab.directory, "client.log"))
        self._injector = Injector(
            lab,
            has_quorum_disk=self.recipe.voter == "disk",
            has_dead_switch=self.recipe.has_dead_switch,
            state_disks=self._state_disks,
        )
        lab.power_on()
        self._stack.wait_until_online(lab, self.recipe.nodes)
        self._stack.configure(lab, self.recipe.nodes[0], machines.configuration(self.recipe))
        lab.client_start(VIRTUAL_IP, every_ms=CLIENT_EVERY_MS)
        self._await_service()

    def close(self) -> None:
        for fault in [fault for fault in self._injector.lasting if fault.kind is Kind.FREEZE] if self._began else ():
            self._injector.repair(fault)
        if self._state_disks is not None:
            self._state_disks.close()
        self._lab.close()
        self._administrator.is_idle()

    def active_node(self) -> str:
        """Return the node that answers the client."""
        return self._lab.await_answer(boottime_ns(), RECOVERY_S).answer or ""

    def play(self, episode: Episode) -> Played:
        if episode.promise != Promise():
            rest_s = REST_WITH_ARBITER_S if self.recipe.voter else REST_S
            time.sleep(max(0.0, rest_s - (boottime_ns() - self._whole_since) / SECOND))
        self._notes, self._faults, self._began = [], Counter(), boottime_ns()
        self._address_answers = []
        for step in episode.steps:
            self._execute(step)
        repaired = boottime_ns()
        trouble = self._recover()
        return self._collect(repaired, trouble)

    def keep_logs(self, directory: Path) -> None:
        """Copy the logs of the nodes and of the lab, and the shared file."""
        lab = Path(self._lab.directory)
        directory.mkdir(parents=True, exist_ok=True)
        for path in (*lab.glob("*.log"), *lab.glob("shared-file")):
            shutil.copy(path, directory)
        for path in lab.glob("*/log/*.log"):
            shutil.copy(path, directory / f"{path.parts[-3]}-{path.name}")

    def _note(self, text: str) -> None:
        self._notes.append((boottime_ns(), text))

    def _execute(self, step: Step) -> None:
        if isinstance(step, Wait):
            self._wait(step)
            return
        self._note(format_step(step))
        match step:
            case Fault():
                self._count(step.kind.value, self._injector.inject(step))
            case Repair(fault):
                self._injector.repair(fault)
            case SlowStop(node, seconds):
                machines.path_on_host(self._lab, node, machines.STOP_DELAY).write_text(f"{seconds}\n")
            case Command(setting):
                is_typed = self._administrator.type(step)
                if self._faults or setting is Setting.ARBITER:  # a step that only prepares an episode is not a fault
                    self._count(setting.value, is_typed)
            case Confirm():
                self._administrator.confirm()

    def _count(self, kind: str, has_struck: bool) -> None:
        if has_struck:
            self._faults[kind] += 1
        else:
            self._note("skipped: the node or the daemon does not run")

    def _wait(self, wait: Wait) -> None:
        began = boottime_ns()
        while (left_s := wait.seconds - (boottime_ns() - began) / SECOND) > 0 and not self._has_happened(wait, began):
            time.sleep(min(left_s, POLL_S))
            self._injector.limit_disk_writes()

    def _has_happened(self, wait: Wait, since: int) -> bool:
        is_idle = self._administrator.is_idle()
        match wait.until:
            case Until.TIME:
                return False
            case Until.COMMANDS_ENDED:
                return is_idle
            case Until.QUESTION:
                return self._administrator.is_asked()
            case Until.SERVED:
                request = self._lab.last_request()
                return request is not None and request.started_at > since and request.answer in wait.nodes
            case Until.ADDRESS_SERVED:
                return self._ask_address() in wait.nodes
            case Until.FENCE_ATTEMPT:
                return [event["event"] for event in self._events()].count("switch-order") >= 2

    def _ask_address(self) -> str | None:
        """Request a page from the harmless address. Record and return the node that answers."""
        node = self._lab.client_fetch(f"http://{machines.ADDRESS_IP}:{machines.ADDRESS_PORT}/")
        if node is not None:
            self._address_answers.append(Answer(node, boottime_ns()))
        return node

    def _final_address_holders(self) -> list[str]:
        """Return the nodes that have the harmless address, as soon as there is one and it answers."""
        holders: list[str] = []
        for _ in range(ADDRESS_TRIES):
            try:
                holders = self._lab.address_holders(machines.ADDRESS_IP)
            except LaboratoryError as error:  # a node was reset a moment ago
                self._note(f"the holders of the harmless address are unknown: {error}")
                holders = []
            if [self._ask_address()] == holders:
                break
            time.sleep(1.0)
        return holders

    def _recover(self) -> str:
        """Repair everything, and wait until the cluster is whole and serves. Return what went wrong, or ""."""
        for fault in self._injector.lasting[::-1]:
            self._execute(Repair(fault))
        for node in self.recipe.nodes:
            machines.path_on_host(self._lab, node, machines.STOP_DELAY).write_text("")
        self._wait(Wait(2 * PATIENCE_S, Until.COMMANDS_ENDED))
        try:
            self._stack.wait_until_settled(self._lab, self.recipe.nodes, (), RECOVERY_S)
            self._stack.wait_until(
                "the settings are put back", self._administrator.restore_settings, RECOVERY_S, interval_s=1.0
            )
            self._await_service()
        except StackError as error:
            return str(error)
        return ""

    def _await_service(self) -> None:
        """Wait until the cluster is whole and the client is still served a second later: a node may be about to be
        reset.
        """

        resources = (machines.SERVICE, machines.ADDRESS) if self.recipe.has_address else (machines.SERVICE,)

        def is_steady() -> bool:
            self._stack.wait_until_settled(self._lab, self.recipe.nodes, resources, RECOVERY_S)
            since, boots = boottime_ns(), self._boots()
            time.sleep(1.0)
            request = self._lab.last_request()
            return (
                request is not None
                and request.answer is not None
                and request.started_at > since
                and boots == self._boots()
            )

        self._stack.wait_until("the client is served", is_steady, RECOVERY_S)
        self._whole_since = boottime_ns()

    def _boots(self) -> list[tuple[int, bool]]:
        return [(state["boots"], state["runs"]) for state in self._lab.send_command("state")["nodes"].values()]

    def _events(self) -> list[dict[str, Any]]:
        return [event for event in self._lab.events() if event["t"] >= self._began]

    def _collect(self, repaired: int, trouble: str) -> Played:
        address_holders = self._final_address_holders() if self.recipe.has_address else None
        ended = boottime_ns()
        writes = self._shared_file.read_episode()
        answers = [
            Answer(request.answer, request.ended_at)
            for request in parse_requests(self._requests.read())
            if request.answer
        ]
        shots, pauses = [], []
        for event in self._events():
            match event:
                case {"event": "ended" | "power", "node": node, "by": by} if not event.get("on") and by != "operator":
                    shots.append(Shot(node, event["t"], by))
                case {"event": "pause", "paused": True, "node": node}:
                    pauses.append(Pause(node, event["t"], event["t"]))
                case {"event": "pause", "paused": False}:
                    pauses[-1] = msgspec.structs.replace(pauses[-1], ended=event["t"])
                case {"event": "power", "on": True, "node": node}:
                    self._notes.append((event["t"], f"{node} boots"))
                case {"event": "switch-order", "by": by, "action": action, "plug": plug, "mode": mode}:
                    self._notes.append((event["t"], f"{by} orders the power switch: {action} {plug} ({mode})"))
        evidence = Evidence(
            began=self._began,
            repaired=repaired,
            ended=ended,
            writes=writes,
            answers=answers,
            shots=shots,
            pauses=pauses,
            address_answers=self._address_answers,
            address_holders=address_holders,
        )
        return Played(evidence=evidence, faults=self._faults, notes=self._notes, trouble=trouble)

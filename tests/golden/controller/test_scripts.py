"""Run golden scripts of the controller and the fencer, which record how one node reacts to events.

A script is a text file in which lines that begin with ">" are events and those with "#" are comments. The node's
effects follow each event, indented and in order: log entries, requests to the driver, timers and messages.
`make generate` rewrites the effects, and the change is then reviewed as a diff.
"""

from __future__ import annotations

import os
import re
import shlex
from pathlib import Path

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.model import entries
from quorate.model.graph import Action, Synapse
from quorate.model.ids import MILLISECOND
from quorate.model.messages import protocol
from tests.build import device
from tests.unit.core.controller.rig import (
    RIGHTS,
    ControllerRig,
    change,
    cib_with,
    event,
    fencing,
    operation,
    pseudo,
    result_of,
    synapse,
)

HERE = Path(__file__).parent
SCRIPTS = sorted(HERE.glob("*.txt"))
ACTION = re.compile(
    r"(?P<id>\d+):(?P<what>[a-z_]+)(?:/(?P<interval>\d+))?(?P<rest>(?: [^ @!]+)*?)"
    r"(?: @(?P<after>[\d,]+))?(?: !(?P<priority>\d+))?$"
)


class Script:
    """Runs the events of one script on a rig."""

    def __init__(self) -> None:
        self.resources = ""
        self.topology = ""
        self.options: dict[str, str] = {}
        self.node = "n1"
        self.rig: ControllerRig | None = None

    def run(self, line: str) -> list[str]:
        name, *words = shlex.split(line)
        if self.rig is None and name in ("device", "option", "level", "node"):
            self._prepare(name, words)
            return []
        if self.rig is None:
            cib = cib_with(self.options, self.resources, self.topology)
            self.rig = ControllerRig(cib, node=self.node)
            self.rig.dc = "n1"
        rig = self.rig
        effects, logged = len(rig.effects), len(rig.logged)
        rig.trace = []
        getattr(self, f"do_{name}")(rig, words)
        del effects, logged
        return [text for item in rig.trace if (text := render(item, rig))]

    def _prepare(self, name: str, words: list[str]) -> None:
        pairs = dict(word.split("=", 1) for word in words if "=" in word)
        if name == "device":
            self.resources += device(words[0], **pairs)
        elif name == "option":
            self.options |= pairs
        elif name == "level":
            number = self.topology.count("<fencing-level") + 1
            attributes = " ".join(f'{key}="{value}"' for key, value in pairs.items())
            self.topology += f'<fencing-level id="l{number}" {attributes}/>'
        else:
            self.node = words[0]

    def do_presence(self, rig: ControllerRig, words: list[str]) -> None:
        rig.presence(**dict(word.split("=") for word in words))
        rig.situation()

    def do_dc(self, rig: ControllerRig, words: list[str]) -> None:
        rig.dc = words[0]
        rig.situation()

    def do_rights(self, rig: ControllerRig, words: list[str]) -> None:
        fields = {
            "keep": "may_keep_services",
            "fence": "may_fence",
            "write": "may_write",
            "take_over": "may_take_over",
            "quorate": "quorate",
        }
        flags = {field: word in words for word, field in fields.items()}
        policy = next((word.removeprefix("policy=") for word in words if word.startswith("policy=")), "stop")
        rig.rights = msgspec.structs.replace(RIGHTS, policy=policy, **flags)
        rig.situation()

    def do_unsynced(self, rig: ControllerRig, words: list[str]) -> None:
        rig.synced = False
        rig.situation()

    def do_synced(self, rig: ControllerRig, words: list[str]) -> None:
        rig.synced = True
        rig.situation()

    def do_boot(self, rig: ControllerRig, words: list[str]) -> None:
        rig.state.nodes[words[0]].boot_id = words[1]
        rig.presence(**{words[0]: "online"})
        rig.situation()

    def do_graph(self, rig: ControllerRig, words: list[str]) -> None:
        options = {key: int(value) for key, value in (word.split("=") for word in words)}
        rig.schedule(*self.synapses, **options)
        self.synapses: tuple[Synapse, ...] = ()

    synapses: tuple[Synapse, ...] = ()

    def do_action(self, rig: ControllerRig, words: list[str]) -> None:
        match = ACTION.match(" ".join(words))
        assert match is not None, words
        number, what, rest = int(match["id"]), match["what"], match["rest"].split()
        names = [word for word in rest if "=" not in word]
        attributes = dict(word.split("=", 1) for word in rest if "=" in word)
        action: Action
        if what == "pseudo":
            action = pseudo(number)
        elif what == "fence":
            action = fencing(number, *names, **attributes)
        elif what in ("do_shutdown", "clear_failcount"):
            action = event(number, what, *names, **attributes)
        else:
            again = "again" in names
            action = operation(
                number, what, *(name for name in names if name != "again"), int(match["interval"] or 0), **attributes
            )
            if again:  # the scheduler marks an action that it saw in flight
                action = rig.again(action)
        after = [int(input_id) for input_id in (match["after"] or "").split(",") if input_id]
        self.synapses = (*self.synapses, synapse(action, *after, priority=int(match["priority"] or 0)))

    def do_result(self, rig: ControllerRig, words: list[str]) -> None:
        resource, what, *rest = words
        facts = {key: int(value) for key, value in (word.split("=") for word in rest if "=" in word)}
        nodes = [word for word in rest if "=" not in word]
        requests = [r for r in rig.requests() if (r.resource, r.operation) == (resource, what)]
        request = [r for r in requests if not nodes or r.node in nodes][-1]
        rig.foreign(result_of(request, facts.get("rc", 0), facts.get("status", 0)))

    def do_agent(self, rig: ControllerRig, words: list[str]) -> None:
        pairs = dict(word.split("=", 1) for word in words)
        rc = int(pairs.pop("rc", "0"))
        timed_out = pairs.pop("timed_out", "") == "yes"
        output = pairs.pop("output", "").replace("|", "\n")
        rig.agent_exits(rc=rc, timed_out=timed_out, output=output, **pairs)

    def do_wait(self, rig: ControllerRig, words: list[str]) -> None:
        rig.wait(int(words[0]))

    def do_change(self, rig: ControllerRig, words: list[str]) -> None:
        rig.foreign(change())

    def do_fenced(self, rig: ControllerRig, words: list[str]) -> None:
        """Deliver another executor's result for the last fencing request."""
        fence = list(rig.state.fences.values())[-1].request
        rig.foreign(
            entries.FenceResult(
                id=fence.id,
                target=fence.target,
                boot_id=fence.boot_id,
                action=fence.action,
                executor=fence.executor,
                device="f",
                confirmed=words[0] == "yes",
                reason=" ".join(words[1:]),
            )
        )

    def do_confirm(self, rig: ControllerRig, words: list[str]) -> None:
        request = protocol.ConfirmFencingRequest(serial=1, request="c1", target=words[0], client="stonith_admin")
        rig.carry(rig.fencer.on_operator_request(request, "root", rig.now, rig.state, 1_700_000_000))

    def do_hold(self, rig: ControllerRig, words: list[str]) -> None:
        rig.hold = True

    def do_deliver(self, rig: ControllerRig, words: list[str]) -> None:
        rig.hold = False
        rig.deliver()

    def do_lose(self, rig: ControllerRig, words: list[str]) -> None:
        rig.hold = False
        rig.lose()

    def do_state(self, rig: ControllerRig, words: list[str]) -> None:
        state = rig.controller.state_name
        presences = " ".join(f"{name}={presence.value}" for name, presence in rig.state.presences.items())
        rig.trace.append(f"{state} {presences}")


def render(item: object, rig: ControllerRig) -> str:
    """Format an effect as one line, with IDs and keys shortened to what a reader needs."""
    match item:
        case str():
            return item
        case entries.ActionRequest():
            interval = f"/{item.interval_ms}" if item.interval_ms else ""
            number = ":".join(item.key.split(":")[:3])
            return f"log action {item.resource} {item.operation}{interval} on {item.node} key {number}"
        case entries.ActionCancel():
            return f"log cancel {item.resource} {item.operation}/{item.interval_ms} on {item.node}"
        case entries.ActionResult():
            outcome = f"rc {item.rc} status {item.status}: {item.reason}"
            return f"log result {item.resource} {item.operation} on {item.node} {outcome}"
        case entries.FenceRequest():
            devices = ",".join(item.devices) or "none"
            how = f"{item.action} by {item.executor} with {devices} attempt {item.attempt}"
            return f"log fence {item.target} ({item.boot_id}) {how}"
        case entries.FenceResult():
            kinds = [kind for kind in ("confirmed", "unknown", "is_obsolete", "by_hand") if getattr(item, kind)] or [
                "failed"
            ]
            return f"log fence-result {item.target} {' '.join(kinds)} {item.reason}".rstrip()
        case entries.HistoryCleared():
            return f"log clear {item.resource} on {item.node} history={item.history} failcounts={item.failcounts}"
        case entries.ManagerLapsed() | entries.PeerLeaseExpired() | entries.ShutdownDone():
            return f"log {type(item).__name__} {item.node}"
        case entries.AttributeUpdate():
            return f"log attribute {item.name} of {item.node}"
        case fx.RunScheduler():
            return f"run-scheduler {item.key}"
        case fx.RunFenceAgent():
            port = item.parameters.get("port", "")
            return f"run-agent {item.agent} {item.action} port={port} timeout {item.timeout_ms} ms"
        case fx.SetTimer():
            name = re.sub(r"job:.*", "job", item.name)
            return f"timer {name} +{(item.at - rig.now) // MILLISECOND} ms"
        case fx.Report():
            names = ("node", "target", "resource", "operation", "reason", "text")
            facts = [item.fields[name] for name in names if item.fields.get(name)]
            return f"{item.severity}: {item.code} {' '.join(facts)}".rstrip() if item.severity != "debug" else ""
        case fx.CancelTimer() | fx.LoadMetadata():
            return ""
        case _:
            return f"{type(item).__name__}"


@pytest.mark.parametrize("path", SCRIPTS, ids=[path.stem for path in SCRIPTS])
def test_the_controller_does_what_the_script_records(path: Path) -> None:
    script = Script()
    lines: list[str] = []
    for line in path.read_text().splitlines():
        if line.startswith(">"):
            lines.append(line)
            lines += [f"    {effect}" for effect in script.run(line[1:].strip())]
        elif line.startswith("#") or not line.strip():
            lines.append(line)
    text = "\n".join(lines) + "\n"
    if os.environ.get("QUORATE_GOLDEN") == "write":
        path.write_text(text)
    assert path.read_text() == text


def test_there_are_scripts() -> None:
    assert len(SCRIPTS) >= 10

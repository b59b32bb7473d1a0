"""A running cluster of the campaign: sets it up with its past, runs commands on it, and waits for it."""

from __future__ import annotations

import json
import subprocess
import textwrap
import time
from typing import Any

from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import initial_configuration_xml
from tests.machines.patroni.rounds import Databases

from .clusters import Scenario
from .outages import PRIMARY, Observer, Period, now

QUIET_S = 1.5  # longer than an action of the test agent
COMMAND_TIMEOUT_S = 400


class Site:
    def __init__(self, scenario: Scenario, lab: Laboratory) -> None:
        self.scenario, self.lab, self.stack = scenario, lab, QuorateStack()
        self.observer = Observer(lab, scenario.services, scenario.addresses)
        self.transcript: list[str] = []  # the commands that were run, with their output
        self.databases = Databases(lab, synchronous=True, with_etcd=False) if PRIMARY in scenario.services else None

    def set_up(self) -> None:
        nodes = self.scenario.nodes
        if self.databases is not None:
            self.databases.start()
        else:
            self.lab.power_on()
            self.stack.wait_until_online(self.lab, nodes)
            self.run(nodes[0], "cibadmin", "--modify", "--allow-create", "--xml-text", initial_configuration_xml(nodes))
        self.lab.run(nodes[0], ["crm", "configure"], input=textwrap.dedent(self.scenario.resources) + "commit\n")
        self.restore()
        active, other = self.roles()
        self.cut_power(active, other)
        self.restore()
        if self.databases is not None:
            self.databases.switch_over()
            self.restore()
        self.add_leftovers()

    def add_leftovers(self) -> None:
        active, other = self.roles()
        for line in self.scenario.leftovers:
            self.run(other, "sh", "-c", line.format(active=active, other=other))
        if self.scenario.leftovers:
            self.restore()

    def roles(self) -> tuple[str, str]:
        """Return the node of the main service, and another node."""
        (active,) = self.observer.placement()[self.scenario.services[0]]
        return active, self.peer(active)

    def peer(self, node: str) -> str:
        return next(peer for peer in self.scenario.nodes if peer != node)

    def run(self, node: str, *argv: str, codes: tuple[int, ...] | None = (0,)) -> subprocess.CompletedProcess[str]:
        """Run a command on a node. Raise `LaboratoryError` unless its exit code is one of `codes`; None allows all."""
        result = self.lab.run(node, argv, check=False, timeout=COMMAND_TIMEOUT_S)
        output = result.stdout + result.stderr
        self.transcript.append(f"[{now():.1f}] {node}# {' '.join(argv)}\n{output}exit code {result.returncode}\n")
        if codes is not None and result.returncode not in codes:
            raise LaboratoryError(f"`{' '.join(argv)}` exited with {result.returncode}: {output[-400:]}")
        return result

    def report(self, node: str, subcommand: str) -> Any:
        """Return the JSON of `quorate doctor` or `quorate prove`, whose exit codes are verdicts."""
        result = self.run(node, "quorate", subcommand, "--json", codes=(0, 1, 2, 3))
        try:
            return json.loads(result.stdout)
        except ValueError:
            raise LaboratoryError(f"`quorate {subcommand}` has printed no JSON: {result.stderr[-400:]}") from None

    def cut_power(self, node: str, viewer: str) -> dict[str, list[Period]]:
        """Cut a node's power until `restore`, and return the outages."""
        since = now()
        self.lab.unplug_power(node)
        self.await_fencing(node, since)
        return self.outages(since, viewer)

    def await_fencing(self, node: str, since: float) -> None:
        self.stack.wait_until(f"{node} is fenced", lambda: node in self.fenced_nodes(since))

    def fenced_nodes(self, since: float) -> set[str]:
        events = (event for event in self.lab.events() if event["event"] == "switch-confirmed")
        return {event["plug"] for event in events if event["t"] / 1e9 >= since}

    def outages(self, since: float, viewer: str) -> dict[str, list[Period]]:
        """Wait until nothing changes any more, and return the outages after `since`.

        The cluster on `viewer` is asked only whether it is idle.
        """
        while True:
            self.lab.run(viewer, ["crm_resource", "--wait"], timeout=COMMAND_TIMEOUT_S)
            placement, idle_at = self.observer.placement(), now()
            deadline = idle_at + (QUIET_S if all(placement.values()) else self.scenario.recovery_s)
            while self.observer.placement() == placement:
                if now() > deadline:
                    return self.observer.outages(since)
                time.sleep(0.25)

    def restore(self) -> None:
        """Bring all nodes back, and wait until all services serve and the cluster is idle."""
        nodes = self.scenario.nodes
        self.stack.wait_until_settled(self.lab, nodes, ["power"])
        if self.databases is not None:
            self.databases.settle()
        self.stack.wait_until("all services serve", lambda: all(self.observer.placement().values()))
        self.outages(now(), nodes[0])

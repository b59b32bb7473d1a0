"""The interface that demonstrations, tests and benchmarks use to control any cluster stack (the cluster software under
test) in a lab, with helpers that poll its status. A lab is a test cluster in Linux namespaces.
"""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import TypeVar
from xml.etree import ElementTree

from quorate.base.own_programs import shipped_agents_directory

from ..kernel import boottime_ns
from ..lab import MIN_TIMEOUT_SECONDS, Laboratory
from ..machine import LaboratoryError
from ..plan import LabPlan, SerialCable
from .configuration import Configuration

T = TypeVar("T")
FENCE_AGENT = str(shipped_agents_directory("fence") / "fence_laboratory")


class StackError(Exception):
    """The stack did not reach the expected state. The message says what was seen instead."""


class ClusterStack(ABC):
    """A cluster stack that can run on a lab's nodes and that provides `cibadmin` and `crm_mon`."""

    name: str
    manager_patterns: tuple[str, ...]  # Strings that identify the main cluster daemon by its command line.
    engine_patterns: tuple[str, ...]  # The same for the engine (membership and messaging).

    @abstractmethod
    def missing_prerequisite(self) -> str | None:
        """Return a sentence that says what must be installed for this stack, or None."""

    @abstractmethod
    def plan(
        self,
        nodes: Sequence[str],
        *,
        token_ms: int = 1000,
        heartbeat_networks: Sequence[str] = ("net0", "net1"),
        networks: Sequence[str] = ("net0", "net1"),
        cables: Sequence[SerialCable] = (),
        two_node: bool = False,
        observe: Sequence[str] = (),
        files: dict[str, tuple[str, int]] | None = None,
    ) -> LabPlan: ...

    @abstractmethod
    def logs(self, lab: Laboratory, node: str) -> str: ...

    def configure(self, lab: Laboratory, node: str, configuration: Configuration) -> None:
        xml = f"<configuration>{''.join(configuration.sections().values())}</configuration>"
        command = ["cibadmin", "--modify", "--allow-create", "--xml-text", xml]
        self.wait_until("the configuration is accepted", lambda: lab.run(node, command), timeout=30)

    def status(self, lab: Laboratory, node: str) -> ElementTree.Element:
        """Return the XML output of `crm_mon` on a node."""
        result = lab.run(node, ["crm_mon", "--one-shot", "--output-as=xml"], timeout=20)
        return ElementTree.fromstring(result.stdout)

    def online_nodes(self, lab: Laboratory, node: str) -> set[str]:
        """Return the nodes that are online, as `node` sees it."""
        return self._online_nodes(self.status(lab, node))

    @staticmethod
    def _online_nodes(tree: ElementTree.Element) -> set[str]:
        return {
            node.get("name", "")
            for node in tree.findall("./nodes/node")
            if node.get("online") == "true" and node.get("pending") != "true" and node.get("unclean") != "true"
        }

    def running_resources(self, lab: Laboratory, node: str) -> dict[str, set[str]]:
        """Return, for each resource, the nodes that it is active on, as `node` sees it."""
        return self._running_resources(self.status(lab, node))

    @staticmethod
    def _running_resources(tree: ElementTree.Element) -> dict[str, set[str]]:
        by_resource: dict[str, set[str]] = {}
        for resource in tree.iter("resource"):
            active_on = {node.get("name", "") for node in resource.findall("node")}
            is_changing = resource.get("pending") or resource.get("role", "").endswith("ing")  # "Starting", "Promoting"
            is_unsettled = resource.get("active") != "true" or resource.get("failed") == "true" or is_changing
            by_resource.setdefault(resource.get("id", ""), set()).update(set() if is_unsettled else active_on)
        return by_resource

    def wait_until(
        self,
        description: str,
        condition: Callable[[], T],
        timeout: float = 60,
        interval_s: float = 0.1,
        backs_off: bool = True,
    ) -> T:
        """Poll `condition` until it returns a true value, and return that value. A command that fails in the meantime
        counts as false.

        `description` describes the condition for the error message. `timeout` is raised to at least
        `MIN_TIMEOUT_SECONDS`. With `backs_off`, the interval between polls grows to a tenth of the time waited, up to a
        second, because most polls start a command.
        """
        timeout = max(timeout, MIN_TIMEOUT_SECONDS)
        start_ns = boottime_ns()
        while True:
            try:
                result, last_result = condition(), ""
                if result:
                    return result
                last_result = repr(result)
            except (LaboratoryError, ElementTree.ParseError) as error:
                last_result = str(error)
            waited_s = (boottime_ns() - start_ns) / 1e9
            if waited_s > timeout:
                raise StackError(f"not within {timeout:.0f} s: {description} (last seen: {last_result})")
            time.sleep(max(interval_s, min(waited_s / 10, 1.0)) if backs_off else interval_s)

    def wait_until_online(self, lab: Laboratory, nodes: Sequence[str] | None = None, timeout: float = 90) -> None:
        """Wait until `nodes` (by default all nodes) are online."""
        expected_nodes = set(nodes or lab.plan.nodes)
        viewer = sorted(expected_nodes)[0]
        self.wait_until(
            f"{' '.join(sorted(expected_nodes))} online",
            lambda: self.online_nodes(lab, viewer) >= expected_nodes,
            timeout,
        )

    def wait_until_running(self, lab: Laboratory, viewer: str, resources: Sequence[str], timeout: float = 60) -> None:
        """Wait until the node `viewer` sees all `resources` running."""

        def is_running() -> bool:
            active_nodes = self.running_resources(lab, viewer)
            return all(active_nodes.get(resource) for resource in resources)

        self.wait_until(f"{' '.join(resources)} running", is_running, timeout)

    def wait_until_settled(
        self, lab: Laboratory, nodes: Sequence[str], resources: Sequence[str], timeout: float = 150
    ) -> None:
        """Wait until a single poll finds the nodes online, each with its engine running, no fencing pending, and the
        resources running.

        The engine is checked separately, because a node whose engine was just killed counts as online during its grace
        period. A node that a late fencing powers off in the meantime is powered on again.
        """

        def check() -> bool:
            lab.power_on(*nodes)
            tree = self.status(lab, sorted(nodes)[0])
            active_nodes = self._running_resources(tree)
            unmet_conditions = {
                "not online": sorted(set(nodes) - self._online_nodes(tree)),
                "being fenced": [
                    event.get("target", "") for event in tree.iterfind(".//fence_event[@status='pending']")
                ],
                "not running": [resource for resource in resources if not active_nodes.get(resource)],
                "without a group layer": [node for node in nodes if not lab.pids(node, *self.engine_patterns)],
            }
            if problems := [f"{label}: {' '.join(names)}" for label, names in unmet_conditions.items() if names]:
                raise LaboratoryError("; ".join(problems))
            return True

        self.wait_until(f"{' '.join(nodes)} online and {' '.join(resources)} running", check, timeout, interval_s=0.5)

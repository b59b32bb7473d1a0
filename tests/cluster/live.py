"""The one fixture for live clusters, which docs/dev/testing.md describes.

A `LiveLab` belongs to the test or the pytest fixture that creates it, and is closed with that. The hooks in conftest.py
audit every open lab after each test, and keep and describe it after a failure.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import re
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar
from xml.etree import ElementTree

import pytest

from quorate.lab import Laboratory, LaboratoryError, LabPlan
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack, web_server_files
from quorate.lab.stacks.stack import ClusterStack
from quorate.model.settings.options import TOKEN_MS_DEFAULT

from . import audits

SHORT_TOKEN_MS = 1000  # This is for a quick failover, and for a test that must outwait the token.

T = TypeVar("T")

open_labs: list[LiveLab] = []
_owners: list[pytest.Item | pytest.FixtureRequest] = []


def plan_cluster(
    stack: ClusterStack, nodes: Sequence[str], *, token_ms: int = TOKEN_MS_DEFAULT, **options: Any
) -> LabPlan:
    """Return `stack.plan` with the settings that `quorate init` writes. Skip the test if the stack is not installed."""
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    is_pair = options.setdefault("two_node", len(nodes) == 2)
    plan = stack.plan(nodes, token_ms=token_ms, **options)
    files = dict(plan.files)
    for path, lab_setting, shipped_setting in (
        ("/etc/quorate/quorate.toml", "wait_for_all = false\n", ""),
        ("/etc/corosync/corosync.conf", "wait_for_all: 0", f"wait_for_all: {int(is_pair)}"),
    ):
        if path in files:
            text, mode = files[path]
            files[path] = (text.replace(lab_setting, shipped_setting), mode)
    return dataclasses.replace(plan, files=files)


def plan_web_cluster(stack: ClusterStack, nodes: Sequence[str], **options: Any) -> LabPlan:
    """Plan a cluster with the files of a web server, whose virtual IP is observed."""
    return plan_cluster(stack, nodes, observe=[VIRTUAL_IP], files=web_server_files(), **options)


def start_cluster(plan: LabPlan, members: Sequence[str] = ()) -> LiveLab:
    """Power on all machines of a new lab, and wait until the members (by default all machines) are online."""
    lab = LiveLab(plan)
    lab.power_on()
    QuorateStack().wait_until_online(lab, members)
    return lab


def retrying(ask: Callable[[], T]) -> Callable[[], T | None]:
    """Return a condition for `until` in which a failed command means "not yet". Each new error is printed."""
    errors: set[str] = set()

    def attempt() -> T | None:
        try:
            return ask()
        except (LaboratoryError, ElementTree.ParseError) as error:
            if str(error) not in errors:
                errors.add(str(error))
                print(f"not yet: {error}")
            return None

    return attempt


@contextlib.contextmanager
def owned_by(owner: pytest.Item | pytest.FixtureRequest) -> Iterator[None]:
    """Give the labs and cleanups of this block to a test or a fixture."""
    _owners.append(owner)
    try:
        yield
    finally:
        _owners.pop()


def add_cleanup(cleanup: Callable[[], object]) -> None:
    """Call `cleanup` at the end of the running test, or of the fixture that is being set up."""
    _owners[-1].addfinalizer(cleanup)


class LiveLab(Laboratory):
    """A lab that is audited. Its machines are off at first."""

    def __init__(self, plan: LabPlan, **options: Any) -> None:
        super().__init__(plan, **options)
        self._kept_directory = ""
        self._fenceable_since: dict[str, int] = {}
        self._shared: set[str] = set()
        self._expected_errors: list[tuple[str, str]] = []
        self._audited: set[str] = set()
        open_labs.append(self)
        add_cleanup(self._finish)

    def expect_fencing(self, *nodes: str) -> None:
        """Allow these nodes to be fenced or to self-fence from now on."""
        for node in nodes:
            self._fenceable_since.setdefault(node, boottime_ns())

    def forbid_fencing(self, *nodes: str) -> None:
        """Stop expecting the fencing of nodes that have recovered."""
        self._audited.update(finding for finding, is_expected in self._judge_fencings().items() if is_expected)
        for node in nodes:
            self._fenceable_since.pop(node, None)

    def expect_two_owners(self, address_or_service: str) -> None:
        self._shared.add(address_or_service)

    def expect_error(self, node: str, pattern: str) -> None:
        """Allow the internal errors of this node that match a regular expression."""
        self._expected_errors.append((node, pattern))

    def power_off(self, node: str) -> None:
        self.expect_fencing(node)
        super().power_off(node)

    def unplug_power(self, node: str) -> None:
        self.expect_fencing(node)
        super().unplug_power(node)

    def audit(self) -> list[str]:
        """Return the unexpected findings since the last audit."""
        is_expected = self._judge_fencings()
        for subject, owners in audits.find_double_owners(self):
            is_expected[f"two owners of {subject}: {owners}"] = subject in self._shared
        for node, error in audits.find_errors(self):
            is_expected[f"internal error on {node}: {error}"] = any(
                name == node and re.search(pattern, error) for name, pattern in self._expected_errors
            )
        findings = [finding for finding in is_expected if not is_expected[finding] and finding not in self._audited]
        self._audited.update(is_expected)
        return findings

    def _judge_fencings(self) -> dict[str, bool]:
        return {
            f"unexpected fencing of {node}: {event}": node in self._fenceable_since
            and at >= self._fenceable_since[node]
            for node, at, event in audits.find_fencings(self)
        }

    def forget_expectations(self) -> None:
        """Forget what earlier tests have expected, unless a fault is left whose effects may still come."""
        if all(state["runs"] and not state["cut"] for state in map(self.state, self.plan.nodes)):
            self._fenceable_since.clear()
            self._shared.clear()
            self._expected_errors.clear()

    def keep(self) -> str:
        """Keep the lab's directory when it is closed, and return where it will be, with the status and the logs."""
        if not self._kept_directory:
            self._kept_directory = tempfile.mkdtemp(prefix="quorate-failed-", dir=os.path.dirname(self.directory))
        lines = [f"The lab is kept in {self._kept_directory}", *map(str, self.events()[-12:])]
        for node in self.plan.nodes:
            try:
                status = self.run(node, ["timeout", "5", "crm_mon", "-1rfAV"]).stdout
            except LaboratoryError as error:
                status = str(error)
            lines += [f"--- {node}", status]
            for path in audits.list_logs(self, node):
                entries = path.read_text(errors="replace").splitlines()
                lines += [f"--- {node}: {path.name}", *[entry for entry in entries if " info " not in entry][-40:]]
        return "\n".join(lines)

    def _finish(self) -> None:
        open_labs.remove(self)
        try:
            if findings := self.audit():
                pytest.fail("\n".join([*findings, self.keep()]), pytrace=False)
        finally:
            if self._kept_directory:  # Otherwise `quorate lab` would remove a named lab as a crashed one.
                Path(self.directory, "detached").unlink(missing_ok=True)
            self.close(keep_records=bool(self._kept_directory))
            if self._kept_directory:
                os.rename(self.directory, self._kept_directory)

    def dc(self) -> str:
        """Return the DC as seen by the first node."""
        current = QuorateStack().status(self, self.plan.nodes[0]).find("./summary/current_dc")
        assert current is not None
        return current.get("name", "")

    def lives(self, node: str) -> bool:
        """Return whether the node is alive. A node that has self-fenced is powered on but has no processes."""
        try:
            return self.is_on(node) and bool(self.pids(node))
        except OSError:
            return False

    def events_since(self, kind: str, since: int) -> list[dict[str, Any]]:
        return [event for event in self.events() if event["event"] == kind and event["t"] >= since]

    def orders_since(self, since: int) -> list[tuple[str, str]]:
        """Return (requester, target) for each request to the fence device since `since`."""
        return [(event["by"], event["plug"]) for event in self.events_since("switch-order", since)]

    def confirmed_at(self, node: str, since: int) -> int:
        times: list[int] = [
            event["t"] for event in self.events_since("switch-confirmed", since) if event["plug"] == node
        ]
        assert times, f"the power of {node} was not cut"
        return min(times)

    def is_fenced(self, node: str, since: int) -> bool:
        return any(event["plug"] == node for event in self.events_since("switch-confirmed", since))

    def has_kept_address(self, node: str, since: int) -> bool:
        return any(held.begin < since and held.end is None for held in self.address_holdings(VIRTUAL_IP)[node])

    def has_address(self, node: str) -> bool:
        return any(holding.end is None for holding in self.address_holdings(VIRTUAL_IP)[node])

    def released_at(self, node: str, since: int) -> int:
        """Return when the node last released the virtual IP, or died, after `since`."""
        ends = [held.end for held in self.address_holdings(VIRTUAL_IP)[node] if held.end and held.end > since]
        assert ends, f"{node} still has the address"
        return max(ends)

    def taken_at(self, node: str, since: int) -> int:
        begins = [held.begin for held in self.address_holdings(VIRTUAL_IP)[node] if held.begin > since]
        assert begins, f"{node} never had the address"
        return min(begins)
